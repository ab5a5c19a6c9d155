"""The clauses that all kinds of query share: the output columns, DISTINCT, ORDER BY, LIMIT and OFFSET."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import find_spelling
from argosy.sql.base.limits import RESULT_COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, ImplicitField, Operation
from argosy.sql.functions.builtin import INTERNAL_FUNCTIONS
from argosy.sql.parser import ast
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.coercion import (
    assignment_cast,
    replace_with_fields,
    sort_value,
    unknown_as_text,
)
from argosy.sql.planner.binding.composites import fields_of, is_expansion
from argosy.sql.planner.binding.rules import DialectRules, rules_of
from argosy.sql.planner.context import PlanContext, QueryPlan
from argosy.sql.planner.subquery import ClauseBinder
lazy from argosy.sql.expression.formulas import has_formula
lazy from argosy.sql.planner.binding.formulas import can_join
lazy from argosy.sql.planner.query.equal_values import distinct_rows

ValueRows = tuple[tuple[ast.Expression, ...], ...]


def output_field(expression: Expression, name: str) -> Field:
    """Return a new field that holds the values of `expression`."""
    return Field(
        name,
        expression.type,
        expression.nullable,
        literal=nodes.is_literal(expression),
        declared=expression.declared,
        precision=getattr(expression, "precision", None),
    )


def resolve_ordinal(node: ast.Expression, count: int) -> int | None:
    """Return the 0-based position for a column number in GROUP BY or ORDER BY, or None for any other expression.

    Raises 42703 if the number is out of range.
    """
    if not isinstance(node, ast.Constant) or node.type is not Type.INTEGER:
        return None
    if not 1 <= node.value <= count:
        raise SqlError("42703", f"column number {node.value} is not in the select list", node.location).for_postgres(
            state="42P10"
        )
    return int(node.value) - 1


def expand_stars(
    outputs: Sequence[ast.SelectItem], scope: Scope, probe: Callable[[ast.Expression], Expression]
) -> list[ast.SelectItem]:
    """Return the select list with each `*` expanded. `probe` binds the value of `(value).*`. Raises 42P01 or 54000."""
    expanded: list[ast.SelectItem] = []
    for each in outputs:
        if is_expansion(node := each.expression):
            value = node.arguments[0]
            names = [field.name for field in fields_of(probe(value), "*", node.location).members]
            expanded += (
                ast.SelectItem(replace(node, arguments=(value, ast.Constant(name, Type.TEXT))), name) for name in names
            )
            continue
        expanded += _expand_star(each.expression, scope) if isinstance(each.expression, ast.Star) else (each,)
    if len(expanded) > RESULT_COLUMNS_MAX:
        raise SqlError("54000", f"result has more than {RESULT_COLUMNS_MAX} columns")
    return expanded


def expand_rows(rows: ValueRows, scope: Scope, context: PlanContext) -> ValueRows:
    """Return the rows of VALUES with the fields of each `table.*` and `(value).*` in its place."""

    def probe(node: ast.Expression) -> Expression:
        with context.trial(node.location):
            return ClauseBinder(context, scope).bind(node)

    def expand(row: Sequence[ast.Expression]) -> tuple[ast.Expression, ...]:
        items = expand_stars([ast.SelectItem(cell, "") for cell in row], scope, probe)
        return tuple(each.expression for each in items)

    return tuple([expand(row) if ast.has_star(row) else row for row in rows])


def _expand_star(star: ast.Star, scope: Scope) -> list[ast.SelectItem]:
    if table := find_spelling(star.table, scope.tables):
        fields = _explicit(each for each in scope.fields if each.table == table)
        if not fields and (outer := scope.find_table(table)) and outer is not scope:
            fields = _explicit(each for each in outer.fields if each.table == table)
            return [ast.SelectItem(ast.Column(table, each.name, star.location), each.name) for each in fields]
    else:
        fields = list(scope.listed) or _explicit(each for each in scope.fields if each not in scope.hidden)
    if not fields and not (scope.find_table(table) if table else scope.tables):
        name = f"{star.table}.*" if star.table else "*"
        raise SqlError("42P01", f"{name} does not match any table in FROM", star.location)
    return [ast.SelectItem(ast.ResolvedColumn(each, star.location), each.name) for each in fields]


def _explicit(fields: Iterable[Field]) -> list[Field]:
    return [each for each in fields if not isinstance(each, ImplicitField)]


def output_names(outputs: Sequence[ast.SelectItem]) -> tuple[str, ...]:
    """Return the names of the result columns."""
    return tuple(_output_name(each, position) for position, each in enumerate(outputs))


def _output_name(output: ast.SelectItem, position: int) -> str:
    if output.alias:
        return output.alias
    match output.expression:
        case ast.Column(_, name):
            return name
        case ast.WindowCall(call):
            return call.name
        case ast.Call(name) if name[0].isalpha() and name not in ("and", "or", "not", "in", "neg", *INTERNAL_FUNCTIONS):
            return name
    return f"column{position + 1}"


def apply_column_aliases(aliases: tuple[str, ...], names: tuple[str, ...], location: int) -> tuple[str, ...]:
    """Return the column names with the first ones replaced by `aliases`. Raises 42601 if there are too many."""
    if len(aliases) > len(names):
        raise SqlError(
            "42601", f"too many column aliases: got {len(aliases)}, but the query has {len(names)}", location
        ).for_postgres(state="42P10")
    return aliases + names[len(aliases) :]


def finish_query(
    source: plan.Node,
    outputs: Sequence[Expression],
    names: Sequence[str],
    order: Sequence[Expression],
    query: ast.Query,
    clause: ClauseBinder,
    distinct_keys: int = 0,
    locks: tuple[plan.LockTarget, ...] = (),
) -> QueryPlan:
    """Add the output projection, DISTINCT, ORDER BY, the locks of rows, LIMIT and OFFSET.

    `order` holds the bound sort expressions, of which the first `distinct_keys` are those of DISTINCT ON.
    """
    distinct = isinstance(query, ast.Select) and query.distinct
    source, outputs, order = _share_volatile_keys(source, outputs, order)
    order = list(map(sort_value, order, query.order_by))
    if locks or (not distinct and _is_projected_last(tuple(outputs), bool(order), query.limit is not None)):
        return _project_last(source, outputs, names, order, query, clause, distinct_keys, locks)
    node, fields, keys, unknowns = _project(
        source, outputs, names, order, query.order_by, distinct, rules_of(query.dialect)
    )
    has_hidden = len(node.fields) > len(fields)
    if keys:
        node = plan.Sort(node, keys)
    if distinct_keys:
        node = plan.DistinctOn(node, tuple(each.field for each in keys[:distinct_keys]))
    limit, offset = _bind_row_count(query.limit, "LIMIT", clause), _bind_row_count(query.offset, "OFFSET", clause)
    if limit is not None or offset is not None:
        node = plan.Limit(node, limit, offset)
    if has_hidden:
        node = plan.Project(node, fields, tuple(output_field(each, each.name) for each in fields))
    return QueryPlan(node, tuple(names), unknowns)


def _is_projected_last(outputs: tuple[Expression, ...], is_sorted: bool, has_limit: bool) -> bool:
    """Return whether volatile outputs must follow the sort and the limit.

    As in PostgreSQL, those that only read settings precede a sort, unless the limit can spare a call or an error.
    That holds in a steady statement too, where such an output is not volatile.
    """
    if not (is_sorted or has_limit):
        return False
    if not any(map(nodes.is_volatile, outputs)):
        if not (is_sorted and any(each.name == "current_setting" for each in plan.operations_in(outputs))):
            return False
    elif not is_sorted or effects.has_own_effect(outputs):
        return True
    return has_limit and (effects.runs_code(outputs) or effects.may_fail_for_some_rows(outputs))


def _share_volatile_keys(
    source: plan.Node, outputs: Sequence[Expression], order: Sequence[Expression]
) -> tuple[plan.Node, Sequence[Expression], Sequence[Expression]]:
    """Evaluate each volatile sort key that is also an output once, in a projection that precedes both."""
    shared = {each: output_field(each, "order") for each in order if nodes.is_volatile(each) and each in outputs}
    if not shared:
        return source, outputs, order
    source = plan.Project(source, (*source.fields, *shared), (*source.fields, *shared.values()))
    return source, [shared.get(each, each) for each in outputs], [shared.get(each, each) for each in order]


def _project(
    source: plan.Node,
    outputs: Sequence[Expression],
    names: Sequence[str],
    order: Sequence[Expression],
    items: Sequence[ast.OrderByItem],
    distinct: bool,
    rules: DialectRules,
) -> tuple[plan.Node, tuple[Field, ...], tuple[plan.SortKey, ...], dict[int, Expression]]:
    """Compute the outputs and the other sort keys. Returns the plan, the outputs' fields, the keys and `unknowns`."""
    positions = [outputs.index(each) if each in outputs else -1 for each in order]
    extra = {number: each for number, each in enumerate(order) if positions[number] < 0}
    outputs, fields, unknowns = _typed_outputs(outputs, names)
    if distinct and extra:  # The extra sort keys are computed from the deduplicated rows.
        source = distinct_rows(plan.Project(source, tuple(outputs), tuple(fields)), rules)
        fields = list(source.fields)
        mapping = dict(zip(outputs, fields, strict=True))
        extra = {i: _rebind_to_outputs(each, mapping, items[i].expression.location) for i, each in extra.items()}
        outputs, fields, distinct = fields, [output_field(each, each.name) for each in fields], False
    hidden = {number: output_field(each, "order") for number, each in extra.items()}
    node: plan.Node = plan.Project(source, (*outputs, *extra.values()), (*fields, *hidden.values()))
    if distinct:
        node = distinct_rows(node, rules)
        fields = list(node.fields)
    keys = tuple(
        plan.SortKey(hidden.get(number) or fields[positions[number]], each.descending, each.nulls_first)
        for number, each in enumerate(items)
    )
    return node, tuple(fields), keys, unknowns


def _typed_outputs(
    outputs: Sequence[Expression], names: Sequence[str]
) -> tuple[list[Expression], list[Field], dict[int, Expression]]:
    """Return the outputs with text in place of UNKNOWN, their fields, and the `unknowns` of the query's plan."""
    unknowns: dict[int, Expression] = {
        i: each for i, each in enumerate(outputs) if each.type is Type.UNKNOWN and not isinstance(each, Field)
    }
    typed = [unknown_as_text(each) for each in outputs]
    return typed, [output_field(each, name) for each, name in zip(typed, names, strict=True)], unknowns


def _project_last(
    source: plan.Node,
    outputs: Sequence[Expression],
    names: Sequence[str],
    order: Sequence[Expression],
    query: ast.Query,
    clause: ClauseBinder,
    distinct_keys: int,
    locks: tuple[plan.LockTarget, ...],
) -> QueryPlan:
    """Sort, lock and limit the rows before the outputs are computed, so that `nextval` numbers the result's rows."""
    node = source
    if order:
        used = nodes.referenced_fields(*outputs, *(field for each in locks for field in each.key))
        carried, keys = [each for each in node.fields if each in used], [output_field(each, "order") for each in order]
        pairs = zip(keys, query.order_by, strict=True)
        sort_keys = tuple(plan.SortKey(key, each.descending, each.nulls_first) for key, each in pairs)
        node = plan.Sort(plan.Project(node, (*carried, *order), (*carried, *keys)), sort_keys)
        if distinct_keys:
            node = plan.DistinctOn(node, tuple(keys[:distinct_keys]))
    limit, offset = _bind_row_count(query.limit, "LIMIT", clause), _bind_row_count(query.offset, "OFFSET", clause)
    if locks:
        bounds = (None, None) if effects.has_effect((limit, offset)) else (limit, offset)
        node = plan.Lock(node, locks, *bounds, is_ordered=bool(order), may_stop_early=limit is not None)
    if offset is None or effects.has_effect((limit, offset)):
        node = node if limit is None and offset is None else plan.Limit(node, limit, offset)
        offset = None
    elif limit is not None:  # As in PostgreSQL, the outputs are also computed for the rows that OFFSET skips.
        node = plan.Limit(node, rows_needed(limit, offset), None)
    outputs, fields, unknowns = _typed_outputs(outputs, names)
    node = plan.Project(node, tuple(outputs), tuple(fields))
    return QueryPlan(node if offset is None else plan.Limit(node, limit, offset), tuple(names), unknowns)


def rows_needed(limit: Expression, offset: Expression | None) -> Expression:
    """Return the number of rows that LIMIT and OFFSET read."""
    if offset is None:
        return limit
    return Operation("+", (limit, offset), Type.INTEGER, limit.nullable or offset.nullable, _add_offset, strict=False)


def _add_offset(limit: int | None, offset: int | None) -> int | None:
    return limit if limit is None or limit < 0 else limit + max(0, offset or 0)


def with_result_types(query: QueryPlan, convert: Callable[[Expression], Expression]) -> QueryPlan:
    """Return the outermost query of a statement with its columns converted for their receiver."""
    root = query.root
    if all(convert(each) is each for each in root.fields):
        return query
    source, cells = (root.source, root.expressions) if isinstance(root, plan.Project) else (root, root.fields)
    cells = tuple(map(convert, cells))
    fields = tuple(output_field(cell, field.name) for cell, field in zip(cells, root.fields, strict=True))
    return QueryPlan(plan.Project(source, cells, fields), query.columns)


def _rebind_to_outputs(expression: Expression, mapping: dict[Expression, Field], location: int) -> Expression:
    """Rewrite an ORDER BY expression of SELECT DISTINCT over the output columns. Raises 42601 if it needs others."""
    unrounded = {each: field for each, field in mapping.items() if not can_join(each)}
    # A formula takes a rounded output only if it cannot be computed without it.
    for outputs in (unrounded, mapping) if has_formula(expression) else (mapping,):
        rebound = replace_with_fields(expression, outputs)
        if all(each in mapping.values() for each in nodes.referenced_fields(rebound)):
            return rebound
    raise SqlError(
        "42601",
        "ORDER BY of a SELECT DISTINCT can only use columns of the select list",
        location,
        "add the expression to the select list",
    ).for_postgres(state="42P10")


def _bind_row_count(node: ast.Expression | None, clause_name: str, clause: ClauseBinder) -> Expression | None:
    if node is None:
        return None
    row_count = assignment_cast(clause.bind(node), Type.INTEGER, clause_name, node.location)
    clause.reject_correlated(clause_name, node.location)
    if nodes.referenced_fields(row_count):
        raise SqlError("42601", f"{clause_name} cannot refer to columns", node.location)
    return row_count
