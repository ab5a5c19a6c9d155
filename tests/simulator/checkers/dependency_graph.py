"""The dependency graph of a set of transactions, with the search for cycles and their classification.

Anomalies have Adya's names: G0, G1c, G-single, G2-item, and G2 if a scan missed a row. The suffix -process or -realtime
means that the cycle exists only with the order of one client's transactions, or with real-time order.

    ww   the source wrote a version, and the target wrote the next one
    wr   the target read what the source wrote
    rw   the source read a version, and the target wrote the next one
"""

from collections import deque
from collections.abc import Iterable, Sequence
from enum import Enum
from typing import NamedTuple

from argosy.testing.checkers.history import INFINITY, Operation, Violation

CYCLE_SEARCH_EDGES_MAX = 500  # edges of one kind from which a cycle search is started


class EdgeKind(Enum):
    """The reason why one transaction precedes another."""

    WW = "ww"
    WR = "wr"
    RW = "rw"
    PROCESS = "process"
    REALTIME = "realtime"


class Edge(NamedTuple):
    """A dependency: `source` precedes `target`. Both are indexes of operations.

    For `WW`, the source appended `item` and the target appended `next_item`.
    """

    source: int
    target: int
    kind: EdgeKind
    key: bytes = b""
    item: int = 0
    next_item: int = 0
    from_scan: bool = False  # the source did not find the key in a scan

    def explain(self) -> str:
        """Describe the dependency in words."""
        source, target, key = f"T{self.source}", f"T{self.target}", self.key.decode(errors="replace")
        match self.kind:
            case EdgeKind.WW:
                return f"{source} appended {self.item} to {key}, {target} then {self.next_item}"
            case EdgeKind.WR:
                return f"{source} appended {self.item} to {key}, {target} read it"
            case EdgeKind.RW:
                how = "scanned past" if self.from_scan else "read"
                return f"{source} {how} {key} without {self.item}, which {target} appended"
            case EdgeKind.PROCESS:
                return f"the same client ended {source}, then began {target}"
            case EdgeKind.REALTIME:
                return f"{source} ended before {target} began"


# Each pair is the kind of the first edge and the kinds allowed after it. In order: G0, G1c, G-single, G2.
CYCLE_SEARCHES = (
    (EdgeKind.WW, frozenset((EdgeKind.WW,))),
    (EdgeKind.WR, frozenset((EdgeKind.WW, EdgeKind.WR))),
    (EdgeKind.RW, frozenset((EdgeKind.WW, EdgeKind.WR))),
    (EdgeKind.RW, frozenset((EdgeKind.WW, EdgeKind.WR, EdgeKind.RW))),
)
# The first level with a cycle names the anomaly, because a cycle that needs fewer orderings is more severe.
ORDERING_LEVELS = (
    ("", frozenset[EdgeKind]()),
    ("-process", frozenset((EdgeKind.PROCESS,))),
    ("-realtime", frozenset((EdgeKind.PROCESS, EdgeKind.REALTIME))),
)


class DependencyGraph:
    """A graph of dependencies between operations, which must be sorted by begin time."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._operations = operations
        self._out_edges: list[list[Edge]] = [[] for _ in operations]
        self._component: list[int] = []

    def add_edge(
        self,
        source: int,
        target: int,
        kind: EdgeKind,
        key: bytes,
        item: int,
        next_item: int = 0,
        from_scan: bool = False,
    ) -> None:
        """Add an edge, unless it would be a self-loop."""
        if source != target:
            self._out_edges[source].append(Edge(source, target, kind, key, item, next_item, from_scan))

    def check(self) -> None:
        """Add the process and real-time edges, then raise `Violation` with a short cycle if the graph has any."""
        self._add_process_edges()
        self._add_realtime_edges()
        self._component = _strongly_connected_components([[edge.target for edge in edges] for edges in self._out_edges])
        edges = [edge for edges in self._out_edges for edge in edges if self._is_on_cycle(edge)]
        if edges:
            name, cycle = self._find_anomaly(edges)
            raise Violation(self._format_anomaly(name, cycle))

    def _is_on_cycle(self, edge: Edge) -> bool:
        """Return whether the edge lies on a cycle."""
        return self._component[edge.source] == self._component[edge.target]

    def _add_process_edges(self) -> None:
        last: dict[int, int] = {}
        for index, operation in enumerate(self._operations):
            before = last.get(operation.client)
            if before is not None:
                self._out_edges[before].append(Edge(before, index, EdgeKind.PROCESS))
            if operation.effective_end < INFINITY:
                last[operation.client] = index

    def _add_realtime_edges(self) -> None:
        """Add an edge from each operation to those that began after it ended, omitting transitive edges.

        This is a sweep over the intervals. `frontier` holds the completed operations that do not precede another
        completed operation.
        """
        events = [(each.begin, 0, index) for index, each in enumerate(self._operations)]
        events += [(each.end, 1, index) for index, each in enumerate(self._operations) if each.effective_end < INFINITY]
        frontier: list[int] = []
        for _, is_end, index in sorted(events):
            if is_end:
                begin = self._operations[index].begin
                frontier = [each for each in frontier if self._operations[each].end >= begin]
                frontier.append(index)
            else:
                for before in frontier:
                    self._out_edges[before].append(Edge(before, index, EdgeKind.REALTIME))

    # -- Classification ----------------------------------------------------------------------------------------------

    def _find_anomaly(self, edges: Sequence[Edge]) -> tuple[str, list[Edge]]:
        """Return the most severe anomaly that these edges form, and a short cycle that shows it."""
        for suffix, order in ORDERING_LEVELS:
            if EdgeKind.REALTIME in order:
                anomaly = self._find_realtime_violation(edges)
                if anomaly is not None:
                    return anomaly
            for kind, allowed in CYCLE_SEARCHES:
                cycle = self._shortest_cycle([each for each in edges if each.kind is kind], allowed | order)
                if cycle:
                    return _anomaly_name(cycle, suffix), cycle
        raise AssertionError("the history is invalid: operations of one client overlap in time")

    def _find_realtime_violation(self, edges: Iterable[Edge]) -> tuple[str, list[Edge]] | None:
        """Find a dependency that contradicts real-time order. This is the most common case and needs no search."""
        operations = self._operations
        for kind in (EdgeKind.WW, EdgeKind.WR, EdgeKind.RW):
            for edge in edges:
                if edge.kind is kind and operations[edge.target].effective_end < operations[edge.source].begin:
                    cycle = [edge, Edge(edge.target, edge.source, EdgeKind.REALTIME)]
                    return _anomaly_name(cycle, "-realtime"), cycle
        return None

    def _shortest_cycle(self, edges: Sequence[Edge], allowed_kinds: frozenset[EdgeKind]) -> list[Edge]:
        """Return the shortest cycle that has one of `edges` and otherwise only edges of `allowed_kinds`."""
        best: list[Edge] = []
        for edge in edges[:CYCLE_SEARCH_EDGES_MAX]:
            path = self._shortest_path(
                edge.target, edge.source, allowed_kinds, len(best) - 1 if best else len(self._operations)
            )
            if path is not None:
                best = [edge, *path]
                if len(best) == 2:
                    break
        return _collapse_temporal_edges(best)

    def _shortest_path(
        self, source: int, target: int, allowed_kinds: frozenset[EdgeKind], max_edges: int
    ) -> list[Edge] | None:
        """Return the shortest path with fewer than `max_edges` edges, or None. The search is breadth-first."""
        parent_edge: dict[int, Edge | None] = {source: None}
        depth = {source: 0}
        queue = deque([source])
        while queue and target not in parent_edge:
            node = queue.popleft()
            for edge in self._out_edges[node] if depth[node] + 1 < max_edges else ():
                if edge.kind in allowed_kinds and edge.target not in parent_edge and self._is_on_cycle(edge):
                    parent_edge[edge.target], depth[edge.target] = edge, depth[node] + 1
                    queue.append(edge.target)
        if target not in parent_edge:
            return None
        path: list[Edge] = []
        last = parent_edge[target]
        while last is not None:
            path.append(last)
            last = parent_edge[last.source]
        return path[::-1]

    def _format_anomaly(self, name: str, cycle: Sequence[Edge]) -> str:
        lines = [f"{name}: these {len(cycle)} transactions have no valid serial order"]
        lines += [f"  T{edge.source} = {self._operations[edge.source]}" for edge in cycle]
        lines += [f"  T{edge.source} → T{edge.target} {edge.kind.value}: {edge.explain()}" for edge in cycle]
        return "\n".join(lines)


TEMPORAL_EDGE_KINDS = (EdgeKind.PROCESS, EdgeKind.REALTIME)


def _collapse_temporal_edges(cycle: Sequence[Edge]) -> list[Edge]:
    """Merge consecutive process and real-time edges, which are transitive. The first edge must be neither."""
    collapsed: list[Edge] = []
    for edge in cycle:
        if collapsed and collapsed[-1].kind in TEMPORAL_EDGE_KINDS and edge.kind in TEMPORAL_EDGE_KINDS:
            kind = EdgeKind.PROCESS if collapsed[-1].kind is edge.kind is EdgeKind.PROCESS else EdgeKind.REALTIME
            collapsed[-1] = Edge(collapsed[-1].source, edge.target, kind)
        else:
            collapsed.append(edge)
    return collapsed


def _anomaly_name(cycle: Sequence[Edge], suffix: str) -> str:
    """Return Adya's name for the cycle, with the common name if there is one."""
    rw_edges = [edge for edge in cycle if edge.kind is EdgeKind.RW]
    if not rw_edges:
        return ("G1c" if any(edge.kind is EdgeKind.WR for edge in cycle) else "G0") + suffix
    if len(rw_edges) == 1:
        return f"G-single{suffix} ({_g_single_name(cycle)})"
    name = ("G2" if any(edge.from_scan for edge in rw_edges) else "G2-item") + suffix
    pairs = zip(cycle, [*cycle[1:], cycle[0]], strict=True)
    adjacent = any(left.kind is right.kind is EdgeKind.RW for left, right in pairs)
    return f"{name} ({'write skew' if adjacent else 'long fork'})"


def _g_single_name(cycle: Sequence[Edge]) -> str:
    if any(edge.kind in TEMPORAL_EDGE_KINDS for edge in cycle):
        return "stale read"
    same_key = len({edge.key for edge in cycle}) == 1
    return "lost update" if same_key and all(edge.kind is not EdgeKind.WR for edge in cycle) else "read skew"


def _strongly_connected_components(successors: Sequence[Sequence[int]]) -> list[int]:
    """Return the id of each node's strongly connected component (Tarjan 1972, iterative)."""
    number = [0] * len(successors)  # in order of discovery, from 1
    low = [0] * len(successors)
    component = [-1] * len(successors)
    unfinished: list[int] = []
    count = 0
    for root in range(len(successors)):
        dfs_stack = [] if number[root] else [(root, iter(successors[root]))]
        while dfs_stack:
            node, targets = dfs_stack[-1]
            if not number[node]:
                count += 1
                number[node] = low[node] = count
                unfinished.append(node)
            for target in targets:
                if not number[target]:
                    dfs_stack.append((target, iter(successors[target])))
                    break
                if component[target] < 0:
                    low[node] = min(low[node], low[target])
            else:
                dfs_stack.pop()
                if dfs_stack:
                    low[dfs_stack[-1][0]] = min(low[dfs_stack[-1][0]], low[node])
                while low[node] == number[node] and component[node] < 0:
                    component[unfinished.pop()] = node
    return component
