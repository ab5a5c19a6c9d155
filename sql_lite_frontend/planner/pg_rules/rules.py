"""The rules of PostgreSQL's dialect, as the shared planner sees them."""

from collections.abc import Sequence
from functools import partial

from argosy.sql.base.datatypes.builtin.enums import reference_of
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Expression
from argosy.sql.functions import builtin
from argosy.sql.functions.aggregate import POSTGRES_AGGREGATES
from argosy.sql.functions.json_path import functions as json_path
from argosy.sql.functions.pg_library import (
    bits,
    documents,
    extensions,
    fields,
    hashing,
    mathematics,
    patterns,
    strings,
    templates,
    times,
    trigrams,
)
from argosy.sql.functions.text_search import functions as text_search
from argosy.sql.parser import ast
from argosy.sql.planner.arrays import aggregate as array_aggregate
from argosy.sql.planner.arrays import operations as array_operations
from argosy.sql.planner.arrays import quantified
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding import composites
from argosy.sql.planner.binding.argosy_operations import COMPARISONS
from argosy.sql.planner.binding.coercion import to_client_type
from argosy.sql.planner.binding.registry import Registry
from argosy.sql.planner.binding.rules import DialectRules, Pair, rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.columns import coerce_to_column, enforce_not_null
from argosy.sql.planner.pg_rules import connection, enums, forms, operators, resolution
from argosy.sql.planner.pg_rules.aggregates import bind_aggregate
from argosy.sql.planner.pg_rules.casts import coerce_to_declared, unify
from argosy.sql.planner.pg_rules.ordering import equality_key, in_sort_order
from argosy.sql.planner.query import generators
from argosy.sql.planner.query.aggregates import AggregateBinder
from argosy.sql.planner.sets import functions as set_functions
from argosy.sql.planner.sets import records
from argosy.sql.planner.sets.from_items import plan_function_item
from argosy.sql.planner.system import functions as system_functions
from argosy.sql.storage.catalog import Column

# The forms of an earlier module see a call first.
_MODULES = (
    bits, builtin, documents, extensions, fields, hashing, mathematics, patterns, strings, templates, times, trigrams,
    json_path, text_search, system_functions, set_functions, records, generators, connection, enums, forms,
    array_aggregate, array_operations, quantified, operators, resolution,
)  # fmt: skip


class PostgresRules(DialectRules):
    """The dialect of connections that use PostgreSQL's protocol."""

    functions = Registry(Dialect.POSTGRES, [each for module in _MODULES for each in module.FUNCTIONS])
    aggregates = POSTGRES_AGGREGATES
    width_error_state = "42601"
    normalizes_keys = True
    aliases_every_output = lists_common_columns_first = keeps_declared_types = reports_column_origins = True
    reads_sequences_as_tables = converts_values_by_column = shortens_names = True
    allows_null_default = alters_any_relation = drops_shared_constraints = retypes_by_assignment = True
    alters_in_passes = True
    allows_no_columns = True
    cascades_despite_other_keys = protects_constraint_indexes = True
    plan_table_function = staticmethod(plan_function_item)
    comparable = staticmethod(operators.comparable)
    in_sort_order = staticmethod(in_sort_order)
    equality_key = staticmethod(equality_key)

    def bind_call(self, node: ast.Call, binder: Binder) -> Expression:
        if node.name == composites.ROW:
            return composites.bind_row(node, binder)
        if node.name == composites.FIELD_OF:
            return composites.bind_field(node, binder)
        args = tuple(map(binder.bind, node.arguments))
        if node.name == composites.RESHAPE:
            return composites.reshape(*args)
        if node.name in (*COMPARISONS, "in") and all(map(composites.is_written_row, node.arguments)):
            return operators.compare_fields(args, binder.site(node.name, node.location))
        if node.name == "is_null" and args[0].type is RECORD:
            return composites.has_null_fields(args[0], not isinstance(node, ast.AnyNull))
        return resolution.bind_postgres_call(node.name, args, binder.site(node.name, node.location))

    def bind_cast(self, node: ast.Cast, binder: Binder) -> Expression:
        if reference := reference_of(node):
            node = enums.resolve_from_columns(node, reference, binder.scope.fields)
        return coerce_to_declared(binder.bind(node.argument), node, Mode.EXPLICIT, binder.site("CAST", node.location))

    def bind_aggregate(self, node: ast.Call, binder: AggregateBinder) -> Expression | None:
        rows = binder.row_binder.binder
        if node.name == "array_agg":
            return binder.field(*array_aggregate.bind_array_agg(node, rows.bind))
        if any(isinstance(each, ast.Star) for each in node.arguments):
            return binder.bind_by_storage_type(node)
        args = tuple(map(rows.bind, node.arguments))
        if node.name == "count" and node.distinct:
            args = tuple(map(equality_key, args))
        return bind_aggregate(args, partial(binder.register, node), rows.site(node.name, node.location))

    def unify(self, values: Sequence[Expression], site: Site, part: Site | None = None) -> tuple[Expression, ...]:
        return unify(values, site)[0]

    def range_bound(self, key: Expression, offset: Expression, site: Site) -> Pair:
        if key.type is Type.REAL:  # PostgreSQL's arithmetic accepts NaN and infinity.
            return key, resolution.bind_postgres_call(site.name, (key, offset), site)
        return rules_of(Dialect.ARGOSY).range_bound(key, offset, site)

    def assign(self, value: Expression, target: TypeInfo, site: Site) -> Expression:
        return coerce_to_declared(value, target, Mode.ASSIGNMENT, site)

    def to_column(self, column: Column, value: Expression, site: Site) -> Expression:
        if column.type is Type.ANY:
            return coerce_to_column(column, to_client_type(value), site.location)
        site = Site(f'column "{column.name}"', site.location, site.source)
        return enforce_not_null(column, coerce_to_declared(value, column, Mode.ASSIGNMENT, site))

    def default_targets(self, columns: Sequence[Column], width: int) -> Sequence[int]:
        """The last columns may be left out."""
        return range(min(width, len(columns)))
