"""Compilation of a program, and its execution over slices (txn/protocol/programs.py).

A slice has stored rows or cached columns. Either becomes a batch of columns, over which the expressions run.

Every failure declines the request, whether the program, a stored row or a calculation causes it. The client then
evaluates the same rows itself, so a statement's errors are those that it has without pushdown.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from itertools import compress
from operator import itemgetter

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.state.blocks import ColumnDecoder
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX
from argosy.sql.expression import nodes
from argosy.sql.functions.accumulators import Count
from argosy.sql.functions.aggregate import AGGREGATES, Sum
from argosy.sql.pushdown.checker import check_program
from argosy.sql.pushdown.columns import Batch, BoundSource, ColumnExpression, Source, Values, as_pairs
from argosy.sql.pushdown.program import (
    GROUPS_MAX,
    PATTERN_CHARS_MAX,
    SINGLE,
    TOP_ROWS_MAX,
    Direction,
    Program,
    decode_program,
)
from argosy.sql.pushdown.values import STRING_TYPES, decode_arguments, encode_rows
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.row_encoding import RowLayout
from argosy.txn.protocol.programs import PROGRAM_LOADERS, Declined, DecodedSlice, ProgramRun, declining

SLICE_COST_MAX = 131_072  # rows times their cost (sql_lite_frontend/pushdown/checker.py)
SLICE_TEXT_BYTES_MAX = 4 << 20  # bytes times the passes over them
HELD_BYTES_MAX = 256 << 10  # A run whose groups or rows have more text than this is answered at once.
COMPILE_WORK = 16  # the cost of compiling a node, in scanned keys
PROGRAM_CACHE_SIZE = 128

Slice = list[bytes] | DecodedSlice

SAMPLE_STEP = 16


class CompiledProgram:
    """The generated functions of a valid program.

    `decode` returns the `fields` of stored rows. It also applies the condition, unless the program has an order. Such a
    program needs only its first `scanned` sources of every row, and `decode_outputs` reads the rows that remain.
    """

    def __init__(self, program: Program) -> None:
        checked = check_program(program)
        self.program, self.checked = program, checked
        aggregates = checked.aggregates or ()
        layout = RowLayout(program.column_types, program.older)
        inputs = list(dict.fromkeys(each for _, each in aggregates if each is not None))
        sources: dict[nodes.Expression, nodes.Field] = {}
        condition = checked.condition
        self.condition = None if condition is None else ColumnExpression(condition, sources, is_condition=True)
        self.sort_keys = [ColumnExpression(each, sources) for each in checked.sort_keys]
        self.scanned = len(sources) if program.order else None
        self.outputs = [ColumnExpression(each, sources) for each in checked.outputs]
        self.inputs = [ColumnExpression(each, sources) for each in inputs]
        self.input_numbers = [None if each is None else inputs.index(each) for _, each in aggregates]
        self.sources = [Source(program, layout, each) for each in sources]
        self.is_cacheable = all(each.has_known_size for each in self.sources[: self.scanned])
        self.fields = self.output_fields = tuple(nodes.referenced_fields(*checked.outputs, *inputs))
        if program.order:
            self.fields = tuple(nodes.referenced_fields(checked.condition, *checked.sort_keys))
            self.decode_outputs = compile_decoder(layout, self.output_fields, None)
        self.decode = compile_decoder(layout, self.fields, None if program.order else checked.condition)
        self.factories: list[Callable[[], Count]] = [
            _RealSum if name == "sum" and each is not None and each.type is Type.REAL else AGGREGATES[name].make
            for name, each in aggregates
        ]
        self.default_bytes = max((sum(map(len, each.missing)) for each in program.older), default=0)


@lru_cache(PROGRAM_CACHE_SIZE)
def _compile(body: bytes) -> CompiledProgram:
    return CompiledProgram(decode_program(body))


@declining
def load_program(body: bytes, arguments: bytes) -> ProgramRun:
    """Validate a program and its arguments, and begin a run. Raises Declined."""
    compiled = _compile(body)
    values = decode_arguments(compiled.program.slots, arguments)
    if any(len(values[slot] or "") > PATTERN_CHARS_MAX for slot in compiled.checked.patterns):
        raise Declined("a LIKE pattern is too long")
    kind = _Top if compiled.sort_keys else _Projection if compiled.checked.aggregates is None else _Aggregation
    run = kind(compiled, values)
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
        self.fetches_max = 0
        self._sources = [
            BoundSource(each.identity, tuple(map(arguments.__getitem__, each.slots)), each) for each in compiled.sources
        ]
        self.columns: tuple[ColumnDecoder, ...] | None = None
        if compiled.is_cacheable:
            self.columns = tuple(self._sources[: compiled.scanned])

    def _filter(self, values: Slice) -> tuple[Batch, Values | None]:
        """Return the rows that satisfy the condition, and a flag for each row if it was evaluated over columns."""
        compiled = self._compiled
        if compiled.checked.text_passes:
            length = values.text_length if isinstance(values, DecodedSlice) else sum(map(len, values))
            if self._sources and length > 2 * self.bytes_max:
                raise Declined("a row is too large for this program")
        if isinstance(values, DecodedSlice):
            batch = Batch(values.row_count, values.columns.__getitem__)
        elif not self._sources:
            batch = self._as_batch([()] * len(values), ())
        else:
            batch = self._as_batch(compiled.decode(as_pairs(values), self._arguments), compiled.fields)
            if not compiled.sort_keys:
                return batch, None
        if compiled.condition is None:
            return batch, None
        flags = compiled.condition.evaluate(batch, self._arguments)
        count = sum(flags)
        return Batch(count, lambda number: list(compress(batch[number], flags)) if count else ()), flags

    def _as_batch(self, rows: Rows, fields: Sequence[nodes.Field]) -> Batch:
        sources = self._sources

        def load(number: int) -> Values:
            return sources[number].convert(list(map(itemgetter(fields.index(sources[number].source.stored)), rows)))

        return Batch(len(rows), load, rows)

    def _project(self, batch: Batch) -> Rows:
        if batch.rows is not None and self._compiled.checked.outputs == self._compiled.output_fields:
            return batch.rows
        columns = [each.evaluate(batch, self._arguments) for each in self._compiled.outputs]
        return list(zip(*columns, strict=True)) if columns else [()] * batch.row_count


class _Projection(_Run):
    """A run that returns rows. It ends with the first slice that has any, because the client may need no more."""

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        super().__init__(compiled, arguments)
        self._rows: Rows = []

    @declining
    def add(self, values: Slice) -> None:
        """Filter and project a slice."""
        self._rows += self._project(self._filter(values)[0])
        self.is_full = bool(self._rows)

    @declining
    def result(self) -> bytes:
        """Return the encoded rows."""
        return encode_rows(self._compiled.checked.result_types, self._rows, self._compiled.program.version)


class _Top(_Run):
    """A run that returns the first rows of an order. It holds their sort keys by column, and their stored values."""

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        super().__init__(compiled, arguments)
        self._count = self.fetches_max = arguments[compiled.checked.limit_slot] or 0
        if not 0 < self._count <= TOP_ROWS_MAX:
            raise Declined("the limit of an order is out of range")
        self._keys: list[list[Value]] = [[] for _ in compiled.sort_keys]
        self._stored: list[bytes] = []

    @declining
    def add(self, values: Slice) -> None:
        """Keep the first rows among those so far and those of a slice."""
        order, held = self._compiled.program.order, self._stored
        batch, flags = self._filter(values)
        columns = [each.evaluate(batch, self._arguments) for each in self._compiled.sort_keys]
        chosen = _contenders(columns[0], self._keys[0], order[0], self._count)
        if not chosen:
            return
        keys = [[*old, *map(new.__getitem__, chosen)] for old, new in zip(self._keys, columns, strict=True)]
        best = _first_positions(keys, order, self._count)
        origins = range(batch.row_count) if flags is None else list(compress(range(len(flags)), flags))
        fetch = values.fetch if isinstance(values, DecodedSlice) else values.__getitem__
        self._keys = [list(map(each.__getitem__, best)) for each in keys]
        self._stored = [held[each] if each < len(held) else fetch(origins[chosen[each - len(held)]]) for each in best]
        self.is_full = sum(map(len, self._stored)) > min(HELD_BYTES_MAX, self.bytes_max)

    @declining
    def result(self) -> bytes:
        """Return the encoded rows."""
        compiled = self._compiled
        batch = self._as_batch(compiled.decode_outputs(as_pairs(self._stored), ()), compiled.output_fields)
        return encode_rows(compiled.checked.result_types, self._project(batch), compiled.program.version)


class _Aggregation(_Run):
    """A run that returns rows of group keys and partial totals, in the order of first appearance.

    A group can have several rows. The client aggregates the rows again, and skips NULL totals as usual.
    """

    def __init__(self, compiled: CompiledProgram, arguments: list[Value]) -> None:
        super().__init__(compiled, arguments)
        self._groups: dict[Row, list[Count]] = {}

    @declining
    def add(self, values: Slice) -> None:
        """Add a slice to the groups."""
        compiled, groups = self._compiled, self._groups
        known = len(groups)
        batch, _ = self._filter(values)
        inputs = [each.evaluate(batch, self._arguments) for each in compiled.inputs]
        nullable = [number for number, each in enumerate(compiled.inputs) if each.nullable]
        # A single input is divided among the groups itself. Several are picked by the positions of each group.
        for key, part in self._partition(batch, inputs[0] if len(inputs) == 1 else range(batch.row_count)):
            states = groups.get(key)
            if states is None:
                states = groups[key] = [make() for make in compiled.factories]
            columns: list[Value] = [part] if len(inputs) == 1 else _pick(inputs, part)
            for position in nullable:
                columns[position] = [each for each in columns[position] if each is not None]
            for state, number in zip(states, compiled.input_numbers, strict=True):
                state.update(part if number is None else columns[number])
        if len(groups) > GROUPS_MAX:
            raise Declined("there are too many groups")
        # Stop while a slice with twice as many new groups as this one would still fit. The first slice says nothing
        # about that, because all of its groups are new.
        new_groups = len(groups) - known if known else 0
        self.is_full = len(groups) + 2 * new_groups > GROUPS_MAX or self._held_bytes() > HELD_BYTES_MAX

    def _partition(self, batch: Batch, items: Values) -> Iterable[tuple[Row, Value]]:
        """Return the key of each group of a batch with its part of `items`, which has one for each row."""
        keys = [each.evaluate(batch, self._arguments) for each in self._compiled.outputs]
        if not keys:
            return [((), items)]
        parts: defaultdict[Value, list[Value]] = defaultdict(list)
        for key, item in zip(keys[0] if len(keys) == 1 else zip(*keys, strict=True), items, strict=True):
            parts[key].append(item)
        if len(parts) > GROUPS_MAX:
            raise Declined("there are too many groups")
        return zip(zip(parts), parts.values(), strict=True) if len(keys) == 1 else parts.items()

    def _held_bytes(self) -> int:
        if not self._compiled.checked.text_passes:
            return 0
        values = (each for key, states in self._groups.items() for each in (*key, *(state.total for state in states)))
        return sum(len(each) for each in values if type(each) in (str, bytes))

    @declining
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
        return encode_rows(self._compiled.checked.result_types, rows, self._compiled.program.version)


def _pick(columns: list[Values], positions: Sequence[int]) -> list[Values]:
    """Return the values of each column at ascending positions."""
    return [each if len(each) == len(positions) else [each[at] for at in positions] for each in columns]


class _RealSum(Sum):
    """A partial sum of REAL values with its rounding error, so that dividing the rows costs no precision."""

    residual = 0.0

    def update(self, values: Sequence[float]) -> None:
        """Add a batch of non-NULL values."""
        if values:
            terms = [self.total or 0.0, self.residual, *values]
            self.total = math.fsum(terms)
            self.residual = math.fsum((*terms, -self.total))


def _contenders(column: Values, held: Values, direction: Direction, count: int) -> Sequence[int]:
    """Return the positions of a first sort key, without most of those that `count` other values strictly precede.

    Those values come from `held`, which belongs to other rows, or else from a sample of the column.
    """
    known = [each for each in (held if len(held) >= count else column[::SAMPLE_STEP]) if each is not None]
    if len(known) < count:
        return range(len(column))
    bound = sorted(known, reverse=direction.descending)[count - 1]
    keeps_nulls = direction.nulls_first
    if direction.descending:
        return [at for at, each in enumerate(column) if (keeps_nulls if each is None else not each < bound)]
    return [at for at, each in enumerate(column) if (keeps_nulls if each is None else not bound < each)]


def _first_positions(keys: Sequence[Values], order: Sequence[Direction], count: int) -> list[int]:
    """Return the ascending positions of the first `count` rows. Among equal rows, the earlier ones come first."""
    positions = list(range(len(keys[0])))
    for column, direction in zip(reversed(keys), reversed(order), strict=True):
        nulls = [each for each in positions if column[each] is None]
        others = [each for each in positions if column[each] is not None] if nulls else positions
        others.sort(key=column.__getitem__, reverse=direction.descending)
        positions = nulls + others if direction.nulls_first else others + nulls
    return sorted(positions[:count])


PROGRAM_LOADERS[SQL_SPACE] = load_program
