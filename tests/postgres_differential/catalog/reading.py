"""The facts of one server's catalog. A fact is a value under a label such as `pg_class.relkind [customer]`."""

import re
from pathlib import Path

import psycopg

from argosy.sql.base.system.relations import system_relations
from argosy.sql.base.system.signatures import SYSTEM_SIGNATURES

SCHEMA = [line for line in Path(__file__).with_name("schema.sql").read_text().splitlines() if line[:2] != "--"]
OID_TYPES = (26, 30, 1028)  # oid, oidvector and oid[]
# The expression that names a row of each table with OIDs.
NAMES = {
    "pg_am": "amname", "pg_attrdef": "adrelid::regclass || ' default ' || adnum", "pg_authid": "rolname",
    "pg_class": "relname", "pg_collation": "collname", "pg_constraint": "conname", "pg_database": "datname",
    "pg_enum": "enumlabel", "pg_extension": "extname", "pg_language": "lanname", "pg_namespace": "nspname",
    "pg_opclass": "opcname", "pg_operator": "oprname", "pg_opfamily": "opfname", "pg_proc": "proname",
    "pg_rewrite": "ev_class::regclass || ' rule'", "pg_tablespace": "spcname", "pg_trigger": "tgname",
    "pg_ts_config": "cfgname", "pg_type": "typname",
}  # fmt: skip
# The columns that identify a row. Other tables have `oid`, or the columns that `NAMING` matches, or else all columns.
KEYS = {
    "pg_attribute": "attrelid attname", "pg_auth_members": "roleid member", "pg_cast": "castsource casttarget",
    "pg_db_role_setting": "setdatabase setrole", "pg_default_acl": "defaclrole", "pg_description": "objoid objsubid",
    "pg_index": "indexrelid", "pg_locks": "locktype relation objid", "pg_opclass": "opcmethod opcname",
    "pg_operator": "oprname oprleft oprright", "pg_opfamily": "opfmethod opfname", "pg_proc": "proname proargtypes",
    "pg_sequence": "seqrelid", "pg_depend": "classid objid objsubid refclassid refobjid refobjsubid deptype",
    "pg_stat_gssapi": "encrypted", "character_sets": "character_set_name", "pg_stat_statements": "query",
    "pg_available_extension_versions": "name version", "pg_stat_activity": "backend_type datname",
    "columns": "table_name column_name", "attributes": "udt_name attribute_name", "domains": "domain_name",
    "element_types": "object_name collection_type_identifier", "parameters": "specific_name ordinal_position",
    "routines": "specific_name", "triggers": "trigger_name event_manipulation",
    "triggered_update_columns": "trigger_name event_object_column",
}  # fmt: skip
NAMING = re.compile(r"\w*name|grantee|privilege_type")
# The rows of these describe the engine or the session. Of the others, only the rows that the schema adds are read.
ENGINE = (
    "pg_am pg_available_extensions pg_cast pg_collation pg_language pg_opclass pg_operator pg_opfamily pg_settings "
    "pg_tablespace pg_timezone_names pg_ts_config pg_type pg_database pg_stat_database pg_stat_activity pg_stat_gssapi "
    "character_sets collations information_schema_catalog_name"
)
# The queries for the arguments of functions, with the calls on each of their rows.
RELATIONS = "SELECT oid FROM pg_class WHERE oid > 16383 AND relname !~ '^pg_toast'"
CALLS = {
    RELATIONS: """
        regclass({}); to_regclass({}::regclass::text); pg_table_is_visible({}); obj_description({}, 'pg_class');
        obj_description({}); col_description({}, 2); pg_get_indexdef({}); pg_get_indexdef({}, 1, true);
        pg_get_indexdef({}, 0, true); pg_get_viewdef({}); pg_get_partkeydef({}); pg_get_partition_constraintdef({});
        pg_get_replica_identity_index({}); pg_partition_root({}); pg_relation_is_publishable({});
        pg_relation_is_updatable({}, false); pg_column_is_updatable({}, 1::int2, false); row_security_active({});
        pg_relation_filenode({}) > 0; pg_relation_filepath({}) > ''; pg_sequence_last_value({});
        pg_relation_size({}) >= 0; pg_table_size({}) >= 0; pg_indexes_size({}) >= 0; pg_total_relation_size({}) >= 0;
        pg_stat_get_numscans({}) >= 0; pg_index_column_has_property({}, 1, 'orderable');
        pg_index_column_has_property({}, 1, 'asc'); pg_index_column_has_property({}, 2, 'desc');
        pg_index_column_has_property({}, 1, 'returnable'); pg_index_column_has_property({}, 1, 'search_nulls');
        pg_index_column_has_property({}, 3, 'returnable'); pg_get_serial_sequence({}::regclass::text, 'id');
        has_table_privilege({}, 'select'); has_table_privilege('ann', {}, 'update');
        has_table_privilege('ann', {}, 'select with grant option'); has_sequence_privilege('ann', {}, 'usage');
        has_any_column_privilege('ann', {}, 'select'); has_column_privilege('ann', {}, 1::int2, 'select')""",
    "SELECT oid FROM pg_type WHERE oid > 16383": """
        regtype({}); to_regtype({}::regtype::text); format_type({}, NULL); format_type({}, -1); pg_type_is_visible({});
        obj_description({}, 'pg_type'); has_type_privilege({}, 'usage'); has_type_privilege('ann', {}, 'usage');
        has_type_privilege({}::regtype::text, 'usage'); to_regtypemod({}::regtype::text)""",
    "SELECT oid FROM pg_proc WHERE oid > 16383 AND proname !~ 'trgm|similarity|_limit'": """
        regproc({}); regprocedure({}); to_regproc({}::regproc::text); to_regprocedure({}::regprocedure::text);
        pg_function_is_visible({}); obj_description({}, 'pg_proc'); pg_get_functiondef({}); pg_get_function_result({});
        pg_get_function_arguments({}); pg_get_function_identity_arguments({}); pg_get_function_sqlbody({});
        has_function_privilege({}, 'execute'); has_function_privilege('ann', {}::regprocedure::text, 'execute');
        (SELECT oidvectortypes(proargtypes) FROM pg_proc WHERE oid = {})""",
    "SELECT oid FROM pg_constraint WHERE oid > 16383": """
        pg_get_constraintdef({}); pg_get_constraintdef({}, true); obj_description({}, 'pg_constraint');
        (SELECT pg_get_expr(conbin, conrelid) FROM pg_constraint WHERE oid = {})""",
    "SELECT oid FROM pg_attrdef": "(SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE oid = {})",
    "SELECT indexrelid FROM pg_index WHERE indexprs IS NOT NULL": """
        (SELECT pg_get_expr(indexprs, indrelid) || pg_get_expr(indpred, indrelid)
        FROM pg_index WHERE indexrelid = {})""",
    "SELECT oid FROM pg_trigger WHERE NOT tgisinternal": """
        pg_get_triggerdef({}); pg_get_triggerdef({}, true); obj_description({}, 'pg_trigger')""",
    "SELECT oid FROM pg_rewrite WHERE oid > 16383": "pg_get_ruledef({})",
    "SELECT oid FROM pg_namespace WHERE nspname IN ('public', 'shop', 'pg_catalog')": """
        regnamespace({}); to_regnamespace({}::regnamespace::text); obj_description({}, 'pg_namespace');
        has_schema_privilege('ann', {}, 'usage'); has_schema_privilege('ann', {}, 'create');
        pg_is_other_temp_schema({})""",
    "SELECT oid FROM pg_roles WHERE rolname IN ('ann', 'readers')": """
        regrole({}); to_regrole({}::regrole::text); pg_get_userbyid({}); pg_has_role('ann', {}, 'member');
        pg_has_role({}, 'usage'); shobj_description({}, 'pg_authid'); acldefault('r', {}); acldefault('f', {});
        has_database_privilege({}, 'compared', 'connect'); has_database_privilege({}, 'compared', 'create');
        has_database_privilege({}, 'compared', 'temp'); has_language_privilege({}, 'plpgsql', 'usage');
        has_tablespace_privilege({}, 'pg_default', 'create'); has_server_privilege({}, 'none', 'usage');
        has_foreign_data_wrapper_privilege({}, 'none', 'usage')""",
    "SELECT oid FROM pg_am WHERE amname IN ('heap', 'btree', 'gin')": """
        pg_indexam_has_property({}, 'can_order'); pg_indexam_has_property({}, 'can_multi_col');
        pg_indexam_has_property({}, 'can_exclude')""",
    "SELECT 0::oid": """
        version() ~ '^PostgreSQL '; current_database(); current_catalog; current_schema(); current_schemas(true);
        current_user; current_role; session_user; user; getpgusername(); system_user; pg_backend_pid() > 0;
        pg_is_in_recovery(); pg_my_temp_schema(); pg_postmaster_start_time() < now(); inet_client_addr();
        inet_client_port() > 0; inet_server_addr(); inet_server_port() > 0; pg_jit_available(); pg_trigger_depth();
        pg_client_encoding(); pg_blocking_pids(pg_backend_pid()); pg_stat_clear_snapshot(); pg_is_wal_replay_paused();
        getdatabaseencoding(); pg_encoding_to_char(6); pg_char_to_encoding('latin1'); pg_tablespace_location(1663);
        pg_get_statisticsobjdef({}); pg_get_statisticsobjdef_columns({}); pg_statistics_obj_is_visible({});
        pg_conversion_is_visible({}); pg_ts_dict_is_visible({}); pg_ts_parser_is_visible({});
        pg_ts_template_is_visible({}); pg_ts_config_is_visible('simple'::regconfig); pg_collation_is_visible(950);
        pg_opclass_is_visible(1978); pg_opfamily_is_visible(1976); regcollation(950); to_regcollation('"C"');
        pg_operator_is_visible('+(int,int)'::regoperator); regoper('||/'); to_regoper('||/'); regoperator('+(int,int)');
        to_regoperator('+(int,int)'); pg_database_size('compared') > 0; pg_tablespace_size('pg_default') > 0;
        pg_size_pretty(123456789::int8); pg_size_bytes('1.5 GB'); information_schema._pg_char_max_length(1043, 9);
        information_schema._pg_char_octet_length(1043, 9); information_schema._pg_numeric_precision(1700, 655366);
        information_schema._pg_numeric_precision_radix(23, -1); information_schema._pg_numeric_scale(1700, 655366);
        information_schema._pg_datetime_precision(1184, 3)""",
}


def uncalled_functions():
    """Return the system functions that `CALLS` lacks."""
    return {name for name, *_ in SYSTEM_SIGNATURES} - set(re.findall(r"\w+", " ".join(CALLS.values())))


def read_facts(connection):
    """Create the schema in the empty database `compared`, and return the facts."""
    before = Catalog(connection).tables()
    for each in SCHEMA:
        connection.execute(each)
    catalog, facts = Catalog(connection), {}
    for table, rows in catalog.tables().items():
        for key in rows.keys() - (() if table in ENGINE.split() else before[table].keys()):
            facts[f"{table} [{key}]"] = "exists"
            facts |= {f"{table}.{column} [{key}]": value for column, value in rows[key].items()}
    return facts | dict(catalog.calls())


class Catalog:
    def __init__(self, connection):
        self.connection = connection
        self.user = connection.info.user
        self.names = {}
        for table, name in NAMES.items():
            self.names[table] = dict(connection.execute(f"SELECT oid, ({name})::text FROM {table}").fetchall())
        self.any_name = {oid: name for each in self.names.values() for oid, name in each.items()}

    def query(self, text):
        """Return the rows in the text format, with names in place of OIDs."""
        result = self.connection.execute(text, prepare=False).pgresult
        columns = [(at, result.fname(at).decode(), result.ftype(at)) for at in range(result.nfields)]
        return [
            {name: self.comparable(result.get_value(row, at), name, kind) for at, name, kind in columns}
            for row in range(result.ntuples)
        ]

    def comparable(self, value, column, kind):
        if value is None:
            return None
        text = bytes(value).decode()
        if kind in OID_TYPES:
            names = next((self.names[table] for table, each in SHARED_OIDS.items() if each.fullmatch(column)), {})
            text = re.sub(r"\d+", lambda oid: names.get(int(oid[0])) or self.any_name.get(int(oid[0]), oid[0]), text)
        elif kind in (194, 1184):  # A node tree is opaque, and the two servers have different times.
            text = "not null"
        elif column in ("specific_name", "constraint_name"):
            text = re.sub(r"\d{4,}", lambda oid: self.any_name.get(int(oid[0]), oid[0]), text)
        if kind != 25:  # Plain text can have the user's name by chance.
            text = re.sub(rf"\b{self.user}\b", "admin", text)
        return text.replace("Dxtm/", "Dxt/")  # PostgreSQL 17 added MAINTAIN.

    def tables(self):
        """Return the rows of all system tables by their keys."""
        return {each.name: self.rows(each) for each in system_relations().values()}

    def rows(self, relation):
        try:
            rows = self.query(f"SELECT * FROM {relation}")
        except psycopg.errors.UndefinedTable:
            return {}
        columns = [each.name for each in relation.columns if rows and each.name in rows[0]]
        key = ["oid"] if "oid" in columns else list(filter(NAMING.fullmatch, columns)) or columns
        key = KEYS.get(relation.name, "").split() or key
        return {", ".join(str(row[each]) for each in key): row for row in rows}

    def calls(self):
        for source, calls in CALLS.items():
            for (oid,) in self.connection.execute(source).fetchall():
                for call in map(str.strip, calls.split(";")):
                    try:
                        value = self.query(f"SELECT {call.replace('{}', f'{oid}::oid')} AS value")[0]["value"]
                    except psycopg.Error as error:
                        value = f"error {error.sqlstate}"
                    yield f"{call} [{self.any_name.get(oid, '')}]", value


# The built-in objects of different kinds can have the same OID, so these columns say where to look first.
SHARED_OIDS = {
    "pg_opclass": re.compile("indclass"),
    "pg_opfamily": re.compile("opcfamily"),
    "pg_type": re.compile(r"\w*typ\w*(?<!owner)(?<!namespace)|oprleft|oprright|oprresult|castsource|casttarget"),
}
