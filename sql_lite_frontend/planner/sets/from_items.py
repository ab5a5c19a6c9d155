"""Planning of functions in FROM, in PostgreSQL's dialect."""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.enums import reference_of
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.user_types import Composite, composite_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import RESULT_COLUMNS_MAX
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Expression, Field, FunctionValue
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binding.composites import field_at
from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan, QueryScope
from argosy.sql.planner.pg_rules.casts import resolve_unknown
from argosy.sql.planner.query.outputs import output_field
from argosy.sql.planner.sets.records import bind_json_records
from argosy.sql.planner.subquery import ClauseBinder


def plan_function_item(context: PlanContext, item: ast.TableFunction, outer_scope: OuterScope | None) -> QueryPlan:
    """Plan a function in FROM. Those of ROWS FROM, and the arrays of one `unnest`, produce their rows side by side."""
    clause = ClauseBinder(context, QueryScope(outer_scope))
    nodes = item.call.arguments if item.call.name == "rows from" else (item.call,)
    calls = [_bind(part, clause) for each in nodes for part in _split_unnest(each)]
    if any(map(_composite_result, calls)):
        return _with_fields_as_columns(item, calls, clause)
    names = [each.name or (call.name if len(calls) > 1 else item.alias) for call in calls for each in call.fields]
    if len(names) >= RESULT_COLUMNS_MAX:
        raise SqlError("54000", f"the functions in FROM have {RESULT_COLUMNS_MAX} or more columns", item.location)
    if len(names) == 1 and not item.ordinality:
        (value,) = calls[0].fields
        calls = [replace(calls[0], fields=(FunctionValue(value.name, value.type, True, declared=value.declared),))]
    ordinality = Field("ordinality", Type.INTEGER, False) if item.ordinality else None
    root = plan.ProjectSet(clause.attach_applies(plan.Values((), ((),))), tuple(calls), ordinality)
    results = root.fields[len(root.source.fields) :]
    return QueryPlan(plan.Project(root, results, results), (*names, *("ordinality",) * item.ordinality))


def _composite_result(call: plan.SetCall) -> Composite | None:
    (first, *others) = call.fields
    return composite_of(first) if first.type is RECORD and not others else None


def _with_fields_as_columns(item: ast.TableFunction, calls: list[plan.SetCall], clause: ClauseBinder) -> QueryPlan:
    """Plan functions of which some return composite values. Each field of those is a column."""
    columns: list[tuple[str, Expression]] = []
    for call in calls:
        if (kind := _composite_result(call)) is None:
            columns += ((each.name or call.name, each) for each in call.fields)
        else:
            columns += ((each.name, field_at(call.fields[0], kind, at)) for at, each in enumerate(kind.members))
    if not 0 < len(columns) < RESULT_COLUMNS_MAX:
        raise SqlError("54000", f"the functions in FROM must have 1 to {RESULT_COLUMNS_MAX - 1} columns", item.location)
    ordinality = Field("ordinality", Type.INTEGER, False) if item.ordinality else None
    columns += [(ordinality.name, ordinality)] if ordinality else []
    root = plan.ProjectSet(clause.attach_applies(plan.Values((), ((),))), tuple(calls), ordinality)
    names, values = zip(*columns, strict=True)
    return QueryPlan(plan.Project(root, values, tuple(map(output_field, values, names))), names)


def _split_unnest(call: ast.Expression) -> list[ast.Call]:
    assert isinstance(call, ast.Call), "the parser allows only calls in ROWS FROM"
    is_unnest = call.name == "unnest" and call.arguments
    return [replace(call, arguments=(each,)) for each in call.arguments] if is_unnest else [call]


def _one_row(value: Value) -> Rows:
    return [(value,)]


def _bind(call: ast.Call, clause: ClauseBinder) -> plan.SetCall:
    for each in call.arguments[1:] if call.name == "with columns" else ():
        if isinstance(each, ast.Cast) and (reference := reference_of(each)):
            raise reference.unresolved()
    if (bound := clause.bind_rows(call, in_from=True)) is not None:
        return bound
    if call.name == "with columns":
        inner, columns = call.arguments[0], [each for each in call.arguments[1:] if isinstance(each, ast.Cast)]
        assert isinstance(inner, ast.Call), "a column definition list follows a call"
        return bind_json_records(
            tuple(map(clause.bind, inner.arguments)), columns, clause.binder.site(inner.name, call.location)
        )
    value = resolve_unknown(clause.bind(call))
    result = Field("", value.type, True, declared=value.declared)
    return plan.SetCall(call.name, (value,), (result,), _one_row, strict=False, is_scalar=True)
