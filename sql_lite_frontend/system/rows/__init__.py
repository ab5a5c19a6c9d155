"""The rows of the system tables.

    registry      the entry of a row source
    tables        the rows of a table as tuples, their cache, and the descriptors whose rows can have a key
    relations     pg_class, pg_attribute, pg_constraint and the other tables that describe the user's objects
    routines      pg_trigger, and the stored functions in pg_proc
    builtin       pg_type, pg_proc and the other tables that describe the engine
    enums_and_extensions  pg_enum and pg_extension
    activity      pg_stat_activity and pg_stat_statements
    ranges        pg_argosy_ranges
    statistics    pg_stats and pg_class.reltuples
    roles         pg_roles, pg_auth_members, pg_default_acl and the like
    views         pg_tables, pg_settings and the other views of pg_catalog
    standard      information_schema

A table without a row source is empty, because Argosy has no objects of its kind.
"""
