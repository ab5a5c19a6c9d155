"""Transactions that must come before each other: the graph of them, its circles, and what a circle is called.

Owns the names: Adya's (G0, G1c, G-single, G2-item, and G2 where a scan missed a row), with -process or -realtime
where only the order of a client's own transactions, or real time, closes the circle. Does not own how edges follow
from what was read (argosy/testing/checkers/serializability.py). Read next: argosy/testing/workloads/__init__.py.

    ww   the source wrote a version, the target the next one
    wr   the target read what the source wrote
    rw   the source read a version, the target wrote the next one
"""

from collections import deque
from collections.abc import Iterable, Sequence
from enum import Enum
from typing import NamedTuple

from argosy.testing.checkers.history import INFINITY, Operation, Violation

CYCLE_SEARCH_EDGES_MAX = 500  # of one kind, when a circle through one of them is looked for


class EdgeKind(Enum):
    """Why one comes before the other."""

    WW = "ww"
    WR = "wr"
    RW = "rw"
    PROCESS = "process"
    REALTIME = "realtime"


class Edge(NamedTuple):
    """`source` comes before `target`, both numbers of operations. For `WW` `item` and then `later` were written."""

    source: int
    target: int
    kind: EdgeKind
    key: bytes = b""
    item: int = 0
    next_item: int = 0
    from_scan: bool = False  # the source did not find the key in a scan

    def explain(self) -> str:
        """In words."""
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


CYCLE_SEARCHES = (  # through an edge of this kind, and else along these: G0, G1c, G-single, G2
    (EdgeKind.WW, frozenset((EdgeKind.WW,))),
    (EdgeKind.WR, frozenset((EdgeKind.WW, EdgeKind.WR))),
    (EdgeKind.RW, frozenset((EdgeKind.WW, EdgeKind.WR))),
    (EdgeKind.RW, frozenset((EdgeKind.WW, EdgeKind.WR, EdgeKind.RW))),
)
ORDERING_LEVELS = (  # the first that has a circle names it: what fewer orders forbid is the graver anomaly
    ("", frozenset[EdgeKind]()),
    ("-process", frozenset((EdgeKind.PROCESS,))),
    ("-realtime", frozenset((EdgeKind.PROCESS, EdgeKind.REALTIME))),
)


class DependencyGraph:
    """Operations in order of their begin, and who of them comes before whom."""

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
        """One more edge; nobody comes before himself."""
        if source != target:
            self._out_edges[source].append(Edge(source, target, kind, key, item, next_item, from_scan))

    def check(self) -> None:
        """Raise `Violation` with a short circle and its name, if there is any. Adds the edges of clients and time."""
        self._add_process_edges()
        self._add_realtime_edges()
        self._component = _strongly_connected_components([[edge.target for edge in edges] for edges in self._out_edges])
        edges = [edge for edges in self._out_edges for edge in edges if self._is_on_cycle(edge)]
        if edges:
            name, cycle = self._find_anomaly(edges)
            raise Violation(self._format_anomaly(name, cycle))

    def _is_on_cycle(self, edge: Edge) -> bool:
        """Does it lie on a circle?"""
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
        """Whoever ended before another began, without those that follow from the others: a sweep over the intervals.

        `frontier` are those that have ended, and not before the begin of one that has ended since.
        """
        events = [(each.begin, 0, index) for index, each in enumerate(self._operations)]
        events += [(each.end, 1, index) for index, each in enumerate(self._operations) if each.effective_end < INFINITY]
        frontier: list[int] = []
        for _, ends, index in sorted(events):
            if ends:
                begin = self._operations[index].begin
                frontier = [each for each in frontier if self._operations[each].end >= begin]
                frontier.append(index)
            else:
                for before in frontier:
                    self._out_edges[before].append(Edge(before, index, EdgeKind.REALTIME))

    # -- names -----------------------------------------------------------------------------------------------------

    def _find_anomaly(self, edges: Sequence[Edge]) -> tuple[str, list[Edge]]:
        """The gravest anomaly that these make, and a short circle that shows it."""
        for suffix, order in ORDERING_LEVELS:
            if EdgeKind.REALTIME in order:
                found = self._find_realtime_violation(edges)
                if found is not None:
                    return found
            for kind, allowed in CYCLE_SEARCHES:
                cycle = self._shortest_cycle([each for each in edges if each.kind is kind], allowed | order)
                if cycle:
                    return _anomaly_name(cycle, suffix), cycle
        raise AssertionError("a client did two things at once: its own time goes in a circle")

    def _find_realtime_violation(self, edges: Iterable[Edge]) -> tuple[str, list[Edge]] | None:
        """The commonest case, which needs no search: two of them, in an order that real time forbids."""
        operations = self._operations
        for kind in (EdgeKind.WW, EdgeKind.WR, EdgeKind.RW):
            for edge in edges:
                if edge.kind is kind and operations[edge.target].effective_end < operations[edge.source].begin:
                    cycle = [edge, Edge(edge.target, edge.source, EdgeKind.REALTIME)]
                    return _anomaly_name(cycle, "-realtime"), cycle
        return None

    def _shortest_cycle(self, edges: Sequence[Edge], allowed_kinds: frozenset[EdgeKind]) -> list[Edge]:
        """The shortest circle that goes through one of the edges, and else through usable ones only."""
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
        """The shortest way, of fewer than `most` edges; breadth first."""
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
        lines = [f"{name}: no order explains these {len(cycle)} transactions"]
        lines += [f"  T{edge.source} = {self._operations[edge.source]}" for edge in cycle]
        lines += [f"  T{edge.source} → T{edge.target} {edge.kind.value}: {edge.explain()}" for edge in cycle]
        return "\n".join(lines)


TEMPORAL_EDGE_KINDS = (EdgeKind.PROCESS, EdgeKind.REALTIME)


def _collapse_temporal_edges(cycle: Sequence[Edge]) -> list[Edge]:
    """Time is transitive: of its edges in a row one remains. The first edge is not time's."""
    collapsed: list[Edge] = []
    for edge in cycle:
        if collapsed and collapsed[-1].kind in TEMPORAL_EDGE_KINDS and edge.kind in TEMPORAL_EDGE_KINDS:
            kind = EdgeKind.PROCESS if collapsed[-1].kind is edge.kind is EdgeKind.PROCESS else EdgeKind.REALTIME
            collapsed[-1] = Edge(collapsed[-1].source, edge.target, kind)
        else:
            collapsed.append(edge)
    return collapsed


def _anomaly_name(cycle: Sequence[Edge], suffix: str) -> str:
    """Adya's name, and the common one where there is one."""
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
    """For each node a number that all nodes of its strongly connected component share (Tarjan 1972, not recursive)."""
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
