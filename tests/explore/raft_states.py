"""A breadth-first search of all states that three real Raft cores can reach within some `Bounds`.

A sent message stays deliverable forever, which covers loss, duplication and reordering. A state is therefore the
three replicas, and a set of facts: the sent messages, the elections and commits so far, and the unused inputs. A state
needs no visit if another has the same replicas and all of its facts. Each distinct step of a replica runs only once.
The cores run with leases and pre-votes, as in a node. No clock runs: timers and the changes of support are inputs.
"""

import pickle
from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from io import BytesIO
from math import inf
from typing import NamedTuple

from argosy.node.raft.messages import AppendReply, Entry, EntryKind, RaftMessage, Role
from argosy.testing.checkers.history import Violation
from tests.explore.raft_bounds import SEARCHES, Bounds, Input
from tests.explore.raft_support import TimelessCluster, holds_lease
from tests.node.raft.cluster import RaftCluster, RaftNode
from tests.node.raft.single_replica import receive

PENDING_WRITES_MAX = 1  # A slow disk needs a bound, because each copy of a message can add a write.

Facts = int  # a set, with one bit for each fact


@dataclass(frozen=True)
class Delivery:
    """A message for a replica. Its `text` identifies it, because a message cannot be hashed."""

    replica_id: int
    source: int
    text: str
    message: RaftMessage = field(compare=False)


class Elected(NamedTuple):
    """A leader, with the entries of earlier terms in its log."""

    term: int
    leader: int
    log: tuple[Entry, ...]


class Committed(NamedTuple):
    """The entries that a replica knew to be committed in a term."""

    term: int
    log: tuple[Entry, ...]


@dataclass(frozen=True)
class Acknowledged:
    """The entries that a follower has acknowledged to the leader of a term."""

    term: int
    log: tuple[Entry, ...]


@dataclass(frozen=True)
class Leased:
    """The leader of a term holds a lease. Unlike other facts, this can end, so it is derived from each state."""

    term: int


Fact = Input | Delivery | Elected | Committed | Acknowledged | Leased


class State(NamedTuple):
    """The pickled replicas and the facts, with the last step that led there."""

    replicas: tuple[bytes, ...]
    facts: Facts
    previous: "State | None" = None
    cause: Facts = 0


class Step(NamedTuple):
    """A replica after a step, and the facts that the step adds."""

    replica: bytes
    facts: Facts


def search(name: str) -> int:
    """Run one of `SEARCHES`, and return its number of states. An exception has a note with the steps to it."""
    return _Search(SEARCHES[name]()).run()


def sync(cluster: RaftCluster, replica_id: int) -> None:
    """Complete the writes of a slow disk. Unlike other inputs, this may happen any number of times."""
    cluster.sync(cluster.nodes[replica_id])
    cluster.process_ready(cluster.nodes[replica_id])


class _Search:
    def __init__(self, bounds: Bounds) -> None:
        self._bits: dict[Fact, Facts] = {}
        self._facts: dict[Facts, Fact] = {}
        self._causes: dict[int, Facts] = defaultdict(int)  # the inputs and messages of each replica
        self._conflicts: dict[Facts, Facts] = defaultdict(int)
        self._replicas: dict[bytes, bytes] = {}
        self._start = bounds.cluster
        self._promised_epochs: dict[bytes, int] = {}
        self._step = cache(self._run_step)
        self._lease = cache(self._find_lease)
        self._single_use = sum(map(self._bit, bounds.inputs))
        nodes = bounds.cluster.nodes.values()
        syncs = sum(self._bit(Input(each.replica_id, sync)) for each in nodes if each.disk_paused)
        self._first = State(tuple(map(self._freeze, nodes)), self._single_use | syncs | self._observe(bounds.cluster))

    def run(self) -> int:
        seen: dict[tuple[bytes, ...], list[Facts]] = defaultdict(list, {self._first.replicas: [self._first.facts]})
        queue = deque([self._first])
        while queue:
            state = queue.popleft()
            for successor in self._successors(state) if state.facts in seen[state.replicas] else ():
                others = seen[successor.replicas]
                if all(successor.facts & ~each for each in others):
                    others[:] = [each for each in others if each & ~successor.facts] + [successor.facts]
                    queue.append(successor)
        return sum(map(len, seen.values()))

    def _successors(self, state: State) -> list[State]:
        successors = []
        for position, replica in enumerate(state.replicas):
            for cause in _members(state.facts & self._causes[position + 1]):
                try:
                    step = self._step(replica, cause)
                    new_facts = step.facts & ~state.facts
                    if not new_facts and step.replica is replica:
                        continue
                    replicas = (*state.replicas[:position], step.replica, *state.replicas[position + 1 :])
                    self._check(new_facts | self._leases(replicas), state.facts | new_facts)
                except Exception as error:
                    error.add_note(self._describe_path(state, cause))
                    raise
                used = cause & self._single_use
                successors.append(State(replicas, state.facts & ~used | new_facts, state, cause))
                if step.replica is replica and not used:  # This successor can do all that `state` can.
                    return successors[-1:]
        return successors

    def _leases(self, replicas: tuple[bytes, ...]) -> Facts:
        promised_epochs = tuple(self._promised_epochs[each] for each in replicas)
        return sum({self._lease(each, promised_epochs) for each in replicas})

    def _find_lease(self, replica: bytes, promised_epochs: tuple[int, ...]) -> Facts:
        raft = pickle.loads(replica).raft
        return self._bit(Leased(raft.term)) if holds_lease(raft, promised_epochs) else 0

    def _run_step(self, replica: bytes, cause: Facts) -> Step:
        """Step a copy of a replica, in a cluster of its own that has the checks of a single replica."""
        event = self._facts[cause]
        cluster = _DurableCluster(voters=0)
        cluster.cuts = self._start.cuts
        cluster.snapshots = self._start.snapshots
        cluster.read_min_indexes = self._start.read_min_indexes
        node = cluster.nodes[event.replica_id] = pickle.loads(replica)
        if isinstance(event, Delivery):
            receive(node.raft, event.source, event.message)
            cluster.process_ready(node)
        else:
            event.action(cluster, event.replica_id)
        if len(node.pending_writes) > PENDING_WRITES_MAX:
            return Step(replica, 0)
        return Step(self._freeze(node), self._observe(cluster))

    def _freeze(self, node: RaftNode) -> bytes:
        """Return the same pickle for all replicas that are equal apart from their timers, which only inputs expire."""
        raft = node.raft
        raft.deadline, raft.election_timeout, raft.campaign_scheduled = inf, 0.0, False
        contents = BytesIO()
        pickler = pickle.Pickler(contents)
        pickler.fast = True  # Without a memo, the bytes do not depend on which equal objects are identical.
        pickler.dump(node)
        replica = self._replicas.setdefault(contents.getvalue(), pickle.dumps(node))
        self._promised_epochs[replica] = node.promised_epoch
        return replica

    def _observe(self, cluster: RaftCluster) -> Facts:
        facts: list[Fact] = [Delivery(target, source, repr(each), each) for source, target, each in cluster.queue]
        for raft in map(cluster.raft, cluster.nodes):
            compacted = [self._start.committed[index + 1] for index in range(raft.log.offset)]
            log = (*compacted, *raft.log.entries)
            if raft.applied == len(log):
                applied = cluster.nodes[raft.replica_id].configuration
                assert raft.configuration == applied, "a replica must use the last configuration that it has received"
            facts += [Committed(raft.term, log[: index + 1]) for index in range(raft.commit)]
            for _, _, message in cluster.queue:
                if isinstance(message, AppendReply) and message.term == raft.term:
                    facts.append(Acknowledged(raft.term, log[: message.matched]))
            if raft.role is Role.LEADER:
                kinds = [each.kind for each in log[raft.commit :] if each.term == raft.term]
                assert kinds.count(EntryKind.CONFIGURATION) <= 1, "a leader must change one configuration at a time"
                facts.append(Elected(raft.term, raft.replica_id, tuple(each for each in log if each.term < raft.term)))
        return sum(set(map(self._bit, facts)))

    def _bit(self, fact: Fact) -> Facts:
        if fact not in self._bits:
            bit = self._bits[fact] = 1 << len(self._bits)
            self._facts[bit] = fact
            if isinstance(fact, Input | Delivery):
                self._causes[fact.replica_id] |= bit
            for other, other_bit in self._bits.items():
                if _broken_property(fact, other):
                    self._conflicts[bit] |= other_bit
                    self._conflicts[other_bit] |= bit
        return self._bits[fact]

    def _check(self, new_facts: Facts, facts: Facts) -> None:
        for bit in _members(new_facts):
            for other_bit in _members(self._conflicts[bit] & facts):
                one, other = self._facts[bit], self._facts[other_bit]
                raise Violation(f"{_broken_property(one, other)} is broken:\n  {one}\n  {other}")

    def _describe_path(self, state: State, cause: Facts) -> str:
        event = self._facts[cause]
        text = f"from n{event.source} {event.message}" if isinstance(event, Delivery) else event.action.__name__
        earlier = "Steps:" if state.previous is None else self._describe_path(state.previous, state.cause)
        return f"{earlier}\n  n{event.replica_id}: {text}"


class _DurableCluster(TimelessCluster):
    """A cluster that checks every message against its sender's disk, even one that the core sends at once."""

    def send(self, node: RaftNode, target: int, message: RaftMessage) -> None:
        self._check_after_append(node, target, message)
        super().send(node, target, message)


def _broken_property(one: Fact, other: Fact) -> str:
    """Return the property that two facts break together, if any. All but the last are from the paper's figure 3."""
    match one, other:
        case Elected(), Elected() if one.term == other.term and one.leader != other.leader:
            return "election safety"
        case Committed(), Committed() if _diverge(one.log, other.log):
            return "state machine safety"
        case Elected(), Committed() if one.term > other.term and one.log[: len(other.log)] != other.log:
            return "leader completeness"
        case Elected(), Acknowledged() if one.term == other.term and _diverge(one.log, other.log):
            return "log matching"
        case Elected(), Leased() if one.term > other.term:
            return "lease safety"
        case Committed() | Acknowledged() | Leased(), Elected():
            return _broken_property(other, one)
    return ""


def _diverge(one: tuple[Entry, ...], other: tuple[Entry, ...]) -> bool:
    return one[: len(other)] != other[: len(one)]


def _members(facts: Facts) -> Iterator[Facts]:
    while facts:
        lowest = facts & -facts
        yield lowest
        facts ^= lowest
