"""Validation of an untrusted program, which turns its nodes into typed expressions and estimates their cost.

The checker trusts no type and no nullability of an operation. It derives both from the operands.
"""

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.expression.formulas import NAME_PREFIX, Formula
from argosy.sql.expression.nodes import Expression, Field, Operation, Parameter, referenced_fields
from argosy.sql.pushdown.operations import LIKE_FUNCTIONS, MEMBER, build_operation
from argosy.sql.pushdown.program import (
    ARGUMENT,
    COLUMN,
    COUNT_ROWS,
    DECIMAL_PROGRAM_VERSION,
    DEPTH_MAX,
    FORMULA_PROGRAM_VERSION,
    LIST_VALUES_MAX,
    NODES_MAX,
    NULLABLE_COLUMN,
    PROGRAM_VERSION,
    SINGLE,
    Node,
    Program,
)
from argosy.sql.pushdown.values import DECIMAL_TYPES, STRING_TYPES, read_decimal
from argosy.sql.storage.row_encoding import LAYOUT_VERSIONS_MAX, NULL_PLACEHOLDERS
from argosy.txn.protocol.programs import Declined

# The cost of a node per row, in units of about 0.1 microseconds, and per byte of text, in passes over it.
SIMPLE_COST, CALL_COST, COSTLY_CALL_COST = 1, 3, 16
LIKE_PASSES = 16
_CHEAP_TYPES = frozenset((Type.INTEGER, Type.BOOLEAN, *STRING_TYPES))
_STORED_TYPES = frozenset(NULL_PLACEHOLDERS)
_ORDERED_TYPES = frozenset(PLAIN_TYPES) - {Type.ANY, Type.UNKNOWN}
# The input types of each aggregate.
AGGREGATE_INPUTS = {
    **dict.fromkeys(("count", "min", "max"), _ORDERED_TYPES),
    "sum": frozenset((*NUMBER_TYPES, Type.INTERVAL)),
    **dict.fromkeys(("bit_and", "bit_or", "bit_xor"), frozenset((Type.INTEGER,))),
}


class CheckedProgram(Record):
    """The expressions of a valid program. Their parameters are its arguments.

    `outputs` are the columns of a projection, or the keys of an aggregation. `aggregates` holds names and inputs.
    `patterns` lists the slots that hold LIKE patterns. `result_types` describes the rows of the result.
    `limit_slot` holds the number of rows of a program with `sort_keys`.
    """

    condition: Expression | None
    outputs: tuple[Expression, ...]
    aggregates: tuple[tuple[str, Expression | None], ...] | None
    patterns: tuple[int, ...]
    result_types: tuple[Type, ...]
    row_cost: int
    text_passes: int
    sort_keys: tuple[Expression, ...]
    limit_slot: int


def check_program(program: Program) -> CheckedProgram:
    """Validate a program. Raises Declined."""
    _require(program.version == version_of(program), "the program has an unknown version")
    size = len(program.nodes) + len(program.aggregates or ())
    _require(size * max(2, 1 + len(program.older)) <= 2 * NODES_MAX, "the program is too large")
    _check_layout(program)
    _require(len(program.slots) <= len(program.nodes), "the program has unused arguments")
    for slot in program.slots:
        is_valid = slot.length == SINGLE or (0 < slot.length <= LIST_VALUES_MAX and not slot.nullable)
        _require(is_valid and slot.type in _ORDERED_TYPES, "an argument has an invalid type or length")
    builder = _ExpressionBuilder(program)
    outputs = builder.build()
    condition = None
    if program.has_condition:
        _require(bool(outputs) and outputs[0].type in (Type.BOOLEAN, Type.NULL), "the condition is not BOOLEAN")
        condition = outputs.pop(0)
    sort_keys, limit_slot = _take_order(program, outputs) if program.order else ((), 0)
    aggregates = None if program.aggregates is None else _take_aggregates(program.aggregates, outputs)
    types = (*(each.type for each in outputs), *(_partial_type(*each) for each in aggregates or ()))
    row_cost = builder.row_cost + len(aggregates or ()) * (COSTLY_CALL_COST // 4 if outputs else SIMPLE_COST)
    row_cost += len(sort_keys) * CALL_COST
    patterns = tuple(builder.patterns)
    return CheckedProgram(
        condition, tuple(outputs), aggregates, patterns, types, row_cost, builder.text_passes, sort_keys, limit_slot
    )


def version_of(program: Program) -> int:
    """Return the version that a program needs. One that only reads and compares decimals suits every release."""
    names = {each.name for each in program.nodes if each.type in DECIMAL_TYPES}
    if any(each.startswith(NAME_PREFIX) for each in names):
        return FORMULA_PROGRAM_VERSION
    if "sum" not in (program.aggregates or ()):
        names -= {COLUMN, NULLABLE_COLUMN, ARGUMENT}
    return DECIMAL_PROGRAM_VERSION if names else PROGRAM_VERSION


def _require(condition: bool, reason: str) -> None:
    if not condition:
        raise Declined(reason)


def _check_layout(program: Program) -> None:
    width = len(program.column_types)
    _require(len(program.older) < LAYOUT_VERSIONS_MAX, "the program has too many row layouts")
    for types in (program.column_types, *(each.types for each in program.older)):
        # A table can have a hidden row id besides its other columns.
        _require(len(types) <= COLUMNS_MAX + 1 and _STORED_TYPES.issuperset(types), "a row layout is invalid")
    for older in program.older:
        is_valid = len(older.sources) == len(older.missing) == width and all(
            -1 <= each < len(older.types) for each in older.sources
        )
        _require(is_valid, "an older row layout is invalid")


def _take_order(program: Program, outputs: list[Expression]) -> tuple[tuple[Expression, ...], int]:
    """Remove the sort keys and the limit from the end of `outputs`. Returns the keys and the slot of the limit."""
    width = len(outputs) - len(program.order) - 1
    _require(program.aggregates is None and width >= 0, "an order lacks its keys")
    *keys, limit = outputs[width:]
    del outputs[width:]
    if not isinstance(limit, Parameter) or limit.type is not Type.INTEGER:
        raise Declined("the limit of an order is not an argument")
    are_ordered = all(each.type in _ORDERED_TYPES and referenced_fields(each) for each in keys)
    _require(are_ordered, "a sort key is constant or has no order")
    columns = {each for each in outputs if isinstance(each, Field) or getattr(each, "function", None) is read_decimal}
    _require(len(columns) == width, "the outputs of an order are not different columns")
    return tuple(keys), limit.position


def _take_aggregates(names: tuple[str, ...], outputs: list[Expression]) -> tuple[tuple[str, Expression | None], ...]:
    """Remove the inputs of the aggregates from the end of `outputs`, and return them with their names."""
    aggregates: list[tuple[str, Expression | None]] = []
    for name in reversed(names):
        if name == COUNT_ROWS:
            aggregates.append(("count", None))
        else:
            _require(bool(outputs) and outputs[-1].type in AGGREGATE_INPUTS.get(name, ()), "an aggregate is invalid")
            aggregates.append((name, outputs.pop()))
    return tuple(reversed(aggregates))


def _partial_type(name: str, argument: Expression | None) -> Type:
    return Type.INTEGER if argument is None or name == "count" else argument.type


class _ExpressionBuilder:
    """A stack machine that builds the expressions of a program. Each entry is an expression and its depth."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._stack: list[tuple[Expression, int]] = []
        self._fields: dict[int, Field] = {}
        self.patterns: list[int] = []
        self.row_cost = self.text_passes = 0

    def build(self) -> list[Expression]:
        """Return the expressions in order. Raises Declined."""
        for node in self._program.nodes:
            if node.name in (COLUMN, NULLABLE_COLUMN):
                self._stack.append((self._column(node), 1))
            elif node.name == ARGUMENT:
                self._stack.append((self._argument(node), 1))
            else:
                self._apply(node)
            self.row_cost += SIMPLE_COST
            self.text_passes += node.type in STRING_TYPES
        expressions = [each for each, _ in self._stack]
        _require(not any(map(self._is_list, expressions)), "a list is used as a value")
        return expressions

    def _column(self, node: Node) -> Expression:
        types, position = self._program.column_types, node.operand
        _require(0 <= position < len(types) and types[position] is node.type, "a column is not in the row layout")
        _require(not node.type.element, "a column is an array")
        # Any client can store any bytes as a row, so a decimal is read as text and then checked.
        kind = Type.TEXT if node.type in DECIMAL_TYPES else node.type
        field = self._fields.setdefault(position, Field("", kind, node.name == NULLABLE_COLUMN, position=position))
        if kind is node.type:
            self.row_cost += 0 if kind in (*_CHEAP_TYPES, Type.REAL) else CALL_COST
            return field
        self.row_cost += CALL_COST
        return Operation("decimal", (field,), node.type, field.nullable, read_decimal)

    def _argument(self, node: Node) -> Expression:
        slots = self._program.slots
        _require(0 <= node.operand < len(slots) and slots[node.operand].type is node.type, "an argument is unknown")
        return Parameter(node.operand, node.type, slots[node.operand].nullable)

    def _is_list(self, expression: Expression) -> bool:
        return isinstance(expression, Parameter) and self._program.slots[expression.position].length != SINGLE

    def _apply(self, node: Node) -> None:
        _require(0 < node.operand <= len(self._stack), "an operation lacks operands")
        entries, self._stack = self._stack[-node.operand :], self._stack[: -node.operand]
        operands, depth = tuple(each for each, _ in entries), 1 + max(each for _, each in entries)
        _require(depth <= DEPTH_MAX, "an expression is nested too deeply")
        lists = [index for index, each in enumerate(operands) if self._is_list(each)]
        _require(lists == ([0] if node.name == MEMBER else []), "a list is missing, or is used as a value")
        operation = build_operation(node.name, operands, node.type)
        if operation is None:
            raise Declined(f"the operation {node.name[:40]!r} is not allowed with these types")
        if node.name in LIKE_FUNCTIONS:
            slots = [each.position for each in operands[1:] if isinstance(each, Parameter)]
            _require(len(slots) == len(operands) - 1, "a LIKE pattern is not an argument")
            self.patterns += slots
            self.text_passes += LIKE_PASSES
        if isinstance(operation, Formula):  # An operator on ratios takes several calls.
            self.row_cost += 2 * COSTLY_CALL_COST * len(operands)
        elif operation.function is not None:
            is_cheap = _CHEAP_TYPES.issuperset(each.type for each in (operation, *operands))
            self.row_cost += CALL_COST if is_cheap else COSTLY_CALL_COST
        self._stack.append((operation, depth))
