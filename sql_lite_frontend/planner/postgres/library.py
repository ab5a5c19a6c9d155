"""The binder's entry point for PostgreSQL's dialect."""

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.enums import is_reference
from argosy.sql.expression.nodes import Expression
from argosy.sql.functions import builtin
from argosy.sql.functions.postgres import (
    documents,
    extensions,
    fields,
    hashing,
    mathematics,
    patterns,
    strings,
    templates,
    times,
)
from argosy.sql.functions.postgres.conversions import Mode
from argosy.sql.parser import ast
from argosy.sql.planner.arrays import aggregate as array_aggregate
from argosy.sql.planner.arrays import calls as array_calls
from argosy.sql.planner.arrays import quantified
from argosy.sql.planner.binder import Binder
from argosy.sql.planner.binding.registry import Registry
from argosy.sql.planner.postgres import calls, connection, enums, forms, operators
from argosy.sql.planner.postgres.aggregates import bind_aggregate
from argosy.sql.planner.postgres.calls import bind_postgres_call
from argosy.sql.planner.postgres.casts import coerce_to_declared, unify
from argosy.sql.planner.postgres.operators import comparable
from argosy.sql.planner.postgres.ordering import in_sort_order
from argosy.sql.planner.sets import functions as set_functions
from argosy.sql.planner.sets import records
from argosy.sql.planner.system import calls as system_calls
from argosy.sql.planner.system import sets as system_sets
from argosy.sql.planner.system.tables import system_scan

__all__ = [
    "REGISTRY",
    "Mode",
    "bind_aggregate",
    "bind_call",
    "bind_cast",
    "bind_postgres_call",
    "coerce_to_declared",
    "comparable",
    "in_sort_order",
    "system_scan",
    "unify",
]

# The forms of an earlier module see a call first.
_MODULES = (
    builtin, documents, extensions, fields, hashing, mathematics, patterns, strings, templates, times,
    system_calls, system_sets, set_functions, records, connection, enums, forms,
    array_aggregate, array_calls, quantified, operators, calls,
)  # fmt: skip
REGISTRY = Registry(Dialect.POSTGRES, [each for module in _MODULES for each in module.FUNCTIONS])


def bind_call(node: ast.Call, binder: Binder) -> Expression:
    """Bind a function or an operator."""
    args = tuple(binder.bind(each) for each in node.arguments)
    return bind_postgres_call(node.name, args, binder.site(node.name, node.location))


def bind_cast(node: ast.Cast, binder: Binder) -> Expression:
    """Bind a CAST."""
    if is_reference(node.declared):
        node = enums.resolve_from_columns(node, binder.scope.fields)
    return coerce_to_declared(binder.bind(node.argument), node, Mode.EXPLICIT, binder.site("CAST", node.location))
