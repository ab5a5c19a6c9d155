"""From a key to the replica that leads its range, whatever has moved meanwhile.

Owns sending a message again: to the leader that a refusal names, to the next replica on silence, under a new span
version after a split; and the count of its copies, by which a caller knows what may still happen (F2, F3, M4).
The link delivers a copy at most once, so a copy with a definite reply is done for. Flows only; the fast path of a
caller with a known route is one `Send` of its own. Does not own what a reply means (txn/). Read next: txn/settling.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, TypeVar

from node.config import CONTROL_GROUP
from node.flow import BUSY_SECONDS_MAX, HERE, Flow, Send
from node.messages import Busy, NoGroup, NotLeader
from ranges.descriptor import Descriptor
from ranges.directory import Directory
from ranges.keys import FIRST_KEY
from ranges.messages import NotYet, StaleSpan
from ranges.pace import TRY_SECONDS_MAX, Pace, Pauses
from ranges.placement.messages import Lookup, RoutesAre, Ticks, TicksAre

TRY_SECONDS = 0.8  # for one copy, more behind many bytes; a dead leader costs no more before others are asked
LATE_SECONDS = BUSY_SECONDS_MAX + 1.0  # a wait that ends later than this has seen the whole process stand still
WRITES_PER_SECOND = 10_000  # of one message, at least
LOOKUP_RANGES = 64  # descriptors asked for at once
SILENT_SECONDS = 10.0  # for which somebody who was silent is asked last, unless it answers
RESTED_SECONDS = 5.0  # without a timestamp that was told
RENEW_SECONDS_MAX = 3_600.0  # a plain client hears an answer with its next operation, whenever that is

T = TypeVar("T")

ONE_TICK = Ticks(1)
MOVED = StaleSpan(())  # as a reply of `call`: the span version is no longer that of the first copy
ROUTING = frozenset((NotLeader, NoGroup, Busy, NotYet, StaleSpan))  # what a caller never sees, but for MOVED


@dataclass(slots=True)
class Call:
    """What came of a message's copies.

    `reply` is the last one's answer, None if nobody answered in time. `open` counts the copies without a definite
    reply: each may be carried out at any later time. `span` is the largest span version that one was sent under.
    """

    reply: Any = None
    open: int = 0
    span: int = 0
    why: str = ""  # why a leader took nothing, for people: a full disk, or too much to do


def _none_of(nodes: Sequence[int]) -> int:
    return 0


def _missed(group: int, reply: Any) -> int | None:
    """The group, if a copy has not met its leader."""
    return group if reply is None or type(reply) is NotLeader else None


def seconds_for(writes: int) -> float:
    """For one copy with so many writes: another one, sent before they are done, is as much work again."""
    return TRY_SECONDS + writes / WRITES_PER_SECOND


def one(_: object) -> int:
    """The size of an item for `Router.group`, where they are only to be counted."""
    return 1


class Router:
    """Sends to whoever leads.

    1. Every copy that leaves is counted in its `Call` before it leaves.
    2. `told` is the largest timestamp that came back, whatever it was an answer to (C2a's `born`); it never falls.
    3. `near` says which of some nodes is the nearest, 0 if that is none of them; whoever knows sets it.
    4. A node that was silent once leads nothing until somebody names it, and is asked last until it answers, or for
       SILENT_SECONDS: it would cost as much for each range.
    """

    __slots__ = ("_heard", "_pauses", "_silent", "chance", "directory", "near", "now", "told")

    def __init__(self, directory: Directory, chance: Callable[[], float], now: Callable[[], float]) -> None:
        self.directory = directory
        self.chance = chance
        self.now = now
        self._pauses = Pauses(chance, now)
        self.told = 0
        self._heard = -inf  # when it last rose
        self._silent: dict[int, float] = {}  # nodes, and until when they are asked last
        self.near: Callable[[Sequence[int]], int] = _none_of

    def hear(self, timestamp: int) -> None:
        """A timestamp was told: everything handed out later is larger."""
        if timestamp > self.told:
            self.told = timestamp
            self._heard = self.now()

    @property
    def has_rested(self) -> bool:
        """Is `told` old? Whoever looks for a version of that time or later may find very many of a key."""
        return self.now() - self._heard > RESTED_SECONDS

    def _pace(self, seconds: float = TRY_SECONDS) -> Pace:
        return Pace(self.chance, seconds, {node for node, until in self._silent.items() if until > self.now()})

    def _has_answered(self, group: int, node: int) -> None:
        self._silent.pop(node, None)
        self._pauses.found(group)
        if node != HERE:
            self.directory.lead(group, node)

    def _was_silent(self, group: int, node: int) -> None:
        self._silent[node] = self.now() + SILENT_SECONDS
        if self.directory.leaders.get(group) == node:
            self.directory.depose(node)

    def note(self, descriptor: Descriptor, node: int, reply: Any) -> None:
        """A copy that its caller sent by itself came to nothing there: the next one shall go elsewhere."""
        group = descriptor.group
        if reply is None:
            self._was_silent(group, node)
        if reply is None or type(reply) is NoGroup:
            others = [each.node for each in descriptor.replicas if each.node != node]
            self.directory.lead(group, others[int(self.chance() * len(others))] if others else 0)
        elif type(reply) is NotLeader:
            self._learn_leader(group, node, reply)
        elif type(reply) is StaleSpan:
            self.directory.learn(reply.descriptors)

    # -- ranges ----------------------------------------------------------------------------------------------------

    def call(
        self,
        key: bytes,
        message: Any,
        seconds: float,
        *,
        call: Call | None = None,
        follow: bool = True,
        above_span: int = 0,
        try_seconds: float = TRY_SECONDS,
    ) -> Flow[Call]:
        """Send to the leader of the range that holds `key` until it is answered or `seconds` are over.

        `follow` False: it stops with MOVED where the span version is not that of the first copy: the message's keys may
        lie in several ranges. `above_span`: only under a larger one (M4). `call` goes on with an earlier call's count.
        """
        call = call or Call()
        call.reply = None
        until, pace = self.now() + seconds, self._pace(try_seconds)
        while True:
            descriptor = self.directory.find(key)
            if descriptor is None or descriptor.span_version <= above_span:
                descriptor = yield from self.locate(key, until - self.now())
            left = until - self.now()
            if left <= 0:
                return call
            if descriptor is None or descriptor.span_version <= above_span:
                yield self._pauses.sleep(pace, until)
                continue
            if not follow and call.span and descriptor.span_version != call.span:
                call.reply = MOVED
                return call
            node = self.directory.leaders.get(descriptor.group, 0)
            if not node or node in pace.silent:
                node = pace.next_node(node, tuple([each.node for each in descriptor.replicas]))
            call.span = max(call.span, descriptor.span_version)
            call.open += 1
            reply = yield Send(node, descriptor.group, descriptor.span_version, message, min(pace.seconds, left))
            until += self._slept(until - left + min(pace.seconds, left))
            if reply is not None:
                call.open -= 1
                if type(reply) not in ROUTING:
                    self._has_answered(descriptor.group, node)
                    call.reply = reply
                    return call
            if (yield from self._mend(call, pace, key, descriptor, node, reply)):
                yield self._pauses.sleep(pace, until, _missed(descriptor.group, reply))
            if not follow and type(reply) is StaleSpan:
                call.reply = MOVED
                return call

    def _slept(self, due: float) -> float:
        """For how long this process stood still, as with its machine's lid closed, if a wait until `due` ends now: then
        nobody was asked, so the time for an answer is longer by that."""
        late = self.now() - due
        return late if late > LATE_SECONDS else 0.0

    def _mend(self, call: Call, pace: Pace, key: bytes, descriptor: Descriptor, node: int, reply: Any) -> Flow[bool]:
        """Learn from a copy that was not answered, or sent on its way; whether to pause: the same may come again."""
        group, directory = descriptor.group, self.directory
        match reply:
            case None:
                self._was_silent(group, node)
                if pace.was_silent(node):
                    yield from self.locate(key, TRY_SECONDS)
            case NotLeader(_, other, _):
                known = directory.leaders.get(group, 0)
                self._learn_leader(group, node, reply)
                if not other:  # It may be cut off from the leader, and would delay the next query as well.
                    pace.silent.add(node)
                if pace.was_refused():
                    directory.lead(group, 0)  # former replicas may name each other for ever
                    yield from self.locate(key, TRY_SECONDS)
                elif other and other not in (known, node) and pace.may_jump():
                    return False
            case NoGroup():
                directory.lead(group, 0)
                directory.forget(descriptor)
            case StaleSpan(descriptors):
                directory.learn(descriptors)
                found = directory.find(key)
                if pace.was_refused():
                    yield from self.locate(key, TRY_SECONDS)  # it was split often: not one step for each
                elif found is not descriptor and pace.may_jump():
                    return False
                directory.forget(descriptor)
            case NotYet():  # it is behind, or its range ends in a merge: group 0 hears of that
                directory.lead(group, node)
                yield from self.locate(key, TRY_SECONDS)
            case _:  # Busy: the same one a little later
                call.why = reply.why or "the leader of the range has too much to do"
                directory.lead(group, node)
        return True

    def locate(self, key: bytes, seconds: float) -> Flow[Descriptor | None]:
        """Ask group 0 where the key is; None if it does not say in time."""
        reply = yield from self.control(Lookup(key, LOOKUP_RANGES), seconds)
        if type(reply) is not RoutesAre:
            return None
        self._learn_routes(reply)
        return self.directory.find(key)

    def renew(self) -> Flow[None]:
        """Ask once where group 0 is by now. Silence says nothing of who leads."""
        node = self.directory.leaders.get(CONTROL_GROUP, HERE)
        reply = yield Send(node, CONTROL_GROUP, 0, Lookup(FIRST_KEY, 1), RENEW_SECONDS_MAX)
        if type(reply) is RoutesAre:
            self._learn_routes(reply)
        elif reply is not None:
            self._learn_leader(CONTROL_GROUP, node, reply)

    def _learn_routes(self, reply: RoutesAre) -> None:
        directory = self.directory
        directory.learn_addresses(reply.addresses)
        directory.learn_control(reply.control)
        directory.learn(reply.descriptors)
        for descriptor, node in zip(reply.descriptors, reply.leaders, strict=False):
            if node and descriptor.group not in directory.leaders:
                directory.lead(descriptor.group, node)

    def group(
        self, items: Sequence[T], key: Callable[[T], bytes], size: Callable[[T], int], size_max: int
    ) -> Flow[list[tuple[T, ...]]]:
        """Cut items that ascend by key into runs that lie in one range each and are at most so large.

        A single larger item is a run alone; so is one whose range nobody can tell in time.
        """
        groups: list[tuple[T, ...]] = []
        first, room, end, until = 0, size_max, b"", self.now() + TRY_SECONDS_MAX
        for place, item in enumerate(items):
            own, needs = key(item), size(item)
            if own >= end or room < needs:
                if place > first:
                    groups.append(tuple(items[first:place]))
                first, room = place, size_max
                found = self.directory.find(own)
                if found is None:
                    found = yield from self.locate(own, until - self.now())
                end = own + b"\x00" if found is None else found.end
            room -= needs
        if items:
            groups.append(tuple(items[first:]))
        return groups

    def call_group(self, descriptor: Descriptor, message: Any, seconds: float) -> Flow[Any]:
        """Send to the leader of this very group, under this span version. None: nobody answered in time.

        A `StaleSpan` is handed back: the order was meant for what the group was.
        """
        nodes = tuple(each.node for each in descriptor.replicas)
        return (yield from self._ask(descriptor.group, descriptor.span_version, nodes, message, seconds))

    # -- group 0 ---------------------------------------------------------------------------------------------------

    def control(self, message: Any, seconds: float) -> Flow[Any]:
        """Send to group 0's leader; None if nobody answered in time. Raises ValueError for what breaks a limit."""
        message.check()
        return (yield from self._ask(CONTROL_GROUP, 0, None, message, seconds))

    def ticks(self, count: int = 1, seconds: float = TRY_SECONDS_MAX) -> Flow[int | None]:
        """So many ticks, asked for now (O3): the first, the others follow by whole ticks; None if none came in time."""
        message, directory = ONE_TICK if count == 1 else Ticks(count), self.directory
        reply, node = None, directory.leaders.get(CONTROL_GROUP, 0)
        if node:  # with a known leader one Send, no further layer: every transaction passes here
            first_seconds = min(TRY_SECONDS, seconds)
            reply = yield Send(node, CONTROL_GROUP, 0, message, first_seconds)
            if type(reply) is not TicksAre:
                self._learn_leader(CONTROL_GROUP, node, reply)
                seconds -= first_seconds if reply is None else 0.0
        if type(reply) is not TicksAre:
            reply = yield from self._ask(CONTROL_GROUP, 0, None, message, seconds)
        if type(reply) is not TicksAre:
            return None
        first: int = reply.first
        self.hear(first)
        return first

    def _ask(self, group: int, span: int, nodes: tuple[int, ...] | None, message: Any, seconds: float) -> Flow[Any]:
        directory, until = self.directory, self.now() + seconds
        pace = self._pace()
        while True:
            members = directory.control if nodes is None else nodes
            hint = directory.leaders.get(group, 0)
            left = until - self.now()
            if left <= 0:
                return None
            # All known members of group 0 may be gone: any node, or a client's seed, may know those of today. The one
            # at hand may be as wrong as we are.
            spares = directory.nodes if nodes is None and members else None
            node, patience = pace.next_node(hint, members, spares), pace.seconds
            reply = yield Send(node, group, span, message, min(patience, left))
            until += self._slept(until - left + min(patience, left))
            kind = type(reply)
            if reply is not None and (kind not in ROUTING or kind is StaleSpan):
                self._has_answered(group, node)
                return reply
            if reply is None:
                pace.was_silent(node)
            elif kind is NotLeader and not reply.node:
                pace.silent.add(node)  # it knows nobody, or was not even reached
            self._learn_leader(group, node, reply)
            if kind is NotLeader and reply.node and reply.node not in (hint, node) and pace.may_jump():
                continue
            yield self._pauses.sleep(pace, until, _missed(group, reply))

    def _learn_leader(self, group: int, node: int, reply: Any) -> None:
        """What a copy that was not answered, or sent on its way, says of who leads."""
        kind, directory = type(reply), self.directory
        if reply is None:
            self._was_silent(group, node)
        if kind is NotLeader:
            if reply.address:
                directory.learn_addresses(((reply.node, reply.address),))
            directory.lead(group, reply.node if reply.node != node else 0)
        elif reply is None or kind is NoGroup:
            directory.lead(group, 0)
