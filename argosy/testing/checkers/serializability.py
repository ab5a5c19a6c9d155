"""Is a history of transactions that read and append to lists strictly serializable? (After Elle, VLDB 2020.)

Owns `Attempt` and `Serial`, and all anomalies that one transaction or one list shows. Every appended item is distinct,
so a list that was read tells the order in which its items were appended. From that and from real time follow edges
between transactions; a circle of them is a violation, too. Does not own the circles nor their names
(argosy/testing/checkers/dependency_graph.py). Read next: argosy/testing/checkers/dependency_graph.py.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from argosy.testing.checkers.dependency_graph import DependencyGraph, EdgeKind
from argosy.testing.checkers.history import Operation, Outcome, Violation

DISPLAYED_ITEMS_MAX = 4  # the last ones of a list

Key = bytes
Item = int
Items = tuple[Item, ...]
Writer = tuple[int, Item]  # the number of an attempt, and what it appended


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
    """A list was read whole; an absent one is empty."""

    key: Key
    items: Items

    def __str__(self) -> str:
        return f"read {_format_key(self.key)}={_format_items(self.items)}"


@dataclass(frozen=True, slots=True)
class ListAppend:
    """An item was put at a list's end."""

    key: Key
    item: Item

    def __str__(self) -> str:
        return f"appended {_format_key(self.key)}+{self.item}"


@dataclass(frozen=True, slots=True)
class ListScan:
    """All lists with start <= key < end were read; what is not among the rows was found absent."""

    start: Key
    end: Key
    rows: tuple[tuple[Key, Items], ...]

    def __str__(self) -> str:
        rows = " ".join(f"{_format_key(key)}={_format_items(items)}" for key, items in self.rows)
        return f"scanned {_format_key(self.start)}…{_format_key(self.end)} ({rows})"


TxnStep = ListRead | ListAppend | ListScan


@dataclass(frozen=True, slots=True)
class TxnAttempt(Operation):
    """One transaction: what it read and appended, step by step."""

    steps: tuple[TxnStep, ...]

    def describe(self) -> str:
        """Its steps."""
        return ", ".join(map(str, self.steps))


class SerializabilityChecker:
    """Feed it with attempts. The last of them must have read every list after all else had ended, else a lost append
    goes unseen."""

    def __init__(self) -> None:
        self._attempts: list[TxnAttempt] = []

    def record(self, attempt: TxnAttempt) -> None:
        """One attempt has ended."""
        self._attempts.append(attempt)

    def check(self) -> None:
        """Raise `Violation`, which names the anomaly, unless the attempts are strictly serializable."""
        views = _build_views(sorted(self._attempts, key=lambda attempt: (attempt.begin, attempt.end)))
        writers = _index_writers(views)
        committed, orders = _infer_committed(views)
        _check_garbage_and_aborted_reads(orders, writers)
        _check_intermediate_reads(committed, writers)
        _check_lost_appends(committed, orders)
        _build_graph(committed, orders).check()


# -- what one attempt saw ----------------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class _TxnView:
    """An attempt as others see it: lists as they were before its own appends, and its appends in order."""

    attempt: TxnAttempt
    reads: dict[Key, Items] = field(default_factory=dict)
    appends: dict[Key, list[Item]] = field(default_factory=dict)
    absent_in_scan: set[Key] = field(default_factory=set)  # lists that were absent in a scan

    def record_read(self, key: Key, items: Items) -> None:
        own = tuple(self.appends.get(key, ()))
        before = items[: len(items) - len(own)]
        if items[len(before) :] != own:
            raise Violation(f"internal: it does not see its own appends to {_format_key(key)}:\n  {self.attempt}")
        if self.reads.setdefault(key, before) != before:
            raise Violation(f"internal: it read two states of {_format_key(key)}:\n  {self.attempt}")


def _build_views(attempts: Sequence[TxnAttempt]) -> list[_TxnView]:
    keys = sorted({key for attempt in attempts for step in attempt.steps for key in _step_keys(step)})
    return [_build_view(attempt, keys) for attempt in attempts]


def _step_keys(step: TxnStep) -> Iterable[Key]:
    return [key for key, _ in step.rows] if isinstance(step, ListScan) else [step.key]


def _build_view(attempt: TxnAttempt, keys: list[Key]) -> _TxnView:
    """A failed attempt is looked at for its appends only."""
    view = _TxnView(attempt)
    reads = attempt.outcome is not Outcome.FAILED
    for step in attempt.steps:
        if isinstance(step, ListAppend):
            view.appends.setdefault(step.key, []).append(step.item)
        elif reads and isinstance(step, ListRead):
            view.record_read(step.key, step.items)
        elif reads and isinstance(step, ListScan):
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
                assert (key, item) not in writers, "a history for this check appends distinct items"
                writers[key, item] = view
    return writers


# -- what one list shows -----------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _VersionOrder:
    """A list as it was read longest, the place of each item in it, and who read that."""

    items: Items
    positions: dict[Item, int]
    reader: _TxnView


def _infer_version_orders(views: Sequence[_TxnView]) -> dict[Key, _VersionOrder]:
    """Every list that was read must be a prefix of the longest reading, which holds each item once."""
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
                    f"incompatible orders of {_format_key(key)}: {list(items)} is no prefix of {list(longest_items)}\n"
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
    """Whoever was told so, or whose appends were seen by them; and what they all read."""
    committed = [view for view in views if view.attempt.outcome is Outcome.OK]
    while True:
        orders = _infer_version_orders(committed)
        more = [
            view
            for view in views
            if view.attempt.outcome is Outcome.OK
            or (view.attempt.outcome is Outcome.UNKNOWN and _is_observed(view, orders))
        ]
        if len(more) == len(committed):
            return committed, orders
        committed = more


def _is_observed(view: _TxnView, orders: dict[Key, _VersionOrder]) -> bool:
    return any(key in orders and item in orders[key].positions for key, items in view.appends.items() for item in items)


def _check_garbage_and_aborted_reads(
    orders: dict[Key, _VersionOrder], writers: dict[tuple[Key, Item], _TxnView]
) -> None:
    """Every item was appended by somebody, who did not fail."""
    for key, order in orders.items():
        for item in order.items:
            writer = writers.get((key, item))
            if writer is None:
                raise Violation(f"garbage: nobody appended {item} to {_format_key(key)}\n  {order.reader.attempt}")
            if writer.attempt.outcome is Outcome.FAILED:
                raise Violation(
                    f"G1a (aborted read): {item} in {_format_key(key)} was appended by an attempt that did not happen\n"
                    f"  {order.reader.attempt}\n  {writer.attempt}"
                )


def _check_intermediate_reads(views: Sequence[_TxnView], writers: dict[tuple[Key, Item], _TxnView]) -> None:
    """Nobody sees half of what one attempt appended to a list."""
    for view in views:
        for key, items in view.reads.items():
            writer = writers[key, items[-1]] if items else view
            last = writer.appends[key][-1] if items else 0
            if items and last != items[-1]:
                raise Violation(
                    f"G1b (intermediate read): behind {items[-1]} in {_format_key(key)} its writer appended {last}\n"
                    f"  {view.attempt}\n  {writer.attempt}"
                )


def _check_lost_appends(committed: Sequence[_TxnView], orders: dict[Key, _VersionOrder]) -> None:
    """What was acknowledged before a list was read for the last time is in it."""
    latest: dict[Key, _TxnView] = {}
    for view in committed:  # in order of their begin
        for key in view.reads:
            latest[key] = view
    for view in committed:
        for key, items in view.appends.items():
            reader = latest.get(key)
            if reader is not None and view.attempt.effective_end < reader.attempt.begin:
                lost = [item for item in items if item not in orders[key].positions]
                if lost:
                    raise Violation(
                        f"lost append: {lost[0]} is not in {_format_key(key)} later on\n  {view.attempt}\n  {reader.attempt}"
                    )


# -- who comes before whom ---------------------------------------------------------------------------------------------


def _build_graph(committed: Sequence[_TxnView], orders: dict[Key, _VersionOrder]) -> DependencyGraph:
    """All edges of Adya's kinds; `Graph` adds those of clients and of real time."""
    graph = DependencyGraph([view.attempt for view in committed])
    read: dict[Key, list[Writer]] = {key: [(0, 0)] * len(order.items) for key, order in orders.items()}
    unread: dict[Key, list[Writer]] = {}  # they stand behind all that was read, in some order
    for index, view in enumerate(committed):
        for key, appended in view.appends.items():
            positions = orders[key].positions if key in orders else {}
            for item in appended:
                if item in positions:
                    read[key][positions[item]] = index, item
                else:
                    unread.setdefault(key, []).append((index, item))

    def behind(key: Key, length: int) -> list[Writer]:
        return read[key][length : length + 1] or unread.get(key, [])

    for key, writers in read.items():
        for position, (index, item) in enumerate(writers):
            for target, next_item in behind(key, position + 1):
                graph.add_edge(index, target, EdgeKind.WW, key, item, next_item)
    for index, view in enumerate(committed):
        for key, items in view.reads.items():
            if items:
                graph.add_edge(read[key][len(items) - 1][0], index, EdgeKind.WR, key, items[-1])
            for target, next_item in behind(key, len(items)):
                graph.add_edge(index, target, EdgeKind.RW, key, next_item, from_scan=key in view.absent_in_scan)
    return graph
