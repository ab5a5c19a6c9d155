"""One Raft group on a virtual clock and network, for the lessons in this folder.

Each node is an instance of Argosy's own Raft core. The nodes give each other no support, so there are no leases, and
pre-vote is off. That leaves the algorithm of the Raft paper. Disk writes finish at once.
"""

import heapq
from collections.abc import Callable, Iterable
from itertools import count
from math import inf
from random import Random

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.rows import RaftRow, decode_row

SETTINGS = RaftSettings(pre_vote=False, uninitialized_waits=False)
NODES_MAX = 9
ELECTION_MESSAGES = (m.VoteRequest, m.VoteReply)
LOG_MESSAGES = (m.Append, m.AppendReply, m.AppendReject)


class RaftGroup:
    """Nodes 1 to `size`, and the messages between them. The trace shows the message types in `traced`.

    Election timeouts are random, from 0.6 s to 0.6 * (1 + `spread`) s. A message takes 5 to 15 ms.
    """

    def __init__(self, size: int, seed: int = 1, *, spread: float = 1.0, quiet: bool = False) -> None:
        self.now = 0.0
        self.nodes: dict[int, Raft] = {}
        self.applied: dict[int, list[str]] = {}
        self.confirmed_reads: set[int] = set()
        self.stopped: set[int] = set()
        self.delay: dict[int, float] = {}  # extra seconds for the messages that a node sends
        self.traced: tuple[type, ...] = ()
        self._quiet, self._spread, self._rng = quiet, spread, Random(seed)
        self._blocked: set[tuple[int, int]] = set()
        self._in_flight: list[tuple[float, int, int, int, RaftRow]] = []
        self._sequence = count()
        self._roles: dict[int, tuple[m.Role, int]] = {}
        voters = tuple(m.Member(node, node) for node in range(1, size + 1))
        for member in voters:
            self.add_node(member.node, m.Configuration(1, size + 1, voters))

    def add_node(self, node: int, configuration: m.Configuration = EMPTY_CONFIGURATION) -> None:
        """Start a node with an empty log. Without a configuration, it waits for a leader to add it."""
        self.nodes[node] = Raft(
            node, configuration, m.HardState(0, 0, 0), m.EntryId(0, 0), (), 0, SETTINGS, self._random_timeout, self.now
        )
        self.nodes[node].support.live_until = dict.fromkeys(range(1, NODES_MAX + 1), inf)  # No node seems to be down.
        self.applied[node], self._roles[node] = [], (m.Role.FOLLOWER, 0)

    def _random_timeout(self) -> float:
        return self._rng.random() * self._spread

    def say(self, text: str) -> None:
        """Print one line of the trace."""
        if not self._quiet:
            print(f"{self.now:7.3f}  {text}")

    def show_logs(self) -> None:
        """Print each node's log. `x@2` is the command x from term 2, and `-` is a leader's first, empty entry."""
        for node, raft in self.nodes.items():
            entries = " ".join(f"{_describe(entry)}@{entry.term}" for entry in raft.status().entries)
            self.say(f"  node {node}: term {raft.term}, commit index {raft.commit}, log [{entries}]")

    def partition(self, *sides: Iterable[int]) -> None:
        """Drop all messages between different sides. Without arguments, heal the network."""
        groups = [sorted(side) for side in sides]
        self._blocked = {(a, b) for one in groups for other in groups if one is not other for a in one for b in other}
        self.say(f"the network splits into {' and '.join(map(str, groups))}" if groups else "the network heals")

    def step(self, node: int, event: m.RaftInput) -> None:
        """Give a node one input."""
        raft = self.nodes[node]
        raft.now = self.now
        if refusal := raft.step(event):
            raise RuntimeError(f"node {node} refused {event}: {refusal}")
        self._carry_out(node)

    def propose(self, node: int, command: str) -> None:
        """Append a command to a leader's log."""
        self.say(f"a client sends {command!r} to node {node}")
        self.step(node, m.Propose([command.encode()]))

    def leaders(self) -> list[int]:
        """Return the running nodes that consider themselves leaders, the one with the highest term first."""
        found = [node for node, raft in self.nodes.items() if raft.role == m.Role.LEADER and node not in self.stopped]
        return sorted(found, key=lambda node: -self.nodes[node].term)

    def wait_for_leader(self, among: Iterable[int] = ()) -> int:
        """Run until one of these nodes, or any node, leads and has committed an entry of its term. Returns it."""
        wanted = set(among) or set(self.nodes)

        def serving() -> list[int]:
            return [node for node in self.leaders() if node in wanted and self.nodes[node].can_serve]

        if not self.run(60, until=lambda: bool(serving())):
            raise RuntimeError("no leader was elected in 60 simulated seconds")
        return serving()[0]

    def run(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Deliver messages and fire timers for `seconds`, or until the condition holds. Returns whether it holds."""
        end = self.now + seconds
        while not until():
            due, node = min((raft.deadline, node) for node, raft in self.nodes.items() if node not in self.stopped)
            arrival = self._in_flight[0][0] if self._in_flight else end + 1
            self.now = max(self.now, min(due, arrival, end))
            if min(due, arrival) > end:
                return False
            if arrival <= due:
                self._deliver(*heapq.heappop(self._in_flight)[2:])
            else:
                self.step(node, m.Tick(self.now))
        return True

    def _deliver(self, source: int, target: int, row: RaftRow) -> None:
        if target in self.stopped or (source, target) in self._blocked:
            return
        message = decode_row(row)
        if isinstance(message, self.traced):
            self.say(f"  {source} -> {target}  term {message.term}  {message}")
        raft = self.nodes[target]
        raft.now = self.now
        raft.receive(row)
        self._carry_out(target)

    def _carry_out(self, node: int) -> None:
        """Do what the core asks for: store entries, send messages, apply commands and answer reads."""
        raft = self.nodes[node]
        self._report_role(node)
        has_work = True
        while has_work:
            change, rows, held_rows, rare = raft.take_output()
            first_index, committed = raft.applying + 1, raft.take_committed()
            if change is not None:
                raft.persisted_to(raft.log.last_term, raft.log.last_index)
            for row in (*rows, *held_rows):
                arrival = self.now + self._rng.uniform(0.005, 0.015) + self.delay.get(node, 0.0)
                heapq.heappush(self._in_flight, (arrival, next(self._sequence), node, row[3], row))
            if committed:
                self.applied[node] += [entry.body.decode() for entry in committed if entry.kind == m.COMMAND]
                raft.applied_to(first_index + len(committed) - 1)
            if rare is not None:
                self.confirmed_reads.update(token for token, _ in rare.read_states)
            has_work = bool(change or committed)

    def _report_role(self, node: int) -> None:
        raft = self.nodes[node]
        (old_role, old_term), self._roles[node] = self._roles[node], (raft.role, raft.term)
        if raft.role != old_role or (raft.role == m.Role.CANDIDATE and raft.term != old_term):
            self.say(f"node {node} is a {raft.role.name.lower()} in term {raft.term}")


def _describe(entry: m.Entry) -> str:
    if entry.kind == m.COMMAND:
        return entry.body.decode()
    return "members" if entry.kind == m.EntryKind.CONFIGURATION else "-"
