"""A client of a cluster, sans-IO: flows on one side, frames on the other.

Owns links by node, what waits for a dial, and the frame of requests that each step sends on each link. The same
`step(now, events) -> Effects` as a host's, so that a driver of sockets, a thread or the simulator can run it.
Does not own sockets or clocks (argosy/remote.py) nor what the flows do (txn/database.py). Read next: txn/database.py.
"""

from collections.abc import Callable, Sequence
from typing import Any

from node.codec import encode
from node.config import CONTROL_GROUP, DIAL_SLOW_SECONDS
from node.errors import Malformed
from node.flow import HEAVY_BYTES, HERE, Done, Flow, Flows, Send
from node.frame import unpacked
from node.heartbeat import BEAT_SECONDS, RECEIVING, FailureDetector
from node.inbox import read_replies
from node.messages import OVERLOADED, Busy, NotLeader
from node.passing import Row, around
from node.ports import (
    HEARTBEAT,
    REPLIES,
    REQUESTS,
    Effects,
    Frame,
    Hello,
    Kind,
    LinkDown,
    LinkUp,
    Receiving,
    Role,
    Unsent,
)
from ranges.directory import Directory
from ranges.keys import SUBSTEP_BITS
from ranges.placement.config import TICKS_PER_REQUEST_MAX
from ranges.placement.messages import Lookup, Ticks, TicksAre
from ranges.router import Router
from txn.window import SendWindows

DIAL_AGAIN_SECONDS = 0.2
DIAL_SECONDS = 5.0  # a dial that has not come to an end by then is made again
SEED_SECONDS = 1.0  # a seed that is silent for so long is not waited for alone: the next one is dialled, too
RENEW_SECONDS = 10.0  # between two questions where group 0 is by now, of a client that works
WAITING_REQUESTS_MAX = 10_000  # for one node that is being dialled
SEED = 0  # as the node of a dial: whoever lives at a seed's address
SHARED_MAX = 1_000  # messages with ticks for several that are not answered; what comes for an older one is dropped
# A node buffers a frame until it is complete, for each of its clients. A frame therefore ends after so many bytes.
FRAME_BYTES = 256 << 10

Asker = tuple[int, int]  # a flow's copy, and how many ticks it wants


class Client:
    """Flows, a router, and links.

    1. A copy leaves at most once. One that never left is answered with `NotLeader`, which is definite; one that left
       on a link that is gone is silence.
    2. All ticks that are asked for in one step of one node are one message, which leaves in that step (O3).
    3. It stays with the cluster that it met first: what it knows of ticks and routes is of no other.
    4. As long as it works it hears where group 0 is, so that all nodes that it knew may be replaced one by one.
    5. While there is no link to a node any more, others pass on what is for it: theirs to it may stand. The same holds
       while its link is suspect (node/heartbeat.py), and once a dial has taken DIAL_SLOW_SECONDS.
    6. A seed that answers may know only nodes that are gone: then each of the others is dialled once, too.
    7. Requests pass through a send window (txn/window.py), except those for timestamps and routes, which others need.
    """

    def __init__(self, seeds: Sequence[str], chance: Callable[[], float], cluster: bytes = b"") -> None:
        self.cluster = cluster
        self.flows = Flows(self._send)
        self.directory = Directory()
        self.router = Router(self.directory, chance, lambda: self.flows.now)
        self.router.near = self._near
        self._seeds = tuple(seeds)
        self._seed = 0
        self._seeding = 0  # dials to seeds that are under way
        self._link_of: dict[int, int] = {}
        self._node_of: dict[int, int] = {}
        self._outgoing: dict[int, list[Row]] = {}
        self._waiting: dict[int, list[Row]] = {}
        self._dial_from: dict[int, float] = {}
        self._lost: set[int] = set()  # nodes to which a link or a dial came to its end, and none has come since
        self._renew_at = float("inf")
        self._unsent: list[Row] = []
        self._fresh: list[tuple[Flow[Any], Done | None]] = []
        self._ticking: dict[int, list[Asker]] = {}
        self._shared: dict[int, list[Asker]] = {}
        self._slow_at: dict[int, float] = {}  # when the dial to a node that is not lost counts as slow
        self._detector = FailureDetector()
        self._windows = SendWindows(self.flows, self._send_row, chance)
        self.flows.on_silence = self._windows.finish

    # -- the caller's side -------------------------------------------------------------------------------------------

    def start(self, flow: Flow[Any], done: Done | None = None) -> None:
        """Run a flow from the next step on; `done(result, error)` is called within a step."""
        self._fresh.append((flow, done))

    @property
    def wake_at(self) -> float:
        """When `step` must be called next even if nothing happens, in seconds of the caller's clock."""
        if self._fresh or self._unsent:
            return self.flows.now
        first = self.flows.wake_at
        if self._detector.wake_at < first:
            first = self._detector.wake_at
        if self._windows.backlogged:
            first = min(first, self._windows.wake_at)
        if not self._waiting:
            return first
        return min(first, *self._slow_at.values(), *[self._dial_from.get(node, 0.0) for node in self._waiting])

    def hello(self) -> Hello:
        """What a client says first on a link."""
        return Hello(Role.CLIENT, self.cluster, 0, 0, "", self.directory.control_nodes())

    def connected(self) -> bool:
        """Is there a link to any node?"""
        return bool(self._node_of)

    def unreached(self) -> tuple[tuple[int, str], ...]:
        """(node, address) of group 0's members that there is no link to."""
        return tuple(row for row in self.directory.control_nodes() if row[0] not in self._link_of)

    def _near(self, nodes: Sequence[int]) -> int:
        """The node that was reached first, if it is one of these, or else one of them that there is a link to."""
        first = self._node_of.get(self._link_of.get(HERE, -1), 0)
        return first if first in nodes else next((node for node in nodes if node in self._link_of), 0)

    # -- the driver's side -------------------------------------------------------------------------------------------

    def step(self, now: float, events: Sequence[Any]) -> Effects:
        """Take what happened; return what to do. Never blocks."""
        effects, flows = Effects(), self.flows
        flows.now = now
        for event in events:
            kind = type(event)
            if kind is Frame:
                self._on_frame(event, effects)
            elif kind is LinkUp:
                self._on_link_up(event, effects)
            elif kind is Receiving or kind is Unsent:
                self._on_transfer(event)
            else:
                assert kind is LinkDown, f"a client was told {event!r}, which is none of its events"
                self._on_link_down(event)
        if now >= self._detector.wake_at:
            effects.sends += [(link, HEARTBEAT, missed) for link, missed in self._detector.beat(now)]
        if self._slow_at:
            self._bypass_slow_dials(now)
        if self._windows.backlogged:
            self._windows.release()  # before the timeouts, which must not take a queued request for an unanswered one
        if flows.wake_at <= now:
            flows.step(now)
            if self._windows.backlogged:
                self._windows.release()
        if self._fresh and now >= self._renew_at:
            self._renew_at = now + RENEW_SECONDS
            self._fresh.append((self.router.renew(), None))
        while self._fresh or self._unsent or self._ticking:
            fresh, self._fresh = self._fresh, []
            for flow, done in fresh:
                flows.start(flow, done)
            unsent, self._unsent = self._unsent, []
            for copy, group, *_ in unsent:
                self._replied(copy, NotLeader(group, 0))
            if self._ticking:
                self._ask_ticks()
        if self._outgoing:
            for link, rows in self._outgoing.items():
                if len(rows) == 1:
                    effects.sends.append((link, REQUESTS, tuple(rows)))
                else:
                    _add_frames(effects, link, rows)
                self._detector.expect(link, now)
            self._outgoing = {}
        if self._waiting:
            self._dial(now, effects)
        return effects

    def _on_frame(self, frame: Frame, effects: Effects) -> None:
        link, kind, payload = frame.link, frame.kind, frame.payload
        self._detector.clear(link)
        if kind != HEARTBEAT:
            self._on_replies(link, kind, payload, effects)
        elif payload == RECEIVING:
            self.flows.note_busy(self._node_of.get(link, HERE))
        self._watch(link)

    def _watch(self, link: int) -> None:
        """Keep watching a link while replies are outstanding, because some requests take seconds."""
        if self._windows.awaits(self._node_of.get(link, -1)):
            self._detector.expect(link, self.flows.now)

    def _on_transfer(self, event: Receiving | Unsent) -> None:
        """Count the progress of a large frame as a reason to wait longer for the replies behind it."""
        if isinstance(event, Receiving):
            self._detector.clear(event.link)
            self._watch(event.link)
        elif self.flows.now - event.moved > BEAT_SECONDS:
            return
        self.flows.note_busy(self._node_of.get(event.link, HERE))

    def _on_replies(self, link: int, kind: int, payload: Any, effects: Effects) -> None:
        try:
            if kind == REPLIES:
                replies = read_replies(payload)
            elif kind == Kind.RETURNED:
                replies, payload = [(row[0], OVERLOADED) for row in unpacked(REQUESTS, payload)], ()
            else:
                raise Malformed(f"a client was sent a frame of kind {kind}")
        except Malformed:
            effects.hangups.append(link)
            return
        size = 0
        for _, body in payload:
            size += len(body)
        if size >= HEAVY_BYTES:
            self.flows.weigh(self._node_of.get(link, HERE), size)
        for copy, reply in replies:
            self._replied(copy, reply)

    def _replied(self, copy: int, reply: Any) -> None:
        askers = self._shared.pop(copy, None)
        if askers is None:
            if type(reply) is Busy and reply.overloaded and self._windows.requeue(copy):
                return
            self._windows.finish(copy)
            self.flows.replied(copy, reply)
            return
        place = 0
        for each, count in askers:
            mine = TicksAre(reply.first + (place << SUBSTEP_BITS)) if type(reply) is TicksAre else reply
            self.flows.replied(each, mine)
            place += count

    def _on_link_up(self, event: LinkUp, effects: Effects) -> None:
        hello, link = event.hello, event.link
        self.cluster = self.cluster or hello.cluster
        if hello.cluster != self.cluster:
            effects.hangups.append(link)
            return
        self.directory.learn_control(hello.routes)
        self.directory.learn_addresses(((hello.node, hello.address),))
        self._renew_at = min(self._renew_at, self.flows.now + RENEW_SECONDS)
        self._link_of[hello.node] = link
        self._lost.discard(hello.node)
        self._slow_at.pop(hello.node, None)
        self._node_of[link] = hello.node
        self._seeding = 0
        self._link_of.setdefault(HERE, link)
        self._dial_from.pop(hello.node, None)
        self._dial_from.pop(SEED, None)
        for node in (hello.node, SEED):
            rows = self._waiting.pop(node, None)
            if rows:
                self._outgoing.setdefault(link, []).extend(rows)

    def _on_link_down(self, event: LinkDown) -> None:
        node = self._node_of.pop(event.link, event.node)
        self._lost.add(node)
        self._slow_at.pop(node, None)
        self._detector.clear(event.link)
        if event.link == -1:
            if node == SEED:
                self._seeding = max(0, self._seeding - 1)
                if self._seeding:
                    return  # another one may still answer what waits
            self._dial_from[node] = self.flows.now + DIAL_AGAIN_SECONDS
            self._unsent += self._waiting.pop(node, ())
            return
        self._renew_at = self.flows.now  # it may have been replaced
        self._unsent += self._outgoing.pop(event.link, ())
        for known in (node, HERE):
            if self._link_of.get(known) == event.link:
                del self._link_of[known]
                self.flows.lost(known)
        if self._node_of:
            self._link_of.setdefault(HERE, next(iter(self._node_of)))

    # -- sending -----------------------------------------------------------------------------------------------------

    def _send(self, copy: int, wish: Send) -> None:
        if type(wish.message) is Ticks:
            self._ticking.setdefault(wish.node, []).append((copy, wish.message.count))
        elif type(wish.message) is Lookup:
            self._send_row(wish.node, (copy, wish.group, wish.span, encode(wish.message)))
        else:
            self._windows.submit(wish.node, (copy, wish.group, wish.span, encode(wish.message)))

    def _ask_ticks(self) -> None:
        asking, self._ticking = self._ticking, {}
        for node, askers in asking.items():
            some: list[Asker] = []
            wanted = 0
            for asker in askers:
                if wanted + asker[1] > TICKS_PER_REQUEST_MAX:
                    self._send_ticks(node, some, wanted)
                    some, wanted = [], 0
                some.append(asker)
                wanted += asker[1]
            self._send_ticks(node, some, wanted)

    def _send_ticks(self, node: int, askers: list[Asker], wanted: int) -> None:
        """One message for all of them; the copy of the first one stands for it."""
        copy = askers[0][0]
        if len(askers) > 1:
            self._shared[copy] = askers
            if len(self._shared) > SHARED_MAX:
                del self._shared[next(iter(self._shared))]
        self._send_row(node, (copy, CONTROL_GROUP, 0, encode(Ticks(wanted))))

    def _send_row(self, node: int, row: Row) -> None:
        if len(row[3]) >= HEAVY_BYTES:
            self.flows.weigh(node, len(row[3]))
        link = self._link_of.get(node)
        if link is not None:
            if link in self._detector.suspects and self._proxy(node, row):
                return
            if node == HERE and self._seeds and self._seed % len(self._seeds) and self.router.has_rested:
                self._waiting.setdefault(SEED, [])  # nobody who is known answers: another seed may know others
            rows = self._outgoing.get(link)
            if rows is None:
                self._outgoing[link] = [row]
            else:
                rows.append(row)
            return
        waiting = self._waiting.setdefault(node, [])
        if node in self._lost and self._proxy(node, row):  # 5; it is dialled all the same
            return
        if len(waiting) < WAITING_REQUESTS_MAX:
            waiting.append(row)
        else:
            self._unsent.append(row)

    def _proxy(self, node: int, row: Row) -> bool:
        """Send a request through another node. Returns False if no link is fit for that, and then dials others."""
        links = [link for link in self._node_of if link not in self._detector.suspects]
        if not links:
            for other, _ in self.unreached():
                self._waiting.setdefault(other, [])
            return False
        link, row = (links[0], row) if node == HERE else around(node, row, links)
        self._outgoing.setdefault(link, []).append(row)
        return True

    def _bypass_slow_dials(self, now: float) -> None:
        for node in [node for node, at in self._slow_at.items() if at <= now]:
            del self._slow_at[node]
            self._lost.add(node)
            self._waiting[node] = [row for row in self._waiting.get(node, []) if not self._proxy(node, row)]

    def _dial(self, now: float, effects: Effects) -> None:
        """Have nodes dialled for which something waits; what cannot be sent anywhere is told so."""
        for node in list(self._waiting):
            if now < self._dial_from.get(node, 0.0):
                continue
            patience = DIAL_SECONDS
            if node == SEED and self._seeds:
                address: str | None = self._seeds[self._seed % len(self._seeds)]
                self._seed += 1
                self._seeding += 1
                if self._seed % len(self._seeds):  # each is dialled once before any is dialled again
                    patience = SEED_SECONDS
            else:
                address = self.directory.address(node)
            if address is None:
                self._unsent += self._waiting.pop(node)
                continue
            self._dial_from[node] = now + patience
            if node != SEED and node not in self._lost:
                self._slow_at[node] = now + DIAL_SLOW_SECONDS
            effects.dials.append((node, address))


def _add_frames(effects: Effects, link: int, rows: list[Row]) -> None:
    """Add the requests for one link to `effects`, in frames of about FRAME_BYTES."""
    first = size = 0
    for place, row in enumerate(rows):
        if size >= FRAME_BYTES:
            effects.sends.append((link, REQUESTS, tuple(rows[first:place])))
            first, size = place, 0
        size += len(row[3])
    effects.sends.append((link, REQUESTS, tuple(rows[first:])))
