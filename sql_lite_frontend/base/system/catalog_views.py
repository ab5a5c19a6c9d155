"""The supported views of `pg_catalog`, in the notation of sql_lite_frontend/base/system/relations.py."""

CATALOG_VIEWS = """
pg_argosy_ranges=12350 relid:oid schemaname tablename indexname:name range_id:int8 start_name end_name replicas:text
    leader bytes load:int8
pg_available_extension_versions=12085 name:name version:text installed superuser trusted relocatable:bool schema:name
    requires:name[] comment:text
pg_available_extensions=12081 name:name default_version installed_version comment:text
pg_cursors=12077 name statement:text is_holdable is_binary is_scrollable:bool creation_time:timestamptz
pg_group=12010 groname:name grosysid:oid grolist:oid[]
pg_indexes=12043 schemaname tablename indexname tablespace:name indexdef:text
pg_locks=12073 locktype:text database relation:oid page:int4 tuple:int2 virtualxid:text transactionid:xid classid
    objid:oid objsubid:int2 virtualtransaction:text pid:int4 mode:text granted fastpath:bool waitstart:timestamptz
pg_matviews=12038 schemaname matviewname matviewowner tablespace:name hasindexes ispopulated:bool definition:text
pg_policies=12018 schemaname tablename policyname:name permissive:text roles:name[] cmd qual with_check:text
pg_prepared_statements=12095 name statement:text prepare_time:timestamptz parameter_types result_types:regtype[]
    from_sql:bool generic_plans custom_plans:int8
pg_prepared_xacts=12090 transaction:xid gid:text prepared:timestamptz owner database:name
pg_publication_tables=12068 pubname schemaname tablename:name attnames:name[] rowfilter:text
pg_replication_slots=12257 slot_name plugin:name slot_type:text datoid:oid database:name temporary active:bool
    active_pid:int4 xmin catalog_xmin:xid restart_lsn confirmed_flush_lsn:pg_lsn wal_status:text safe_wal_size:int8
    two_phase:bool inactive_since:timestamptz conflicting:bool invalidation_reason:text failover synced:bool
pg_roles=12000 rolname:name rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication:bool
    rolconnlimit:int4 rolpassword:text rolvaliduntil:timestamptz rolbypassrls:bool rolconfig:text[] oid:oid
pg_rules=12023 schemaname tablename rulename:name definition:text
pg_seclabels=12099 objoid classoid:oid objsubid:int4 objtype:text objnamespace:oid objname provider label:text
pg_sequences=12048 schemaname sequencename sequenceowner:name data_type:regtype start_value min_value max_value
    increment_by:int8 cycle:bool cache_size last_value:int8
pg_settings=12104 name setting unit category short_desc extra_desc context vartype source min_val max_val:text
    enumvals:text[] boot_val reset_val sourcefile:text sourceline:int4 pending_restart:bool
pg_shadow=12005 usename:name usesysid:oid usecreatedb usesuper userepl usebypassrls:bool passwd:text
    valuntil:timestamptz useconfig:text[]
pg_stat_activity=12222 datid:oid datname:name pid leader_pid:int4 usesysid:oid usename:name application_name:text
    client_addr:inet client_hostname:text client_port:int4 backend_start xact_start query_start state_change:timestamptz
    wait_event_type wait_event state:text backend_xid backend_xmin:xid query_id:int8 query backend_type:text
pg_stat_all_indexes=12183 relid indexrelid:oid schemaname relname indexrelname:name idx_scan:int8
    last_idx_scan:timestamptz idx_tup_read idx_tup_fetch:int8
pg_stat_all_tables=12142 relid:oid schemaname relname:name seq_scan:int8 last_seq_scan:timestamptz seq_tup_read
    idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch n_tup_ins n_tup_upd n_tup_del n_tup_hot_upd n_tup_newpage_upd
    n_live_tup n_dead_tup n_mod_since_analyze n_ins_since_vacuum:int8 last_vacuum last_autovacuum last_analyze
    last_autoanalyze:timestamptz vacuum_count autovacuum_count analyze_count autoanalyze_count:int8
pg_stat_database=12266 datid:oid datname:name numbackends:int4 xact_commit xact_rollback blks_read blks_hit tup_returned
    tup_fetched tup_inserted tup_updated tup_deleted conflicts temp_files temp_bytes deadlocks checksum_failures:int8
    checksum_last_failure:timestamptz blk_read_time blk_write_time session_time active_time
    idle_in_transaction_time:float8 sessions sessions_abandoned sessions_fatal sessions_killed:int8
    stats_reset:timestamptz
pg_stat_gssapi=12253 pid:int4 gss_authenticated:bool principal:text encrypted credentials_delegated:bool
pg_stat_replication=12227 pid:int4 usesysid:oid usename:name application_name:text client_addr:inet client_hostname:text
    client_port:int4 backend_start:timestamptz backend_xmin:xid state:text sent_lsn write_lsn flush_lsn
    replay_lsn:pg_lsn write_lag flush_lag replay_lag:interval sync_priority:int4 sync_state:text reply_time:timestamptz
pg_stat_statements=12340 userid dbid:oid toplevel:bool queryid:int8 query:text plans:int8! total_plan_time min_plan_time
    max_plan_time mean_plan_time stddev_plan_time:float8! calls:int8 total_exec_time min_exec_time max_exec_time
    mean_exec_time stddev_exec_time:float8 rows shared_blks_hit shared_blks_read shared_blks_dirtied shared_blks_written
    local_blks_hit local_blks_read local_blks_dirtied local_blks_written temp_blks_read temp_blks_written:int8!
    shared_blk_read_time shared_blk_write_time local_blk_read_time local_blk_write_time temp_blk_read_time
    temp_blk_write_time:float8! wal_records wal_fpi:int8! wal_bytes:numeric jit_functions:int8!
    jit_generation_time:float8! jit_inlining_count:int8! jit_inlining_time:float8! jit_optimization_count:int8!
    jit_optimization_time:float8! jit_emission_count:int8! jit_emission_time:float8! jit_deform_count:int8!
    jit_deform_time:float8! stats_since minmax_stats_since:timestamptz range_requests retries:int8
pg_stat_statements_info=12345 dealloc:int8 stats_reset:timestamptz
pg_stat_subscription=12244 subid:oid subname:name worker_type:text pid leader_pid:int4 relid:oid received_lsn:pg_lsn
    last_msg_send_time last_msg_receipt_time:timestamptz latest_end_lsn:pg_lsn latest_end_time:timestamptz
pg_stat_user_functions=12275 funcid:oid schemaname funcname:name calls:int8 total_time self_time:float8
pg_stat_user_indexes=12192 relid indexrelid:oid schemaname relname indexrelname:name idx_scan:int8
    last_idx_scan:timestamptz idx_tup_read idx_tup_fetch:int8
pg_stat_user_tables=12161 relid:oid schemaname relname:name seq_scan:int8 last_seq_scan:timestamptz seq_tup_read
    idx_scan:int8 last_idx_scan:timestamptz idx_tup_fetch n_tup_ins n_tup_upd n_tup_del n_tup_hot_upd n_tup_newpage_upd
    n_live_tup n_dead_tup n_mod_since_analyze n_ins_since_vacuum:int8 last_vacuum last_autovacuum last_analyze
    last_autoanalyze:timestamptz vacuum_count autovacuum_count analyze_count autoanalyze_count:int8
pg_stat_wal_receiver=12236 pid:int4 status:text receive_start_lsn:pg_lsn receive_start_tli:int4 written_lsn
    flushed_lsn:pg_lsn received_tli:int4 last_msg_send_time last_msg_receipt_time:timestamptz latest_end_lsn:pg_lsn
    latest_end_time:timestamptz slot_name sender_host:text sender_port:int4 conninfo:text
pg_statio_all_indexes=12196 relid indexrelid:oid schemaname relname indexrelname:name idx_blks_read idx_blks_hit:int8
pg_statio_all_sequences=12209 relid:oid schemaname relname:name blks_read blks_hit:int8
pg_statio_all_tables=12170 relid:oid schemaname relname:name heap_blks_read heap_blks_hit idx_blks_read idx_blks_hit
    toast_blks_read toast_blks_hit tidx_blks_read tidx_blks_hit:int8
pg_statio_user_indexes=12205 relid indexrelid:oid schemaname relname indexrelname:name idx_blks_read idx_blks_hit:int8
pg_statio_user_tables=12179 relid:oid schemaname relname:name heap_blks_read heap_blks_hit idx_blks_read idx_blks_hit
    toast_blks_read toast_blks_hit tidx_blks_read tidx_blks_hit:int8
pg_stats=12053 schemaname tablename attname:name inherited:bool null_frac:float4 avg_width:int4 n_distinct:float4
    most_common_vals:text[] most_common_freqs:float4[] histogram_bounds:text[] correlation:float4
    most_common_elems:text[] most_common_elem_freqs elem_count_histogram:float4[] range_length_histogram:text[]
    range_empty_frac:float4 range_bounds_histogram:text[]
pg_stats_ext=12058 schemaname tablename statistics_schemaname statistics_name statistics_owner:name attnames:name[]
    exprs:text[] kinds:char[] inherited:bool n_distinct dependencies:bytea most_common_vals:text[]
    most_common_val_nulls:bool[] most_common_freqs most_common_base_freqs:float8[]
pg_tables=12033 schemaname tablename tableowner tablespace:name hasindexes hasrules hastriggers rowsecurity:bool
pg_timezone_names=12126 name abbrev:text utc_offset:interval is_dst:bool
pg_user=12014 usename:name usesysid:oid usecreatedb usesuper userepl usebypassrls:bool passwd:text valuntil:timestamptz
    useconfig:text[]
pg_user_mappings=12334 umid srvid:oid srvname:name umuser:oid usename:name umoptions:text[]
pg_views=12028 schemaname viewname viewowner:name definition:text
"""
