"""Compilation of a program, and its execution over slices of stored rows (txn/protocol/programs.py).

Every failure declines the request, whether the program, a stored row or a calculation causes it. The client then
evaluates the same rows itself, so a statement's errors are those that it has without pushdown.
"""

import math
from collections.abc import Callable, Sequence
from functools import lru_cache, wraps
from itertools import repeat
from typing import ParamSpec, TypeVar, cast

from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_non_null_values, compile_projection
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.aggregate import AGGREGATES, Sum
from argosy.sql.pushdown.checker import check_program
from argosy.sql.pushdown.program import GROUPS_MAX, PATTERN_CHARS_MAX, SINGLE, Program, decode_program
from argosy.sql.pushdown.values import STRING_TYPES, decode_arguments, encode_rows
from argosy.sql.storage.row_decoder import KeyValues, compile_decoder
from argosy.sql.storage.row_encoding import RowLayout
from argosy.txn.protocol.programs import Declined, ProgramRun

SLICE_COST_MAX = 131_072  # rows times their cost (sql_lite_frontend/pushdown/checker.py)
SLICE_TEXT_BYTES_MAX = 4 << 20  # bytes times the passes over them
HELD_BYTES_MAX = 256 << 10  # An aggregation whose keys and totals have more text than this is answered at once.
COMPILE_WORK = 16  # the cost of compiling a node, in scanned keys
PROGRAM_CACHE_SIZE = 128

P = ParamSpec("P")
T = TypeVar("T")


def _declining(function: Callable[P, T]) -> Callable[P, T]:
    """Wrap a function of untrusted input so that it raises only Declined, which cannot stop the node."""

    @wraps(function)
    def guarded(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return function(*args, **kwargs)
        except Declined:
            raise
        except Exception as error:
            raise Declined(f"{type(error).__name__}: {str(error)[:200]}") from None

    return guarded


class CompiledProgram:
    """The generated functions of a valid program."""

    def __init__(self, program: Program) -> None:
        checked = check_program(program)
        self.program, self.checked = program, checked
        aggregates = checked.aggregates or ()
        fields = tuple(nodes.referenced_fields(*checked.outputs, *(each for _, each in aggregates)))
        self.reads_rows = bool(fields) or checked.condition is not None
        self.decode = compile_decoder(RowLayout(program.column_types, program.older), fields, checked.condition)
        self.project = None if checked.outputs == fields else compile_projection(checked.outputs, fields)
        self.inputs = [None if each is None else compile_non_null_values(each, fields) for _, each in aggregates]
        self.factories: list[Callable[[], Count]] = [
            _RealSum if name == "sum" and each is not None and each.type is Type.REAL else AGGREGATES[name].make
            for name, each in aggregates
        ]
        self.default_bytes = max((sum(map(len, each.missing)) for each in program.older), default=0)


@lru_cache(PROGRAM_CACHE_SIZE)
def _compile(body: bytes) -> CompiledProgram:
    return CompiledProgram(decode_program(body))


@_declining
def load_program(body: bytes, arguments: bytes) -> ProgramRun:
    """Validate a program and its arguments, and begin a run. Raises Declined."""
    compiled = _compile(body)
    values = decode_arguments(compiled.program.slots, arguments)
    if any(len(values[slot] or "") > PATTERN_CHARS_MAX for slot in compiled.checked.patterns):
        raise Declined("a LIKE pattern is too long")
    run = (_Projection if compiled.checked.aggregates is None else _Aggregation)(compiled, values)
    # The charge does not depend on the cache, so that a simulation replays exactly.
    run.setup_work = COMPILE_WORK * len(compiled.program.nodes) * (1 + len(compiled.program.older))
    run.setup_work += (len(body) + len(arguments)) // 4
    return run


class _Run:
    """The limits of a run's slices, and its filter."""

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        self._compiled, self._arguments = compiled, arguments
        checked, slots = compiled.checked, compiled.program.slots
        self.bytes_max = SLICE_TEXT_BYTES_MAX // max(1, checked.text_passes)
        # Text arguments and the defaults of added columns can be processed for each row, like its own text.
        shared_bytes = compiled.default_bytes + sum(
            len(value or "")
            for slot, value in zip(slots, arguments, strict=True)
            if slot.type in STRING_TYPES and slot.length == SINGLE
        )
        self.rows_max = min(SLICE_COST_MAX // max(1, checked.row_cost), self.bytes_max // max(1, shared_bytes))
        if not self.rows_max:
            raise Declined("the arguments are too large for this program")
        self.setup_work = 0
        self.is_full = False
        self.reads_values = compiled.reads_rows

    def _filter(self, values: list[bytes]) -> Rows:
        """Return the needed columns of the rows that satisfy the condition."""
        compiled = self._compiled
        if not compiled.reads_rows:
            return [()] * len(values)
        if compiled.checked.text_passes and sum(map(len, values)) > 2 * self.bytes_max:
            raise Declined("a row is too large for this program")
        return compiled.decode(cast(KeyValues, zip(repeat(b""), values)), self._arguments)

    def _project(self, rows: Rows) -> Rows:
        project = self._compiled.project
        return rows if project is None else project(rows, self._arguments)


class _Projection(_Run):
    """A run that returns rows. It ends with the first slice that has any, because the client may need no more."""

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        super().__init__(compiled, arguments)
        self._rows: Rows = []

    @_declining
    def add(self, values: list[bytes]) -> None:
        """Filter and project a slice."""
        self._rows += self._project(self._filter(values))
        self.is_full = bool(self._rows)

    @_declining
    def result(self) -> bytes:
        """Return the encoded rows."""
        return encode_rows(self._compiled.checked.result_types, self._rows)


class _Aggregation(_Run):
    """A run that returns rows of group keys and partial totals, in the order of first appearance.

    A group can have several rows. The client aggregates the rows again, and skips NULL totals as usual.
    """

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        super().__init__(compiled, arguments)
        self._groups: dict[Row, list[Count]] = {}

    @_declining
    def add(self, values: list[bytes]) -> None:
        """Add a slice to the groups."""
        compiled, groups = self._compiled, self._groups
        known = len(groups)
        for key, rows in self._partition(self._filter(values)).items():
            states = groups.get(key)
            if states is None:
                states = groups[key] = [make() for make in compiled.factories]
            for state, inputs in zip(states, compiled.inputs, strict=True):
                state.update(rows if inputs is None else inputs(rows, self._arguments))
        if len(groups) > GROUPS_MAX:
            raise Declined("there are too many groups")
        # Stop while a slice with twice as many new groups as this one would still fit. The first slice says nothing
        # about that, because all of its groups are new.
        new_groups = len(groups) - known if known else 0
        self.is_full = len(groups) + 2 * new_groups > GROUPS_MAX or self._held_bytes() > HELD_BYTES_MAX

    def _partition(self, rows: Rows) -> dict[Row, Rows]:
        if not self._compiled.checked.outputs:
            return {(): rows}
        parts: dict[Row, Rows] = {}
        for key, row in zip(self._project(rows), rows, strict=True):
            part = parts.get(key)
            if part is not None:
                part.append(row)
            elif len(parts) < GROUPS_MAX:
                parts[key] = [row]
            else:
                raise Declined("there are too many groups")
        return parts

    def _held_bytes(self) -> int:
        if not self._compiled.checked.text_passes:
            return 0
        values = (each for key, states in self._groups.items() for each in (*key, *(state.total for state in states)))
        return sum(len(each) for each in values if type(each) in (str, bytes))

    @_declining
    def result(self) -> bytes:
        """Return the encoded partial rows."""
        rows: Rows = []
        for key, states in self._groups.items():
            rows.append((*key, *[each.total for each in states]))
            residuals = [each.residual or None if type(each) is _RealSum else None for each in states]
            if any(residuals):
                rows.append((*key, *residuals))
        if any(type(each) is int and not -INTEGER_MAX - 1 <= each <= INTEGER_MAX for row in rows for each in row):
            raise Declined("a partial sum exceeds 64 bits")
        return encode_rows(self._compiled.checked.result_types, rows)


class _RealSum(Sum):
    """A partial sum of REAL values with its rounding error, so that dividing the rows costs no precision."""

    residual = 0.0

    def update(self, values: Sequence[float]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            terms = [self.total or 0.0, self.residual, *values]
            self.total = math.fsum(terms)
            self.residual = math.fsum((*terms, -self.total))
