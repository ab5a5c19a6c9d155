"""The ranking and value functions of windows."""

from collections.abc import Callable, Iterator
from itertools import repeat

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.executor.window.frames import Partition, frame_parts
from argosy.sql.planner import plan


def _row_number(partition: Partition, _: plan.WindowCall) -> Iterator[int]:
    return iter(range(1, len(partition.rows) + 1))


def _rank(partition: Partition, _: plan.WindowCall) -> Iterator[int]:
    return (start + 1 for start, _ in partition.peers())


def _dense_rank(partition: Partition, _: plan.WindowCall) -> Iterator[int]:
    for number, (start, end) in enumerate(partition.peer_groups(), 1):
        yield from repeat(number, end - start)


def _percent_rank(partition: Partition, _: plan.WindowCall) -> Iterator[float]:
    return (start / max(1, len(partition.rows) - 1) for start, _ in partition.peers())


def _cume_dist(partition: Partition, _: plan.WindowCall) -> Iterator[float]:
    return (end / len(partition.rows) for _, end in partition.peers())


def _ntile(partition: Partition, call: plan.WindowCall) -> Iterator[int | None]:
    """Divide the rows into buckets whose sizes differ by at most one, with the larger ones first."""
    buckets, size = next(partition.column(call.arguments[0])), len(partition.rows)
    if buckets is None:
        yield from repeat(None, size)
        return
    if buckets < 1:
        raise SqlError("22014", f"the argument of ntile must be at least 1 (got {buckets})")
    share, larger = divmod(size, buckets)
    for number in range(min(buckets, size)):
        yield from repeat(number + 1, share + (number < larger))


def _shifted(partition: Partition, call: plan.WindowCall) -> Iterator[Value]:
    """Evaluate LAG or LEAD."""
    rows, size, sign = partition.rows, len(partition.rows), 1 if call.name == "lead" else -1
    value_at, offset_at, default_at = (partition.positions[each] for each in call.arguments)
    for position in range(size):
        row = rows[position]
        if row[offset_at] is None:
            yield None
        else:
            target = position + sign * row[offset_at]
            yield rows[target][value_at] if 0 <= target < size else row[default_at]


def _last_value(partition: Partition, call: plan.WindowCall) -> Iterator[Value]:
    rows, value_at = partition.rows, partition.positions[call.arguments[0]]
    for parts in frame_parts(partition, call.frame):
        yield next((rows[part[-1]][value_at] for part in reversed(parts) if part), None)


def _nth_value(partition: Partition, call: plan.WindowCall) -> Iterator[Value]:
    """Evaluate NTH_VALUE, or FIRST_VALUE, which has no second argument."""
    rows, value_at = partition.rows, partition.positions[call.arguments[0]]
    numbers = partition.column(call.arguments[1]) if call.name == "nth_value" else repeat(1)
    for parts, number in zip(frame_parts(partition, call.frame), numbers, strict=False):
        if number is not None and number < 1:
            raise SqlError("22016", f"the second argument of nth_value must be at least 1 (got {number})")
        value = None
        for part in () if number is None else parts:
            if number <= len(part):
                value = rows[part[number - 1]][value_at]
                break
            number -= len(part)
        yield value


WINDOW_FUNCTIONS: dict[str, Callable[[Partition, plan.WindowCall], Iterator[Value]]] = {
    "row_number": _row_number,
    "rank": _rank,
    "dense_rank": _dense_rank,
    "percent_rank": _percent_rank,
    "cume_dist": _cume_dist,
    "ntile": _ntile,
    "lag": _shifted,
    "lead": _shifted,
    "first_value": _nth_value,
    "last_value": _last_value,
    "nth_value": _nth_value,
}
