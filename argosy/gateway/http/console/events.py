"""The recent events of the whole cluster: those that the nodes log, and the changes of its status."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from argosy.gateway.http.console.documents import shorten
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse
from argosy.runtime.monitoring.messages import NodeEvent

EVENTS_PER_KIND_MAX: Final = 20  # The limit is per kind, so that a burst of splits does not displace a node's failure.
# Every replica reports a change. Equal reports of different nodes within this time are one event.
DUPLICATE_SECONDS: Final = 10.0
# The kind and the text of each logged event that the console shows. `reporter` is the node that has logged it.
TEXTS: Final = {
    "node joined": ("node", "Node {node} joined at {address}"),
    "node restarted": ("node", "Node {node} restarted"),
    "node changed state": ("node", "Node {node} changed from {previous} to {state}"),
    "became placement driver leader": ("node", "Node {reporter} leads the placement driver"),
    "became range leader": ("leader", "Node {reporter} leads range {range}"),
    "hot spot": ("hot", "Range {range} has a hot spot"),
    "range split": ("split", "Range {new_range} split from range {range}"),
    "range merged": ("merge", "Range {range} merged into range {into_range}"),
    "replica moved": ("move", "Range {range} moved from node {from_node} to node {to_node}"),
    "replica added": ("move", "Range {range} gained a replica on node {node}"),
    "replica removed": ("move", "Range {range} lost its replica on node {node}"),
}


class _Entry(NamedTuple):
    time: float
    kind: str
    text: str
    reporters: set[int]


class EventHistory:
    """The newest events of each kind."""

    def __init__(self) -> None:
        self._entries: defaultdict[str, list[_Entry]] = defaultdict(list)
        self._cursors: dict[int, float] = {}
        self._silent: frozenset[int] = frozenset()
        self._has_answered: bool | None = None  # whether the placement driver has answered the last poll

    def cursor(self, node: int) -> float:
        """Return the time of the last event that a node has reported, on that node's clock."""
        return self._cursors.get(node, 0.0)

    def add(self, node: int, events: Iterable[NodeEvent]) -> None:
        """Add the events that a node has reported."""
        for event in events:
            self._cursors[node] = max(self.cursor(node), event.time)
            if event.name in TEXTS:
                kind, template = TEXTS[event.name]
                fields = defaultdict(str, {name: shorten(value) for name, value in event.fields.items()})
                fields["reporter"] = str(node)
                text = template.format_map(fields)
                text = f"The placement driver{text.removeprefix('Range 0')}" if text.startswith("Range 0 ") else text
                self._add_report(node, event.time, kind, text)

    def _add_report(self, node: int, time: float, kind: str, text: str) -> None:
        for each in self._entries[kind]:
            if each.text == text and abs(each.time - time) < DUPLICATE_SECONDS and node not in each.reporters:
                each.reporters.add(node)
                return
        self._add(time, kind, text, node)

    def observe(self, now: float, status: ClusterStatusResponse | None) -> None:
        """Add the changes since the last poll. `status` is None if the placement driver has not answered."""
        if status is None:
            if self._has_answered:
                self._add(now, "problem", "The placement driver stopped answering")
                self._has_answered = False
            return
        if self._has_answered is False:
            self._add(now, "node", "The placement driver answers again")
        silent = frozenset(status.suspect_nodes)
        for node in sorted(silent - self._silent):
            self._add(now, "problem", f"Node {node} fell silent")
        for node in sorted(self._silent - silent):
            self._add(now, "node", f"Node {node} is no longer silent")
        self._silent, self._has_answered = silent, True

    def _add(self, time: float, kind: str, text: str, *reporters: int) -> None:
        entry = _Entry(time, kind, text, set(reporters))
        self._entries[kind] = sorted([*self._entries[kind], entry])[-EVENTS_PER_KIND_MAX:]

    def to_json(self) -> list[dict[str, Any]]:
        """Return the events, the newest first."""
        merged = sorted((each for entries in self._entries.values() for each in entries), reverse=True)
        return [{"time": each.time, "kind": each.kind, "text": each.text} for each in merged]
