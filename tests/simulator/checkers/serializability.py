"""A strict serializability checker for transactions that read and append to lists (after Elle, VLDB 2020).

Appended items are distinct, so a read of a list reveals the order of its appends. This module detects the anomalies
that a single transaction or list shows. It then derives the dependencies between transactions, and `DependencyGraph`
searches them for cycles.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from argosy.testing.checkers.history import Operation, Outcome, Violation
from tests.simulator.checkers.dependency_graph import DependencyGraph, EdgeKind

DISPLAYED_ITEMS_MAX = 4  # Only the last items of a list are shown.

Key = bytes
Item = int
Items = tuple[Item, ...]
Writer = tuple[int, Item]  # the index of an attempt, and the item that it appended


def _format_key(key: Key) -> str:
    return key.decode(errors="replace")


def _format_items(items: Items) -> str:
    return (
        "["
        + ("… " if len(items) > DISPLAYED_ITEMS_MAX else "")
        + " ".join(map(str, items[-DISPLAYED_ITEMS_MAX:]))
        + "]"
    )


@dataclass(frozen=True, slots=True)
class ListRead:
    """A read of a whole list. An absent list is empty."""

    key: Key
    items: Items

    def __str__(self) -> str:
        return f"read {_format_key(self.key)}={_format_items(self.items)}"


@dataclass(frozen=True, slots=True)
class ListAppend:
    """An append of one item to a list."""

    key: Key
    item: Item

    def __str__(self) -> str:
        return f"appended {_format_key(self.key)}+{self.item}"


@dataclass(frozen=True, slots=True)
class ListScan:
    """A read of all lists with start <= key < end. Keys that are not in `rows` were absent."""

    start: Key
    end: Key
    rows: tuple[tuple[Key, Items], ...]

    def __str__(self) -> str:
        rows = " ".join(f"{_format_key(key)}={_format_items(items)}" for key, items in self.rows)
        return f"scanned {_format_key(self.start)}…{_format_key(self.end)} ({rows})"


TxnStep = ListRead | ListAppend | ListScan


@dataclass(frozen=True, slots=True)
class TxnAttempt(Operation):
    """One transaction attempt, with its reads and appends in order."""

    steps: tuple[TxnStep, ...]

    def describe(self) -> str:
        """Describe the steps."""
        return ", ".join(map(str, self.steps))


class SerializabilityChecker:
    """A checker of `TxnAttempt` histories.

    The last attempt must read every list after all others have ended, or a lost append can go undetected.
    """

    def __init__(self) -> None:
        self._attempts: list[TxnAttempt] = []

    def record(self, attempt: TxnAttempt) -> None:
        """Record a finished attempt."""
        self._attempts.append(attempt)

    def check(self) -> None:
        """Raise `Violation` with the name of the anomaly unless the attempts are strictly serializable."""
        views = _build_views(sorted(self._attempts, key=lambda attempt: (attempt.begin, attempt.end)))
        writers = _index_writers(views)
        committed, orders = _infer_committed(views)
        _check_garbage_and_aborted_reads(orders, writers)
        _check_intermediate_reads(committed, writers)
        _check_lost_appends(committed, orders)
        _build_graph(committed, orders).check()


# -- Anomalies within one attempt ------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class _TxnView:
    """The external view of an attempt: the lists that it read, without its own appends, and its appends in order."""

    attempt: TxnAttempt
    reads: dict[Key, Items] = field(default_factory=dict)
    appends: dict[Key, list[Item]] = field(default_factory=dict)
    absent_in_scan: set[Key] = field(default_factory=set)  # lists that were absent in a scan

    def record_read(self, key: Key, items: Items) -> None:
        own = tuple(self.appends.get(key, ()))
        before = items[: len(items) - len(own)]
        if items[len(before) :] != own:
            raise Violation(
                f"internal: a transaction does not see its own appends to {_format_key(key)}:\n  {self.attempt}"
            )
        if self.reads.setdefault(key, before) != before:
            raise Violation(
                f"internal: a transaction read two different states of {_format_key(key)}:\n  {self.attempt}"
            )


def _build_views(attempts: Sequence[TxnAttempt]) -> list[_TxnView]:
    keys = sorted({key for attempt in attempts for step in attempt.steps for key in _step_keys(step)})
    return [_build_view(attempt, keys) for attempt in attempts]


def _step_keys(step: TxnStep) -> Iterable[Key]:
    return [key for key, _ in step.rows] if isinstance(step, ListScan) else [step.key]


def _build_view(attempt: TxnAttempt, keys: list[Key]) -> _TxnView:
    """Build the view of an attempt. The reads of a failed attempt are ignored."""
    view = _TxnView(attempt)
    include_reads = attempt.outcome is not Outcome.FAILED
    for step in attempt.steps:
        if isinstance(step, ListAppend):
            view.appends.setdefault(step.key, []).append(step.item)
        elif include_reads and isinstance(step, ListRead):
            view.record_read(step.key, step.items)
        elif include_reads and isinstance(step, ListScan):
            rows = dict(step.rows)
            for key in keys[bisect_left(keys, step.start) : bisect_left(keys, step.end)]:
                view.record_read(key, rows.get(key, ()))
                if key not in rows:
                    view.absent_in_scan.add(key)
    return view


def _index_writers(views: Iterable[_TxnView]) -> dict[tuple[Key, Item], _TxnView]:
    writers: dict[tuple[Key, Item], _TxnView] = {}
    for view in views:
        for key, items in view.appends.items():
            for item in items:
                assert (key, item) not in writers, "the serializability checker requires distinct appended items"
                writers[key, item] = view
    return writers


# -- Anomalies within one list ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _VersionOrder:
    """The longest read of a list, with the position of each item and the attempt that read it."""

    items: Items
    positions: dict[Item, int]
    reader: _TxnView


def _infer_version_orders(views: Sequence[_TxnView]) -> dict[Key, _VersionOrder]:
    """Return the order of each list. Every read must be a prefix of the longest, which must have no duplicates."""
    longest: dict[Key, tuple[Items, _TxnView]] = {}
    for view in views:
        for key, items in view.reads.items():
            if key not in longest or len(items) > len(longest[key][0]):
                longest[key] = items, view
    for view in views:
        for key, items in view.reads.items():
            longest_items, reader = longest[key]
            if items != longest_items[: len(items)]:
                raise Violation(
                    f"incompatible orders of {_format_key(key)}: "
                    f"{list(items)} is not a prefix of {list(longest_items)}\n"
                    f"  {view.attempt}\n  {reader.attempt}"
                )
    orders = {}
    for key, (items, reader) in longest.items():
        orders[key] = _VersionOrder(items, {item: position for position, item in enumerate(items)}, reader)
        duplicates = [item for position, item in enumerate(items) if orders[key].positions[item] != position]
        if duplicates:
            raise Violation(f"duplicate: {_format_key(key)} holds {duplicates[0]} more than once\n  {reader.attempt}")
    return orders


def _infer_committed(views: Sequence[_TxnView]) -> tuple[list[_TxnView], dict[Key, _VersionOrder]]:
    """Return the committed attempts, and the version orders that their reads imply.

    An attempt is committed if it was acknowledged, or if a committed attempt read one of its appends.
    """
    committed = [view for view in views if view.attempt.outcome is Outcome.OK]
    while True:
        orders = _infer_version_orders(committed)
        extended = [
            view
            for view in views
            if view.attempt.outcome is Outcome.OK
            or (view.attempt.outcome is Outcome.UNKNOWN and _is_observed(view, orders))
        ]
        if len(extended) == len(committed):
            return committed, orders
        committed = extended


def _is_observed(view: _TxnView, orders: dict[Key, _VersionOrder]) -> bool:
    return any(key in orders and item in orders[key].positions for key, items in view.appends.items() for item in items)


def _check_garbage_and_aborted_reads(
    orders: dict[Key, _VersionOrder], writers: dict[tuple[Key, Item], _TxnView]
) -> None:
    """Check that every item read was appended by an attempt that did not fail."""
    for key, order in orders.items():
        for item in order.items:
            writer = writers.get((key, item))
            if writer is None:
                raise Violation(
                    f"garbage read: no transaction appended {item} to {_format_key(key)}\n  {order.reader.attempt}"
                )
            if writer.attempt.outcome is Outcome.FAILED:
                raise Violation(
                    f"G1a (aborted read): {item} in {_format_key(key)} was appended by an aborted attempt\n"
                    f"  {order.reader.attempt}\n  {writer.attempt}"
                )


def _check_intermediate_reads(views: Sequence[_TxnView], writers: dict[tuple[Key, Item], _TxnView]) -> None:
    """Check that no read saw only some of one attempt's appends to a list."""
    for view in views:
        for key, items in view.reads.items():
            writer = writers[key, items[-1]] if items else view
            last = writer.appends[key][-1] if items else 0
            if items and last != items[-1]:
                raise Violation(
                    f"G1b (intermediate read): a read of {_format_key(key)} ends at {items[-1]}, "
                    f"but the same writer also appended {last}\n"
                    f"  {view.attempt}\n  {writer.attempt}"
                )


def _check_lost_appends(committed: Sequence[_TxnView], orders: dict[Key, _VersionOrder]) -> None:
    """Check that each list contains every append that was acknowledged before its last read began."""
    latest: dict[Key, _TxnView] = {}
    for view in committed:  # sorted by begin time
        for key in view.reads:
            latest[key] = view
    for view in committed:
        for key, items in view.appends.items():
            reader = latest.get(key)
            if reader is not None and view.attempt.effective_end < reader.attempt.begin:
                lost = [item for item in items if item not in orders[key].positions]
                if lost:
                    raise Violation(
                        f"lost append: {lost[0]} is missing from a later read of {_format_key(key)}\n  "
                        f"{view.attempt}\n  {reader.attempt}"
                    )


# -- Dependencies between attempts -----------------------------------------------------------------------------------


def _build_graph(committed: Sequence[_TxnView], orders: dict[Key, _VersionOrder]) -> DependencyGraph:
    """Build the graph of ww, wr and rw edges. `DependencyGraph.check` adds the process and real-time edges."""
    graph = DependencyGraph([view.attempt for view in committed])
    observed: dict[Key, list[Writer]] = {key: [(0, 0)] * len(order.items) for key, order in orders.items()}
    unobserved: dict[Key, list[Writer]] = {}  # These follow all items that were read, in an unknown order.
    for index, view in enumerate(committed):
        for key, appended in view.appends.items():
            positions = orders[key].positions if key in orders else {}
            for item in appended:
                if item in positions:
                    observed[key][positions[item]] = index, item
                else:
                    unobserved.setdefault(key, []).append((index, item))

    def next_writers(key: Key, length: int) -> list[Writer]:
        return observed[key][length : length + 1] or unobserved.get(key, [])

    for key, writers in observed.items():
        for position, (index, item) in enumerate(writers):
            for target, next_item in next_writers(key, position + 1):
                graph.add_edge(index, target, EdgeKind.WW, key, item, next_item)
    for index, view in enumerate(committed):
        for key, items in view.reads.items():
            if items:
                graph.add_edge(observed[key][len(items) - 1][0], index, EdgeKind.WR, key, items[-1])
            for target, next_item in next_writers(key, len(items)):
                graph.add_edge(index, target, EdgeKind.RW, key, next_item, from_scan=key in view.absent_in_scan)
    return graph
