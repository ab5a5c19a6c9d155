"""Aggregates over window frames.

A frame that starts at the first row only grows, so the ordinary accumulator computes it. If the start moves, COUNT, SUM
and AVG subtract the values that leave, and MIN and MAX keep the candidates for later frames. All of these take linear
time. Other aggregates, and frames with EXCLUDE, are recomputed whenever the frame loses a row.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping
from decimal import MAX_EMAX, MAX_PREC, Decimal
from math import isfinite
from operator import gt, lt

from argosy.node.base.decimals import new_context
from argosy.sql.base.floats import canonical_float
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import check_integer, check_real, normalize_numeric
from argosy.sql.executor.aggregation import accumulator_factory, compile_aggregate_input
from argosy.sql.executor.window.frames import Partition, frame_extents, frame_parts
from argosy.sql.expression.nodes import Field
from argosy.sql.functions.aggregate import WIDE_SUM
from argosy.sql.functions.arithmetic import decimal_quotient
from argosy.sql.planner import plan

# A function yields this between two results when it has worked for long, so that the operator can pause.
BUSY = sentinel("BUSY")
EXACT = new_context(MAX_PREC, exponent_max=MAX_EMAX)


class SlidingCount:
    """COUNT over a queue of values. It is also the base class of the other sliding aggregates."""

    def __init__(self) -> None:
        self._count = 0

    def add(self, value: Value) -> None:
        """Add a value at the end of the queue."""
        self._count += 1

    def remove(self, value: Value) -> None:
        """Remove the oldest value, which is `value`."""
        self._count -= 1

    def result(self) -> Value:
        """Return the aggregate of the values in the queue."""
        return self._count


class SlidingSum(SlidingCount):
    """SUM or AVG. The total is exact, so a value that has left the frame leaves no rounding error behind."""

    def __init__(self, sql_type: Type, average: bool) -> None:
        super().__init__()
        self._type, self._average = sql_type, average
        self._total: Value = 0
        self._special: Counter[float] = Counter()  # the infinities and NaN, which cannot be subtracted again
        self._exponents: Counter[int] = Counter()  # The NUMERIC values in the frame decide the scale of the total.

    def add(self, value: Value) -> None:
        """Add a value to the total."""
        self._count += 1
        if type(value) is Decimal:
            self._exponents[int(value.as_tuple().exponent)] += 1
        if self._type is Type.REAL and not isfinite(value):
            self._special[value] += 1
            return
        self._total = self._total + value if self._type is Type.INTEGER else EXACT.add(self._total, Decimal(value))

    def remove(self, value: Value) -> None:
        """Subtract a value from the total."""
        self._count -= 1
        if self._type is Type.REAL and not isfinite(value):
            self._special[value] -= 1
            return
        self._total = self._total - value if self._type is Type.INTEGER else EXACT.subtract(self._total, Decimal(value))
        if type(value) is Decimal:
            exponent = int(value.as_tuple().exponent)
            self._exponents[exponent] -= 1
            if not self._exponents[exponent]:
                del self._exponents[exponent]
                self._total = EXACT.quantize(self._total, Decimal(1).scaleb(min((0, *self._exponents))))

    def result(self) -> Value:
        """Return the sum or the average, or None without values. Raises 22003 on overflow."""
        if not self._count:
            return None
        if self._special and self._special.total():
            return canonical_float(sum(+self._special))
        if self._type is Type.INTEGER:
            return self._total / self._count if self._average else check_integer(self._total)
        total = decimal_quotient(self._total, self._count) if self._average else self._total
        return check_real(float(total)) if self._type is Type.REAL else normalize_numeric(total)


class SlidingExtreme(SlidingCount):
    """MIN or MAX. It keeps the values that no later value `beats`, so the oldest of them is the result."""

    def __init__(self, beats: Callable[[Value, Value], bool]) -> None:
        self._beats = beats
        self._candidates: deque[Value] = deque()

    def add(self, value: Value) -> None:
        """Add a value, and drop the candidates that it beats."""
        while self._candidates and self._beats(value, self._candidates[-1]):
            self._candidates.pop()
        self._candidates.append(value)

    def remove(self, value: Value) -> None:
        """Remove the oldest value if it is still a candidate."""
        if self._candidates[0] == value:
            self._candidates.popleft()

    def result(self) -> Value:
        """Return the extreme, or None without values."""
        return self._candidates[0] if self._candidates else None


def _sliding_factory(aggregate: plan.Aggregate) -> Callable[[], SlidingCount] | None:
    name, argument = aggregate.name, aggregate.argument
    if name == "count":
        return SlidingCount
    if name == WIDE_SUM:
        return lambda: SlidingSum(Type.NUMERIC, False)
    if name in ("sum", "avg") and argument is not None and argument.type in NUMBER_TYPES:
        return lambda: SlidingSum(argument.type, name == "avg")
    if name in ("min", "max", "bool_and", "every", "bool_or"):
        return lambda: SlidingExtreme(gt if name in ("max", "bool_or") else lt)
    return None


class FrameAggregate:
    """One aggregate call over the frames of a window, for rows whose fields have `positions`."""

    def __init__(self, aggregate: plan.Aggregate, frame: plan.Frame, positions: Mapping[Field, int]) -> None:
        self._frame = frame
        self._input = compile_aggregate_input(aggregate, positions)
        self._new_state = accumulator_factory(aggregate)
        slides = (frame.start.offset is not None or not frame.start.direction) and not frame.exclude
        self._new_sliding = (
            _sliding_factory(aggregate) if slides and not aggregate.distinct and not aggregate.order else None
        )

    def __call__(self, partition: Partition) -> Iterator[Value]:
        """Yield the result for each row of the partition, and BUSY in between."""
        if self._new_sliding is not None:
            return self._slide(partition, self._new_sliding())
        return self._recompute(partition) if self._frame.exclude else self._accumulate(partition)

    def _feed(self, partition: Partition, positions: range, consume: Callable[[list[Value]], None]) -> Iterator[Value]:
        """Pass the aggregate's inputs from some rows to `consume`."""
        rows = partition.rows
        for start in range(0, len(positions), BATCH_ROWS):
            batch = [rows[each] for each in positions[start : start + BATCH_ROWS]]
            consume(self._input(batch, partition.params))
            if len(batch) > BATCH_ROWS // 16:
                yield BUSY

    def _accumulate(self, partition: Partition) -> Iterator[Value]:
        state, first, last, result = None, 0, -1, None
        for start, end in frame_extents(partition, self._frame):
            if (start, end) != (first, last):
                if state is None or start != first:
                    state, first, last = self._new_state(), start, start
                yield from self._feed(partition, range(last, end), state.update)
                last, result = end, state.result()
            yield result

    def _recompute(self, partition: Partition) -> Iterator[Value]:
        for parts in frame_parts(partition, self._frame):
            state = self._new_state()
            for part in parts:
                yield from self._feed(partition, part, state.update)
            yield state.result()

    def _slide(self, partition: Partition, state: SlidingCount) -> Iterator[Value]:
        def add(values: list[Value]) -> None:
            for value in values:
                state.add(value)

        def remove(values: list[Value]) -> None:
            for value in values:
                state.remove(value)

        first = last = 0
        for start, end in frame_extents(partition, self._frame):
            yield from self._feed(partition, range(first, min(start, last)), remove)
            yield from self._feed(partition, range(max(start, last), end), add)
            first, last = start, end
            yield state.result()
