"""Planning of the complete rows of an INSERT, from the given values, the defaults and the generated values.

In a long VALUES list, a column is *uniform* if its cells all have one form, such as a literal or `$n::integer`. Binding
and compiling a cell costs far more than storing it. Such a column therefore holds only the bare literals or parameters,
and one expression converts them all.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.integers import INT4, SMALLINT
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.session_use import SEQUENCE, combined, have_conflict, use_of_draw
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.parser import ast
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.columns import (
    before_triggers,
    coerce_to_column,
    column_position,
    generated_column_error,
    output_fields,
)
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.query.outputs import ValueRows, expand_rows
from argosy.sql.planner.stored.defaults import bind_default, default_sequence
from argosy.sql.planner.subquery import ClauseBinder
from argosy.sql.storage.catalog import Table

UNIFORM_ROWS_MIN = 8
_READS_CLOCK = re.compile(r"\s*(?:now|today|tomorrow|yesterday)\s*", re.IGNORECASE)


class _DrawOrder(NamedTuple):
    """The place of the serial numbers among the other draws of a row.

    The executor fills them in last, unless they must be drawn `in_column_order`. `last_other` is the last of the other
    columns that draws in every row. `lastval` must not report the serial columns before it.
    """

    in_column_order: bool = False
    last_other: int = -1


class InsertRows:
    """The planner for the source of one INSERT.

    A value that needs a counter is planned as NULL, and the executor fills it in. `generated` lists those columns.
    """

    def __init__(self, statement: ast.Insert, table: Table, context: PlanContext) -> None:
        self._statement = statement
        self._table = table
        self._context = context
        self._rules = rules_of(statement.dialect)
        # INSERT OR IGNORE skips a row with a forbidden NULL, which is left to the executor.
        ignore = statement.alternative == "ignore"
        self._columns = [
            replace(each, not_null=False) if ignore else before_triggers(table, each, "INSERT")
            for each in table.columns
        ]
        self._defaults: dict[int, Expression] = {}
        self._generated: dict[int, plan.GeneratedValue] = {}
        self._given: Sequence[int] = ()
        self._written: ValueRows = ()
        self._single_row: Mapping[int, Expression] = {}

    @property
    def generated(self) -> tuple[plan.GeneratedValue, ...]:
        """The columns in which the planned rows can have a NULL that stands for a generated value."""
        return tuple(self._generated[position] for position in sorted(self._generated))

    def build(self, clause: ClauseBinder | None = None) -> plan.Values | plan.Project:
        """Return the plan that produces the rows. With a `clause`, their values can use its columns."""
        statement = self._statement
        if statement.query is not None:
            query, location = self._context.plan_query(self._context, statement.query, None), statement.table.location
            self._given = target_positions(statement, self._table, len(query.columns))
            self._check_width(len(query.columns), location)
            row = self._full_row(dict(zip(self._given, query.values, strict=True)), location)
            return plan.Project(query.root, row, output_fields(row))
        written = expand_rows(statement.rows, Scope() if clause is None else clause.binder.scope, self._context)
        self._written = written
        self._given = target_positions(statement, self._table, len(written[0]))
        if clause is None:
            clause = ClauseBinder(self._context, Scope())
            if self._rules.converts_values_by_column and (
                len(written) >= UNIFORM_ROWS_MIN or (len(written) > 1 and self._draw_order != _DrawOrder())
            ):
                return self._by_column(written, clause)
        rows = []
        for cells in paced(written):
            location = cells[0].location if cells else -1
            self._check_width(len(cells), location)
            pairs = zip(self._given, cells, strict=True)
            values = {position: clause.bind(cell) for position, cell in pairs if not isinstance(cell, ast.Default)}
            if len(written) == 1:
                self._single_row = values
            rows.append(self._full_row(values, location))
        return plan.Values(output_fields(rows[0]), tuple(rows))

    def _by_column(self, rows: ValueRows, clause: ClauseBinder) -> plan.Project:
        """Plan a VALUES list with one conversion for each uniform column. A row's values precede its defaults."""
        for width in dict.fromkeys(map(len, rows)):
            self._check_width(width, self._statement.table.location)
        columns, fields, values = [], [], {}
        for position, cells in zip(self._given, zip(*rows, strict=True), strict=True):
            bind = partial(self._bind_cell, clause, position)
            is_interval = self._columns[position].type is Type.INTERVAL  # Its fields decide how a literal is read.
            uniform = None if is_interval else uniform_column(cells, self._context.param_types, bind)
            if uniform is None:
                columns.append([bind(each) for each in paced(cells)])
                fields.append(Field("value", self._columns[position].type, any(each.nullable for each in columns[-1])))
            else:
                columns.append(list(uniform.cells))
                fields.append(uniform.field)
            values[position] = fields[-1] if uniform is None else bind(uniform.value)
        row = tuple(values.get(each) or self._default(each) for each in range(len(self._columns)))
        return plan.Project(plan.Values(tuple(fields), tuple(zip(*columns, strict=True))), row, output_fields(row))

    def _bind_cell(self, clause: ClauseBinder, position: int, cell: ast.Expression) -> Expression:
        if isinstance(cell, ast.Default):
            return self._default(position)
        return self._given_value(position, clause.bind(cell), cell.location)

    def _check_width(self, actual: int, location: int) -> None:
        if actual != len(self._given):
            message = f"number of values ({actual}) does not match the number of target columns ({len(self._given)})"
            raise SqlError(self._rules.width_error_state, message, location)

    def _full_row(self, values: Mapping[int, Expression], location: int) -> tuple[Expression, ...]:
        return tuple(
            self._given_value(position, values[position], location) if position in values else self._default(position)
            for position in range(len(self._columns))
        )

    def _given_value(self, position: int, value: Expression, location: int) -> Expression:
        column, statement = self._columns[position], self._statement
        if column.identity and statement.overriding == "user":
            return self._default(position)
        if column.generated or (column.identity == "always" and not statement.overriding):
            raise generated_column_error(column, location, "or add OVERRIDING SYSTEM VALUE before the values")
        if value.nullable and position == self._table.generated_key and self._rules.null_generates_key:
            self._default(position)
            return coerce_to_column(replace(column, not_null=False), value, location)
        if value.nullable and statement.alternative == "replace" and column.not_null:
            value = coerce_to_column(replace(column, not_null=False), value, location)
            return Operation("coalesce", (value, bind_default(column, self._context)), column.type, False)
        return self._rules.to_column(column, value, self._context.site("INSERT", location))

    def _default(self, position: int) -> Expression:
        if position not in self._defaults:
            column = self._columns[position]
            sequence, is_row_key = default_sequence(column), position == self._table.generated_key
            if is_row_key:
                self._generated[position] = plan.GeneratedValue(position, sequence, is_row_key)
            elif sequence and self._can_fill(position) and not self._draw_order.in_column_order:
                sets_lastval = position > self._draw_order.last_other
                self._generated[position] = plan.GeneratedValue(position, sequence, is_row_key, sets_lastval)
            is_filled = position in self._generated or column.generated
            self._defaults[position] = Constant(None, column.type) if is_filled else bind_default(column, self._context)
        return self._defaults[position]

    def _can_fill(self, position: int) -> bool:
        """Return whether the executor can put the next value of its sequence into a column as it is."""
        column = self._columns[position]
        # A NULL can stand for the next value only where no row can be given a NULL of its own.
        unambiguous = column.not_null or position not in self._given
        fits = column.type is Type.INTEGER and (not column.declared or default_sequence(column) == column.sequence)
        return unambiguous and fits

    @cached_property
    def _draw_order(self) -> _DrawOrder:
        """The order that the other defaults, and the values of a single row, require of the serial columns."""
        if self._rules.null_generates_key:
            return _DrawOrder()
        defaulted = set(range(len(self._columns))).difference(self._given)
        for cells in paced(self._written):
            defaulted.update(at for at, cell in zip(self._given, cells, strict=False) if isinstance(cell, ast.Default))
        values = dict(self._single_row)
        serial_uses = []
        for position in sorted(defaulted):
            column = self._columns[position]
            sequence = default_sequence(column)
            if sequence and self._can_fill(position):
                serial_uses.append(use_of_draw(sequence))
            elif sequence or column.default_text:
                values[position] = self._default(position)
        if not serial_uses:
            return _DrawOrder()
        hidden = combined(self._context.routine_uses)
        in_every_row = (at for at in values if len(self._written) == 1 or at not in self._given)
        draws = {at for at in in_every_row if effects.always_draws(values[at])}
        subqueries = self._context.init_plans if self._single_row else ()
        uncertain = effects.session_use((*subqueries, *(values[at] for at in values.keys() - draws)), hidden)
        others = combined((uncertain, effects.session_use(tuple(values[at] for at in draws), hidden)))
        may_draw = any(each.kind == SEQUENCE for each in uncertain.changed)
        return _DrawOrder(may_draw or have_conflict((others, *serial_uses)), max(draws, default=-1))


def target_positions(statement: ast.Insert, table: Table, width: int) -> Sequence[int]:
    """Return the columns that get values."""
    names, columns = statement.columns, table.visible_columns
    if names is None:
        return []
    if not names:
        return rules_of(statement.dialect).default_targets(columns, width)
    positions = [column_position(table, each) for each in names]
    if len(set(positions)) != len(positions):
        raise SqlError("42701", "INSERT lists a column more than once", names[0].location)
    return positions


class _UniformColumn(NamedTuple):
    """The bare `cells` of a column, the `field` that holds them, and the AST of the value in terms of that field."""

    cells: Sequence[Expression]
    field: Field
    value: ast.Expression


def uniform_column(
    cells: Sequence[ast.Expression], param_types: Sequence[TypeInfo], infer: Callable[[ast.Expression], object]
) -> _UniformColumn | None:
    """Return the uniform form of a column, if it has one. `infer` binds a cell, which gives its parameter a type."""
    given = [each for each in paced(cells) if not _is_null(each)]
    forms = {(each.type, each.declared) if type(each) is ast.Cast else None for each in given}
    if len(forms) != 1:
        return None
    leaves = list(map(_uncast, paced(cells)))
    if (info := _leaf_type(given[0], leaves, param_types, infer)) is None:
        return None
    bare = [_bare(each, info.type) for each in paced(leaves)]
    field = Field("value", info.type, True, literal=True, declared=info.declared)
    value = ast.ResolvedColumn(field, given[0].location)
    return _UniformColumn(bare, field, replace(given[0], argument=value) if type(given[0]) is ast.Cast else value)


def _is_null(cell: ast.Expression) -> bool:
    return type(cell) is ast.Constant and cell.value is None


def _uncast(cell: ast.Expression) -> ast.Expression:
    return cell.argument if type(cell) is ast.Cast else cell


def _bare(leaf: ast.Expression, kind: Type) -> Expression:
    if type(leaf) is ast.Constant:
        return Constant(leaf.value, kind)
    assert isinstance(leaf, ast.Parameter) and isinstance(leaf.name, int), "a uniform column has no other leaves"
    return Parameter(leaf.name, kind, True)


def _leaf_type(
    first: ast.Expression,
    leaves: Sequence[ast.Expression],
    param_types: Sequence[TypeInfo],
    infer: Callable[[ast.Expression], object],
) -> TypeInfo | None:
    """Return the common type of the leaves, if they are all literals or all parameters, apart from NULLs."""
    literals = [each for each in leaves if type(each) is ast.Constant]
    typed = [each for each in literals if each.value is not None]
    if len(literals) == len(leaves):
        return _literal_type(typed) if typed else None
    positions = [each.name for each in leaves if isinstance(each, ast.Parameter) and isinstance(each.name, int)]
    if typed or len(literals) + len(positions) < len(leaves) or not isinstance(_uncast(first), ast.Parameter):
        return None
    return _parameter_type(positions, param_types, lambda: infer(first))


def _literal_type(literals: Sequence[ast.Constant]) -> TypeInfo | None:
    kind, declared = literals[0].type, {each.declared for each in paced(literals)}
    if any(each.type is not kind for each in paced(literals)):
        return None
    if kind is Type.UNKNOWN and any(len(each.value) < 20 and _READS_CLOCK.fullmatch(each.value) for each in literals):
        return None
    return TypeInfo(kind, True, declared.pop() if len(declared) == 1 else None)


def _parameter_type(
    positions: list[int], types: Sequence[TypeInfo], infer_first: Callable[[], object]
) -> TypeInfo | None:
    """Return the common type of the parameters. Those that have none get the type that the first one is inferred as."""
    distinct = {types[each] for each in paced(positions)}
    if len(distinct) == 1 and types[positions[0]].type is Type.UNKNOWN:
        assert isinstance(types, list), "inferring a parameter's type needs a list to record it in"
        infer_first()
        for each in paced(positions):
            types[each] = types[positions[0]]
        distinct = {types[positions[0]]}
    kinds = {each.type for each in distinct}
    if len(distinct) > 1 and kinds == {Type.INTEGER} and {each.declared for each in distinct} <= {SMALLINT, INT4, None}:
        return TypeInfo(Type.INTEGER, True)  # Some drivers choose the width of an integer by its value.
    return distinct.pop() if len(distinct) == 1 and Type.UNKNOWN not in kinds else None
