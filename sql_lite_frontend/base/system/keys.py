"""The columns by which the rows of system tables are looked up."""

from enum import IntEnum, auto


class Key(IntEnum):
    """The meaning of a column for the object that a row describes. A lower member selects fewer rows."""

    OID = auto()  # the OID of the object or of one of its members
    OID_OR_ZERO = auto()  # the same, or 0 in any number of rows
    SCHEMA_ITSELF = auto()  # the name of the schema that the row describes
    PARENT_OID = auto()  # the OID of the object, of a table that it references or of a member of either, or else 0
    USED_OID = auto()  # the OID of anything that the object depends on
    NAME = auto()  # the name of the object or of one of its members
    PARENT_NAME = auto()  # the name of the object or of a table that it references
    TYPE_KIND = auto()  # the typtype
    SCHEMA_OID = auto()
    SCHEMA_NAME = auto()


def _standard(*prefixes: str) -> dict[str, Key]:
    """Return the keys of information_schema's columns such as table_name and table_schema."""
    return {f"{each}_name": Key.NAME for each in prefixes} | {f"{each}_schema": Key.SCHEMA_NAME for each in prefixes}


_TABLE_STATISTICS = dict(relid=Key.OID, relname=Key.NAME, schemaname=Key.SCHEMA_NAME)
_KEYS = {
    "pg_namespace": dict(oid=Key.OID, nspname=Key.SCHEMA_ITSELF),
    "pg_class": dict(oid=Key.OID, reltype=Key.OID_OR_ZERO, relname=Key.NAME, relnamespace=Key.SCHEMA_OID),
    "pg_attribute": dict(attrelid=Key.OID),
    "pg_attrdef": dict(oid=Key.OID, adrelid=Key.OID),
    "pg_index": dict(indexrelid=Key.OID, indrelid=Key.OID),
    "pg_constraint": dict(
        oid=Key.OID, conrelid=Key.OID_OR_ZERO, contypid=Key.OID_OR_ZERO, confrelid=Key.PARENT_OID,
        conindid=Key.PARENT_OID, conname=Key.NAME, connamespace=Key.SCHEMA_OID,
    ),
    "pg_sequence": dict(seqrelid=Key.OID),
    "pg_rewrite": dict(oid=Key.OID, ev_class=Key.OID),
    "pg_description": dict(objoid=Key.OID),
    "pg_depend": dict(objid=Key.OID, refobjid=Key.USED_OID),
    "pg_enum": dict(oid=Key.OID, enumtypid=Key.OID),
    "pg_trigger": dict(oid=Key.OID, tgrelid=Key.OID, tgname=Key.NAME),
    "pg_type": dict(
        oid=Key.OID, typrelid=Key.OID_OR_ZERO, typarray=Key.OID_OR_ZERO, typname=Key.NAME, typtype=Key.TYPE_KIND,
        typnamespace=Key.SCHEMA_OID,
    ),
    "pg_proc": dict(oid=Key.OID, proname=Key.NAME, pronamespace=Key.SCHEMA_OID),
    "pg_tables pg_stats": dict(tablename=Key.NAME, schemaname=Key.SCHEMA_NAME),
    "pg_views": dict(viewname=Key.NAME, schemaname=Key.SCHEMA_NAME),
    "pg_indexes": dict(tablename=Key.NAME, indexname=Key.NAME, schemaname=Key.SCHEMA_NAME),
    "pg_sequences": dict(sequencename=Key.NAME, schemaname=Key.SCHEMA_NAME),
    "pg_stat_user_tables pg_stat_all_tables pg_statio_user_tables pg_statio_all_tables": _TABLE_STATISTICS,
    "pg_stat_user_indexes pg_stat_all_indexes pg_statio_user_indexes pg_statio_all_indexes": dict(
        _TABLE_STATISTICS, indexrelid=Key.OID, indexrelname=Key.NAME
    ),
    "pg_statio_all_sequences": _TABLE_STATISTICS,
    "schemata": dict(schema_name=Key.SCHEMA_ITSELF),
    "tables views columns column_udt_usage": _standard("table"),
    "table_privileges role_table_grants column_privileges role_column_grants": _standard("table"),
    "element_types usage_privileges role_usage_grants": _standard("object"),
    "user_defined_types": _standard("user_defined_type"),
    "domains domain_constraints": _standard("domain"),
    "attributes": _standard("udt"),
    "view_table_usage": _standard("view"),
    "sequences": _standard("sequence"),
    "routines routine_privileges role_routine_grants": _standard("routine"),
    "parameters": dict(specific_schema=Key.SCHEMA_NAME),
    "triggers triggered_update_columns": dict(
        _standard("trigger"), event_object_table=Key.NAME, event_object_schema=Key.SCHEMA_NAME
    ),
    "table_constraints key_column_usage": _standard("table", "constraint"),
    "check_constraints referential_constraints": _standard("constraint"),
    "constraint_column_usage constraint_table_usage": dict(_standard("constraint"), table_name=Key.PARENT_NAME),
}  # fmt: skip
# The keys by table and column. The other tables do not grow with the number of objects.
TABLE_KEYS = {name: keys for names, keys in _KEYS.items() for name in names.split()}
