"""The signatures of the functions that read the catalog or the session.

A signature is `name(argument types) result type`, with the arguments as in a `Function`
(sql_lite_frontend/functions/registry.py). A result that ends in `?` can be NULL although no argument is.
"""

import re

VISIBILITY_KINDS = (
    "table", "type", "function", "operator", "opclass", "opfamily", "collation", "conversion", "statistics_obj",
    "ts_config", "ts_dict", "ts_parser", "ts_template",
)  # fmt: skip
PRIVILEGE_KINDS = (
    "table", "sequence", "any_column", "schema", "database", "function", "type", "language", "tablespace", "server",
    "foreign_data_wrapper",
)  # fmt: skip
# The OID alias types. Each has a cast from text and from a number, and a function `to_` with its name.
REG_TYPES = (
    "regclass", "regtype", "regnamespace", "regrole", "regproc", "regprocedure", "regcollation", "regoper",
    "regoperator",
)  # fmt: skip

_SIGNATURES = """
version() text; current_database() name; current_catalog() name; current_schema() name?; current_schemas(bool) name[];
current_user() name; current_role() name; session_user() name; user() name; getpgusername() name; system_user() text?;
pg_backend_pid() int4; pg_is_in_recovery() bool; pg_my_temp_schema() oid; pg_is_other_temp_schema(oid) bool;
pg_postmaster_start_time() timestamptz?; inet_client_addr() inet?; inet_client_port() int4?; inet_server_addr() inet?;
inet_server_port() int4?; pg_jit_available() bool; pg_trigger_depth() int4; pg_client_encoding() name;
pg_blocking_pids(int4) int4[]; pg_stat_clear_snapshot() void; pg_is_wal_replay_paused() bool;
getdatabaseencoding() name; pg_encoding_to_char(int4) name; pg_char_to_encoding(name) int4;
format_type(oid int4) text; oidvectortypes(oidvector) text; to_regtypemod(text) int4?;
pg_get_expr(pg_node_tree oid bool?) text?; pg_get_constraintdef(oid bool?) text?; pg_get_indexdef(oid) text?;
pg_get_indexdef(oid int4 bool) text?; pg_get_viewdef(text/oid bool/int4?) text?; pg_get_ruledef(oid bool?) text?;
pg_get_triggerdef(oid bool?) text?; pg_get_partkeydef(oid) text?; pg_get_partition_constraintdef(oid) text?;
pg_get_statisticsobjdef(oid) text?; pg_get_statisticsobjdef_columns(oid) text?; pg_get_function_sqlbody(oid) text?;
pg_get_replica_identity_index(regclass) regclass?; pg_partition_root(regclass) regclass?;
pg_get_functiondef(oid) text?; pg_get_function_result(oid) text?; pg_get_function_arguments(oid) text?;
pg_get_serial_sequence(text text) text?; pg_get_function_identity_arguments(oid) text?;
pg_get_userbyid(oid) name; pg_tablespace_location(oid) text;
obj_description(oid name?) text?; col_description(oid int4) text?; shobj_description(oid name) text?;
pg_relation_is_publishable(regclass) bool?; pg_relation_is_updatable(regclass bool) int4;
pg_column_is_updatable(regclass int4 bool) bool; pg_relation_filenode(regclass) oid?;
pg_relation_filepath(regclass) text?; pg_index_column_has_property(regclass int4 text) bool?;
pg_indexam_has_property(oid text) bool?; row_security_active(text/oid) bool; pg_sequence_last_value(regclass) int8?;
pg_relation_size(regclass text?) int8?; pg_table_size(regclass) int8?; pg_indexes_size(regclass) int8?;
pg_total_relation_size(regclass) int8?; pg_database_size(name/oid) int8; pg_tablespace_size(name/oid) int8;
pg_size_pretty(int8/numeric) text; pg_size_bytes(text) int8; pg_stat_get_numscans(oid) int8?;
acldefault(char oid) aclitem[]; pg_has_role(name/oid text) bool; pg_has_role(name/oid name/oid text) bool;
has_column_privilege(text/oid text/int4 text) bool?; has_column_privilege(name/oid text/oid text/int4 text) bool?;
_pg_char_max_length(oid int4) int4?; _pg_char_octet_length(oid int4) int4?; _pg_numeric_precision(oid int4) int4?;
_pg_numeric_precision_radix(oid int4) int4?; _pg_numeric_scale(oid int4) int4?;
_pg_datetime_precision(oid int4) int4?;
"""
_SIGNATURES += "".join(f"pg_{each}_is_visible(oid) bool?;" for each in VISIBILITY_KINDS)
_SIGNATURES += "".join(f"to_{each}(text) {each}?; {each}(text/oid) {each};" for each in REG_TYPES)
_SIGNATURES += "".join(
    f"has_{each}_privilege({user}text/oid text) bool?;" for each in PRIVILEGE_KINDS for user in ("", "name/oid ")
)


# Each item is a name, the arguments, the result and its question mark.
SYSTEM_SIGNATURES: list[tuple[str, str, str, str]] = re.findall(r"(\w+)\((.*?)\) ([\w\[\]]+)(\??);", _SIGNATURES)
