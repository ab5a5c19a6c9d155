"""The way of a snapshot: dump, chunks, offer, restore (Raft paper section 7).

Owns what is under way of snapshots, out of this node and into it. Does not own replicas (replicas.py) nor when a
follower needs one: the core says so. Read next: node/state.py.
"""

from collections import defaultdict, deque
from dataclasses import dataclass, field

from node.config import (
    CONTROL_GROUP,
    DUMP_RETRY_SECONDS,
    INCOMING_SECONDS,
    SNAPSHOT_CHUNKS_AHEAD,
    SNAPSHOTS_AT_ONCE,
    TAKEN_LOOK_SECONDS,
)
from node.context import PeerLinks, StoreContext
from node.flow import Flow, Send, Sleep
from node.group import Group
from node.machine import Machine
from node.mark import decode_mark, encode_mark
from node.messages import AskProgress
from node.ports import Assembly, Dumped, StatePort
from node.raft.messages import Configuration, NotRestored, Position, Restored, Role, SnapshotOffer, SnapshotSent
from node.raft.progress import Sending
from node.replicas import Replicas, machines


@dataclass(eq=False, slots=True)
class _Outgoing:
    """A snapshot that a follower needs, as the core asked for it in this term."""

    group: Group
    term: int
    follower: int
    node: int  # the follower's
    span: tuple[bytes, bytes] = (b"", b"")  # whose rows are dumped


@dataclass(slots=True)
class _Incoming:
    """A snapshot on its way in: chunks in order, then the mark, which stays empty unless all of them have come."""

    source: int
    index: int
    fed: float  # when something of it came last
    chunks: list[bytes] = field(default_factory=list)
    mark: bytes = b""


class Snapshots:
    """The snapshots of one node that are under way.

    1. Two replicas on one node never overlap: a snapshot whose span another machine here holds is not taken, unless
       it holds all that this one was merged into: then the one goes in the same commit (traps 15).
    2. A snapshot is restored whole or not at all. Some of its chunks may be missed: an earlier one was being
       restored as they came, or its offer came twice. So each says of which index it is, and the mark's place is
       -1 - the number of chunks before it.
    3. A large one never fills a link, nor holds up for long what else goes by it: the next chunks leave when the
       follower's node has answered a question that left after those before them.
    4. Few are under way to one node at once: if it comes back it may need those of all its ranges, and holds what has
       come. No other node waits for that: on a full disk nothing becomes durable for as long as it is full.
    """

    def __init__(
        self, host: StoreContext, peers: PeerLinks, replicas: Replicas, state: StatePort, assembly: Assembly
    ) -> None:
        self._host = host
        self._peers = peers
        self._assembly = assembly
        self._replicas = replicas
        self._state = state
        self._dumps: dict[int, _Outgoing] = {}  # by ticket
        self._due: defaultdict[int, deque[_Outgoing]] = defaultdict(deque)  # by node
        self._busy: list[int] = []  # the node of each that is under way
        self._tickets = 0
        self._incoming: dict[int, _Incoming] = {}
        self._offers: dict[int, tuple[Position, Configuration, list[int]]] = {}

    def begin(self, group: Group, follower: int) -> None:
        """A follower needs a snapshot: dump the span, aside, when its turn has come."""
        out = _Outgoing(group, group.raft.term, follower, group.node_of(follower))
        if group.number == CONTROL_GROUP:
            self._due[out.node].appendleft(out)
        else:
            self._due[out.node].append(out)
        self._next(out.node)

    def _next(self, node: int) -> None:
        """Begin those for a node whose turn it is; group 0 waits for nobody."""
        due, host = self._due[node], self._host
        while due and (self._busy.count(node) < SNAPSHOTS_AT_ONCE or due[0].group.number == CONTROL_GROUP):
            out = due.popleft()
            group = out.group
            if host.settings.leases and not group.raft.support.runs(node, host.now):
                self._sent(out, None)  # others would wait for its silence
            elif self._leads(out):
                assert group.machine is not None, "a leader has a machine"
                self._busy.append(node)
                self._tickets += 1
                self._dumps[self._tickets] = out
                out.span = group.machine.span()
                self._state.dump(self._tickets, group.number, *out.span)
        if not due:
            del self._due[node]

    def dumped(self, event: Dumped) -> None:
        """The rows are there: send them, then let the core offer them."""
        self._host.start(self._hand_on(self._dumps.pop(event.ticket), event))

    def _hand_on(self, out: _Outgoing, found: Dumped) -> Flow[None]:
        """Without a mark there was no room for the rows."""
        if not found.mark:
            yield Sleep(DUMP_RETRY_SECONDS)
        base = self._base(out, found) if found.mark and self._leads(out) else None
        if base is None:
            self._sent(out, None)
        else:
            yield from self._send(out, base, found)
        self._busy.remove(out.node)
        self._next(out.node)

    def _base(self, out: _Outgoing, found: Dumped) -> Position | None:
        """Where the rows stand; None if they cannot be used, as where the log does not go on from there any more."""
        term, machine = out.group.raft.log.term(found.index), out.group.machine
        if term is None:
            return None  # first of all: at 0 the mark is still that of the empty replica which a split has made whole
        assert machine is not None, "a leader has a machine"
        if machine.span_of(decode_mark(found.mark)[2]) != out.span:
            return None  # a split stands between the mark and the span that was asked for: begin anew
        return Position(found.index, term)

    def _send(self, out: _Outgoing, base: Position, found: Dumped) -> Flow[None]:
        """Each chunk is read when its turn has come: together they may be larger than memory. The follower holds all of
        them until they are durable there, which is waited for."""
        group, node, outbox = out.group, out.node, self._peers
        whole, last = True, len(found.chunks)
        for count in range(last + 1):
            if count and count % SNAPSHOT_CHUNKS_AHEAD == 0:
                heard = yield Send(node, group.number, 0, AskProgress(), INCOMING_SECONDS)
                whole = heard is not None and self._leads(out)  # a later leadership sends one of its own
            place, piece = (count, found.chunks[count]) if count < last else (-1 - last, found.mark)
            row = (group.number, group.replica, out.follower, place, piece, base.index)
            if not (whole and outbox.snapshot(node, row)):
                self._sent(out, None)
                return
        self._sent(out, base)
        while last > 1 and heard is not None and self._is_awaited(out):
            yield Sleep(TAKEN_LOOK_SECONDS)
            heard = yield Send(node, group.number, 0, AskProgress(), INCOMING_SECONDS)

    def _is_awaited(self, out: _Outgoing) -> bool:
        """Whether a follower has yet to say that it holds what it was offered, or that it needs another snapshot.

        Without a link to it others may answer in its place (node/passing.py), and what it held on the way is gone.
        """
        lead = out.group.raft.leadership if self._leads(out) and out.node in self._peers.link_of else None
        standing = None if lead is None else lead.standing(out.follower)
        return standing is not None and standing.sending is Sending.PROBE

    def _sent(self, out: _Outgoing, base: Position | None) -> None:
        """Tell the core, if it still leads as it did when it asked: the snapshot is on its way, or (None) is not."""
        if self._leads(out):
            self._host.touch(out.group)
            out.group.raft.step(SnapshotSent(out.follower, base))

    def _leads(self, out: _Outgoing) -> bool:
        raft = out.group.raft
        return self._replicas.holds(out.group) and raft.role == Role.LEADER and raft.term == out.term

    def take_chunk(self, row: tuple[int, int, int, int, bytes, int]) -> None:
        """A chunk of rows, or (place < 0) the mark that ends them."""
        number, source, target, place, chunk, index = row
        group = self._replicas.groups.get(number)
        if group is None or group.replica != target or group.restoring:
            return
        incoming = self._incoming.get(number)
        if place == 0 or place == -1:  # the first of all, or all there is
            incoming = self._incoming[number] = _Incoming(source, index, self._host.now)
            self._host.start(self._forget_unless_fed(number, incoming))
        if incoming is None or (incoming.source, incoming.index) != (source, index):
            return
        incoming.fed = self._host.now
        if place == -1 - len(incoming.chunks):
            incoming.mark = chunk
        elif place == len(incoming.chunks):
            incoming.chunks.append(chunk)

    def _forget_unless_fed(self, number: int, incoming: _Incoming) -> Flow[None]:
        """What is never offered is not kept for ever."""
        while self._incoming.get(number) is incoming:
            left = incoming.fed + INCOMING_SECONDS - self._host.now
            if left <= 0:
                del self._incoming[number]
            else:
                yield Sleep(left)

    def take_offer(self, group: Group, offer: SnapshotOffer) -> None:
        """Restore what has come, unless another replica's span would overlap (traps 15)."""
        base, number = offer.base, group.number
        incoming = self._incoming.pop(number, None)
        if incoming is None or not incoming.mark or incoming.index != base.index:
            group.raft.step(NotRestored())  # the chunks went by another link than the offer, and were lost with it
            return
        _, configuration, machine, _ = decode_mark(incoming.mark)
        made = self._assembly.machine(number, machine, self._state)
        first, last = made.span()
        others = [
            pair for pair in machines(self._replicas.groups) if pair[0] is not group and _overlap(first, last, pair[1])
        ]
        if not all(made.replaces(other) for _, other in others):
            group.raft.step(NotRestored())
            return
        gone = [(each.number, self._replicas.leave(each, each.replica)) for each, _ in others]
        group.restoring = True
        self._offers[number] = (base, configuration, [other for other, _ in gone])
        group.machine, group.marked = made, None  # it counts its moves anew: whatever it says next is to be stored
        mark = encode_mark(group.replica, configuration, machine, base)
        self._state.restore(number, base.index, mark, first, last, incoming.chunks, gone)

    def restored(self, number: int) -> None:
        """The snapshot is durable: the machine begins from it, and the log after it."""
        group = self._replicas.groups.get(number)
        if number not in self._offers:
            return
        base, configuration, gone = self._offers.pop(number)
        for other in gone:
            self._replicas.flushed(other, 0)
        if group is None:
            return
        group.restoring = False
        group.flushed = base.index
        group.configuration = configuration
        assert group.machine is not None, "set when the offer was taken"
        group.machine.configuration = configuration
        group.machine.restore(group.machine.mark())
        self._host.touch(group)
        group.raft.step(Restored(base, configuration))


def _overlap(first: bytes, last: bytes, other: Machine) -> bool:
    start, end = other.span()
    return first < end and start < last
