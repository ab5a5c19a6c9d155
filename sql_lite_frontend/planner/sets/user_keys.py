"""Planning of `argosy_keys` and `argosy_mapping`, which are the same in both dialects.

The call returns stored bytes, and a projection decodes them. A query therefore decodes only the columns that it uses.
"""

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binding.coercion import cast
from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan, QueryScope
from argosy.sql.planner.query.outputs import output_field
from argosy.sql.planner.subquery import ClauseBinder
from argosy.sql.storage.user_keys import key_text, scan_keys, scan_mapping, value_json

_KEYS_USAGE = "use argosy_keys(), argosy_keys(prefix) or argosy_keys(start, end), with text or bytes"
_MAPPING_USAGE = "use argosy_mapping(name) or argosy_mapping(name, codec), with text"


def plan_key_function(context: PlanContext, item: ast.TableFunction, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a call in FROM. Raises 42883."""
    clause = ClauseBinder(context, QueryScope(outer_scope))
    name, is_mapping = item.call.name, item.call.name == "argosy_mapping"
    arguments = tuple(
        cast(each, Type.TEXT, item.location) if each.type in (Type.UNKNOWN, Type.NULL) else each
        for each in map(clause.bind, item.call.arguments)
    )
    types = (Type.TEXT,) if is_mapping else (Type.TEXT, Type.BLOB)
    if not is_mapping <= len(arguments) <= 2 or any(each.type not in types for each in arguments):
        message = f"function {name}({', '.join(str(each.type) for each in arguments)}) does not exist"
        raise SqlError("42883", message, item.location, _MAPPING_USAGE if is_mapping else _KEYS_USAGE)
    key, value = Field("key_bytes", Type.BLOB, True), Field("value_bytes", Type.BLOB, True)
    codec = Field("codec", Type.TEXT, True)
    scans = scan_mapping if is_mapping else scan_keys
    call = plan.SetCall(name, arguments, (key, value, codec), scans, strict=False, reads_keys=True)
    ordinality = Field("ordinality", Type.INTEGER, False) if item.ordinality else None
    columns: dict[str, Expression] = {
        "key": Operation("key_text", (key, codec), Type.TEXT, True, key_text),
        "value": Operation("value_json", (key, value, codec), Type.JSONB, True, value_json),
    }
    columns |= {each.name: each for each in (key, value, ordinality) if each is not None}
    root = plan.ProjectSet(clause.attach_applies(plan.Values((), ((),))), (call,), ordinality)
    values = tuple(columns.values())
    return QueryPlan(plan.Project(root, values, tuple(map(output_field, values, columns))), tuple(columns))
