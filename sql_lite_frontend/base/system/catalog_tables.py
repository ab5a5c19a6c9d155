"""The tables of PostgreSQL 17's `pg_catalog`, in the notation of sql_lite_frontend/base/system/relations.py.

`colliculocale` and `daticulocale` are the names that PostgreSQL 15 and 16 had, which their psql still asks for.
"""

CATALOG_TABLES = """
pg_aggregate=2600 aggfnoid:regproc! aggkind:char! aggnumdirectargs:int2! aggtransfn aggfinalfn aggcombinefn aggserialfn
    aggdeserialfn aggmtransfn aggminvtransfn aggmfinalfn:regproc! aggfinalextra aggmfinalextra:bool! aggfinalmodify
    aggmfinalmodify:char! aggsortop aggtranstype:oid! aggtransspace:int4! aggmtranstype:oid! aggmtransspace:int4!
    agginitval aggminitval:text
pg_am=2601 oid:oid! amname:name! amhandler:regproc! amtype:char!
pg_amop=2602 oid amopfamily amoplefttype amoprighttype:oid! amopstrategy:int2! amoppurpose:char! amopopr amopmethod
    amopsortfamily:oid!
pg_amproc=2603 oid amprocfamily amproclefttype amprocrighttype:oid! amprocnum:int2! amproc:regproc!
pg_attrdef=2604 oid adrelid:oid! adnum:int2! adbin:pg_node_tree!
pg_attribute=1249 attrelid:oid! attname:name! atttypid:oid! attlen attnum:int2! attcacheoff atttypmod:int4!
    attndims:int2! attbyval:bool! attalign attstorage attcompression:char! attnotnull atthasdef atthasmissing:bool!
    attidentity attgenerated:char! attisdropped attislocal:bool! attinhcount:int2! attcollation:oid! attstattarget:int2
    attacl:aclitem[] attoptions attfdwoptions attmissingval:text[]
pg_auth_members=1261 oid roleid member grantor:oid! admin_option inherit_option set_option:bool!
pg_authid=1260 oid:oid! rolname:name! rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication
    rolbypassrls:bool! rolconnlimit:int4! rolpassword:text rolvaliduntil:timestamptz
pg_cast=2605 oid castsource casttarget castfunc:oid! castcontext castmethod:char!
pg_class=1259 oid:oid! relname:name! relnamespace reltype reloftype relowner relam relfilenode reltablespace:oid!
    relpages:int4! reltuples:float4! relallvisible:int4! reltoastrelid:oid! relhasindex relisshared:bool! relpersistence
    relkind:char! relnatts relchecks:int2! relhasrules relhastriggers relhassubclass relrowsecurity relforcerowsecurity
    relispopulated:bool! relreplident:char! relispartition:bool! relrewrite:oid! relfrozenxid relminmxid:xid!
    relacl:aclitem[] reloptions:text[] relpartbound:pg_node_tree
pg_collation=3456 oid:oid! collname:name! collnamespace collowner:oid! collprovider:char! collisdeterministic:bool!
    collencoding:int4! collcollate collctype colllocale collicurules collversion colliculocale:text
pg_constraint=2606 oid:oid! conname:name! connamespace:oid! contype:char! condeferrable condeferred convalidated:bool!
    conrelid contypid conindid conparentid confrelid:oid! confupdtype confdeltype confmatchtype:char! conislocal:bool!
    coninhcount:int2! connoinherit:bool! conkey confkey:int2[] conpfeqop conppeqop conffeqop:oid[] confdelsetcols:int2[]
    conexclop:oid[] conbin:pg_node_tree
pg_conversion=2607 oid:oid! conname:name! connamespace conowner:oid! conforencoding contoencoding:int4! conproc:regproc!
    condefault:bool!
pg_database=1262 oid:oid! datname:name! datdba:oid! encoding:int4! datlocprovider:char! datistemplate datallowconn
    dathasloginevt:bool! datconnlimit:int4! datfrozenxid datminmxid:xid! dattablespace:oid! datcollate datctype:text!
    datlocale daticurules datcollversion:text datacl:aclitem[] daticulocale:text
pg_db_role_setting=2964 setdatabase setrole:oid! setconfig:text[]
pg_default_acl=826 oid defaclrole defaclnamespace:oid! defaclobjtype:char! defaclacl:aclitem[]!
pg_depend=2608 classid objid:oid! objsubid:int4! refclassid refobjid:oid! refobjsubid:int4! deptype:char!
pg_description=2609 objoid classoid:oid! objsubid:int4! description:text!
pg_enum=3501 oid enumtypid:oid! enumsortorder:float4! enumlabel:name!
pg_event_trigger=3466 oid:oid! evtname evtevent:name! evtowner evtfoid:oid! evtenabled:char! evttags:text[]
pg_extension=3079 oid:oid! extname:name! extowner extnamespace:oid! extrelocatable:bool! extversion:text!
    extconfig:oid[] extcondition:text[]
pg_foreign_data_wrapper=2328 oid:oid! fdwname:name! fdwowner fdwhandler fdwvalidator:oid! fdwacl:aclitem[]
    fdwoptions:text[]
pg_foreign_server=1417 oid:oid! srvname:name! srvowner srvfdw:oid! srvtype srvversion:text srvacl:aclitem[]
    srvoptions:text[]
pg_foreign_table=3118 ftrelid ftserver:oid! ftoptions:text[]
pg_index=2610 indexrelid indrelid:oid! indnatts indnkeyatts:int2! indisunique indnullsnotdistinct indisprimary
    indisexclusion indimmediate indisclustered indisvalid indcheckxmin indisready indislive indisreplident:bool!
    indkey:int2vector! indcollation indclass:oidvector! indoption:int2vector! indexprs indpred:pg_node_tree
pg_inherits=2611 inhrelid inhparent:oid! inhseqno:int4! inhdetachpending:bool!
pg_init_privs=3394 objoid classoid:oid! objsubid:int4! privtype:char! initprivs:aclitem[]!
pg_language=2612 oid:oid! lanname:name! lanowner:oid! lanispl lanpltrusted:bool! lanplcallfoid laninline
    lanvalidator:oid! lanacl:aclitem[]
pg_largeobject=2613 loid:oid! pageno:int4! data:bytea!
pg_largeobject_metadata=2995 oid lomowner:oid! lomacl:aclitem[]
pg_namespace=2615 oid:oid! nspname:name! nspowner:oid! nspacl:aclitem[]
pg_opclass=2616 oid opcmethod:oid! opcname:name! opcnamespace opcowner opcfamily opcintype:oid! opcdefault:bool!
    opckeytype:oid!
pg_operator=2617 oid:oid! oprname:name! oprnamespace oprowner:oid! oprkind:char! oprcanmerge oprcanhash:bool! oprleft
    oprright oprresult oprcom oprnegate:oid! oprcode oprrest oprjoin:regproc!
pg_opfamily=2753 oid opfmethod:oid! opfname:name! opfnamespace opfowner:oid!
pg_parameter_acl=6243 oid:oid! parname:text! paracl:aclitem[]
pg_partitioned_table=3350 partrelid:oid! partstrat:char! partnatts:int2! partdefid:oid! partattrs:int2vector! partclass
    partcollation:oidvector! partexprs:pg_node_tree
pg_policy=3256 oid:oid! polname:name! polrelid:oid! polcmd:char! polpermissive:bool! polroles:oid[]! polqual
    polwithcheck:pg_node_tree
pg_proc=1255 oid:oid! proname:name! pronamespace proowner prolang:oid! procost prorows:float4! provariadic:oid!
    prosupport:regproc! prokind:char! prosecdef proleakproof proisstrict proretset:bool! provolatile proparallel:char!
    pronargs pronargdefaults:int2! prorettype:oid! proargtypes:oidvector! proallargtypes:oid[] proargmodes:char[]
    proargnames:text[] proargdefaults:pg_node_tree protrftypes:oid[] prosrc:text! probin:text prosqlbody:pg_node_tree
    proconfig:text[] proacl:aclitem[]
pg_publication=6104 oid:oid! pubname:name! pubowner:oid! puballtables pubinsert pubupdate pubdelete pubtruncate
    pubviaroot:bool!
pg_publication_namespace=6237 oid pnpubid pnnspid:oid!
pg_publication_rel=6106 oid prpubid prrelid:oid! prqual:pg_node_tree prattrs:int2vector
pg_range=3541 rngtypid rngsubtype rngmultitypid rngcollation rngsubopc:oid! rngcanonical rngsubdiff:regproc!
pg_replication_origin=6000 roident:oid! roname:text!
pg_rewrite=2618 oid:oid! rulename:name! ev_class:oid! ev_type ev_enabled:char! is_instead:bool! ev_qual
    ev_action:pg_node_tree!
pg_seclabel=3596 objoid classoid:oid! objsubid:int4! provider label:text!
pg_sequence=2224 seqrelid seqtypid:oid! seqstart seqincrement seqmax seqmin seqcache:int8! seqcycle:bool!
pg_shdepend=1214 dbid classid objid:oid! objsubid:int4! refclassid refobjid:oid! deptype:char!
pg_shdescription=2396 objoid classoid:oid! description:text!
pg_shseclabel=3592 objoid classoid:oid! provider label:text!
pg_statistic=2619 starelid:oid! staattnum:int2! stainherit:bool! stanullfrac:float4! stawidth:int4! stadistinct:float4!
    stakind1 stakind2 stakind3 stakind4 stakind5:int2! staop1 staop2 staop3 staop4 staop5 stacoll1 stacoll2 stacoll3
    stacoll4 stacoll5:oid! stanumbers1 stanumbers2 stanumbers3 stanumbers4 stanumbers5:float4[] stavalues1 stavalues2
    stavalues3 stavalues4 stavalues5:text[]
pg_statistic_ext=3381 oid stxrelid:oid! stxname:name! stxnamespace stxowner:oid! stxkeys:int2vector! stxstattarget:int2
    stxkind:char[]! stxexprs:pg_node_tree
pg_statistic_ext_data=3429 stxoid:oid! stxdinherit:bool! stxdndistinct stxddependencies stxdmcv:bytea stxdexpr:text[]
pg_subscription=6100 oid subdbid:oid! subskiplsn:pg_lsn! subname:name! subowner:oid! subenabled subbinary:bool!
    substream subtwophasestate:char! subdisableonerr subpasswordrequired subrunasowner subfailover:bool!
    subconninfo:text! subslotname:name subsynccommit:text! subpublications:text[]! suborigin:text
pg_subscription_rel=6102 srsubid srrelid:oid! srsubstate:char! srsublsn:pg_lsn
pg_tablespace=1213 oid:oid! spcname:name! spcowner:oid! spcacl:aclitem[] spcoptions:text[]
pg_transform=3576 oid trftype trflang:oid! trffromsql trftosql:regproc!
pg_trigger=2620 oid tgrelid tgparentid:oid! tgname:name! tgfoid:oid! tgtype:int2! tgenabled:char! tgisinternal:bool!
    tgconstrrelid tgconstrindid tgconstraint:oid! tgdeferrable tginitdeferred:bool! tgnargs:int2! tgattr:int2vector!
    tgargs:bytea! tgqual:pg_node_tree tgoldtable tgnewtable:name
pg_ts_config=3602 oid:oid! cfgname:name! cfgnamespace cfgowner cfgparser:oid!
pg_ts_config_map=3603 mapcfg:oid! maptokentype mapseqno:int4! mapdict:oid!
pg_ts_dict=3600 oid:oid! dictname:name! dictnamespace dictowner dicttemplate:oid! dictinitoption:text
pg_ts_parser=3601 oid:oid! prsname:name! prsnamespace:oid! prsstart prstoken prsend prsheadline prslextype:regproc!
pg_ts_template=3764 oid:oid! tmplname:name! tmplnamespace:oid! tmplinit tmpllexize:regproc!
pg_type=1247 oid:oid! typname:name! typnamespace typowner:oid! typlen:int2! typbyval:bool! typtype typcategory:char!
    typispreferred typisdefined:bool! typdelim:char! typrelid:oid! typsubscript:regproc! typelem typarray:oid! typinput
    typoutput typreceive typsend typmodin typmodout typanalyze:regproc! typalign typstorage:char! typnotnull:bool!
    typbasetype:oid! typtypmod typndims:int4! typcollation:oid! typdefaultbin:pg_node_tree typdefault:text
    typacl:aclitem[]
pg_user_mapping=1418 oid umuser umserver:oid! umoptions:text[]
"""
