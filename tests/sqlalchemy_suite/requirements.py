"""The features that SQLAlchemy's suite may test. A requirement that is not named here has SQLAlchemy's default."""

from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

# The suite assumes that these are absent.
PRESENT = """
    aggregate_order_by autocommit boolean_col_expressions check_constraint_reflection comment_reflection
    comment_reflection_full_unicode computed_columns computed_columns_default_persisted
    computed_columns_reflect_persisted computed_columns_stored constraint_comment_reflection create_or_replace_view
    create_table_as ctes ctes_with_update_delete ctes_with_values date_historic datetime_historic datetime_interval
    datetime_literals datetime_timezone datetime_timezone_historic dbapi_lastrowid deferrable_fks delete_from
    emulated_lastrowid emulated_lastrowid_even_with_sequences except_ expression_server_defaults fetch_expression
    fetch_first fetch_no_order_by fk_constraint_option_reflection_ondelete_noaction
    fk_constraint_option_reflection_ondelete_restrict fk_constraint_option_reflection_onupdate_restrict
    float_or_double_precision_behaves_generically foreign_key_constraint_name_reflection
    foreign_key_constraint_option_reflection_ondelete foreign_key_constraint_option_reflection_onupdate
    identity_columns identity_columns_standard index_ddl_if_exists index_reflects_included_columns
    indexes_check_column_order indexes_with_expressions inline_check_constraint_reflection intersect isolation_level
    json_type legacy_unconditional_json_extract mod_operator_as_percent_sign nullsordering nvarchar_types
    order_by_label_with_expression percent_schema_names precision_numerics_enotation_small
    precision_numerics_many_significant_digits precision_numerics_retains_significant_digits
    reflect_indexes_with_expressions reflect_table_options reflects_pk_names regexp_match regexp_replace
    repeated_column_foreign_keys repeated_remote_col_foreign_keys savepoints server_defaults
    skip_autocommit_rollback supports_bitwise_and
    supports_bitwise_not supports_bitwise_or supports_bitwise_shift supports_bitwise_xor supports_distinct_on
    table_ddl_if_exists table_value_constructor timestamp_microseconds tuple_in unicode_ddl update_from uuid_data_type
    views window_functions window_range window_range_non_numeric window_range_numeric
""".split()  # noqa: SIM905

# Each feature that the SQL reference documents as absent, with the requirements that need it.
ABSENT = {
    "the dialect reflects only the schema public": "schemas schema_create_delete cross_schema_fk_reflection "
    "default_schema_name_switch",
    "only PostgreSQL connections have temporary tables": "temporary_tables temp_table_reflection temp_table_names "
    "has_temp_table temporary_views temp_table_comment_reflection create_temp_table_as",
    "Argosy has no materialized views": "materialized_views materialized_views_reflect_pk",
    "only PostgreSQL connections have array constructors and subscripts": "array_type",
    "Argosy has no TIME WITH TIME ZONE": "time_timezone",
    "REAL has no infinity": "infinity_floats",
    "a column has no collation but code point order": "column_collation_reflection",
    "FETCH has neither PERCENT nor WITH TIES": "fetch_percent fetch_ties fetch_offset_with_options",
    "a table needs a column": "reflect_tables_no_columns",
    "a generated column is always stored": "computed_columns_virtual",
    "the driver is synchronous": "async_dialect",
    "WITH cannot contain writes": "ctes_on_dml",
    "Argosy has no prepared transactions": "two_phase_transactions",
}


class Requirements(SuiteRequirements):
    def get_order_by_collation(self, config):
        return "C"


for name in PRESENT:
    setattr(Requirements, name, property(lambda _: exclusions.open()))
for reason, names in ABSENT.items():
    for name in names.split():
        setattr(Requirements, name, property(lambda _, reason=reason: exclusions.closed(reason)))
