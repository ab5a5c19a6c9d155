"""Links between simulated nodes and clients: frames in order, with latency; silence, cuts and partitions.

Owns link numbers, what is under way, and which ways are blocked. A blocked way holds its frames back: if it opens in
time they arrive late, else the link dies on both sides, as TCP would have it. Does not own how long a frame takes
(ways.py), time (the world's) nor who speaks.

In half of the worlds TCP reports unacknowledged packets, as on Linux, so heartbeats close a blocked link within a
second (node/heartbeat.py). In the others the link is only suspect until it dies.

Requests, replies and snapshots arrive at most once, as long as their link stands, and in order; but requests and
replies may straggle, as those do that another node passes on (node/passing.py). Raft and support
frames may be lost, and while `shares` says so they also arrive twice, or late and out of order, also after frames
that were sent later. The real link (TCP) does that only where one link takes another's place, but no rule of
node/support.py or node/raft/ stands on the order: stamps, stretches, lives, terms and rounds tell what is old. What
no rule allows for is a frame of a link that has gone, or of a node's former life after a newer one has greeted: a
newer link takes the older one's place, with all that was under way there. Read next: argosy/testing/world.py.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from functools import partial
from heapq import heappush
from random import Random
from typing import TYPE_CHECKING

from argosy.testing.ways import NEAR, Slow
from node.codec import decode
from node.frame import packed, unpacked
from node.heartbeat import reason_to_close
from node.ports import HEARTBEAT, RAFT, REPLIES, SUPPORT, Effects, Frame, Kind, LinkDown, LinkUp
from node.raft.messages import Append
from node.wire import Row, pack_row, unpack_row
from txn.replies import Barred, Committed, Prewritten, VerdictIs

if TYPE_CHECKING:
    from argosy.testing.turns import Turns
    from argosy.testing.world import Station, World

SILENCE_SECONDS = (1.0, 6.0)  # how long a blocked link lives
LATE_SECONDS = 2.0  # how late a frame out of order comes, at most; most are much earlier
LOOSE = frozenset((RAFT, SUPPORT))
LOST, TWICE, ASTRAY = "lost", "twice", "astray"  # what may become of a loose frame
STRAGGLING, UNHEARD = "straggling", "unheard"  # of requests and replies; of support alone, which is lost
EMPTIED = "emptied"  # of Raft's: a leader may send an Append without entries at any time, and the entries may be lost
SEVERED = "severed"  # of replies to nodes: the link breaks before one of the `DEEDS` is told
DEEDS = (Prewritten, Committed, VerdictIs, Barred)
STRAGGLING_SECONDS = (0.5, 3.0)  # mostly so late that another copy has been sent


@dataclass(eq=False, slots=True)
class End:
    """One station's end of a link; `due` is when the last frame to this end arrives, `least` the way's latency."""

    link: int
    station: "Station"
    turns: "Turns"
    way: tuple[str, str]  # to this end: (source, target) names
    least: float
    other: "End" = field(repr=False, default=None)  # type: ignore[assignment]
    up: bool = True
    due: float = 0.0
    held: list[Frame] = field(default_factory=list)
    held_since: float = 0.0
    dying: bool = False

    def arrive(self, frame: Frame) -> None:
        """A frame's time has come."""
        if self.up:
            self.turns.arrive(frame)


class Network:
    """All links of one world.

    1. A link number is never used twice; each end of a link has its own.
    2. What one end sends arrives at the other in order while `shares` is empty; snapshots always do.
    3. Between two nodes stands one link: a newer one takes its place.
    """

    def __init__(self, chance: Random, world: "World") -> None:
        self._chance = chance
        self._world = world
        self._after = world.after
        self._ends: dict[int, End] = {}
        self._links = 0
        self._stations: dict[str, Station] = {}  # by address
        self._names: dict[str, Station] = {}  # by host, as a name service has it
        self._least: dict[tuple[str, str], float] = {}  # (name, name) -> latency of this pair
        self._between: dict[tuple[str, str], End] = {}  # (source, target) -> end of the link between two nodes
        self._cuts: dict[int, frozenset[tuple[str, str]]] = {}
        self._cut_number = 0
        self.blocked: frozenset[tuple[str, str]] = frozenset()  # (source, target) names
        self.ways = NEAR
        self.reports_loss = Random(f"loss reports of {world.seed}").random() < 0.5
        self.silence_seconds = SILENCE_SECONDS
        self.shares: dict[str, float] = {}  # of the frames, by what becomes of them
        self.strays: dict[str, int] = {}  # how many of them were
        self.slow: dict[tuple[str, str], Slow] = {}  # (source, target) names
        self.encode = False  # push every payload through its encoding
        self.frames = 0
        self.watch: Callable[[Station, Station, Frame], None] | None = None
        self.watch_stray: Callable[[str], None] = lambda what: None  # what becomes of the frame that was sent last
        self.watch_held: Callable[[Station, Frame, float], None] = lambda source, frame, seconds: None

    def settle_at(self, address: str, station: "Station") -> None:
        """This station listens at this address, and no longer at the one before."""
        host = address.partition(":")[0]
        self._stations = {at: each for at, each in self._stations.items() if each is not station} | {address: station}
        self._names[host] = station

    # -- links -----------------------------------------------------------------------------------------------------

    def dial(self, station: "Station", node: int, address: str) -> None:
        """Connect a station to an address; LinkUp for both, or LinkDown(-1, node), follows.

        Clients find a node by its host's name, wherever it is: they may rest while all nodes move.
        """
        target = self._stations.get(address) if station.node else self._names.get(address.partition(":")[0])
        if target is None or not target.up:
            way = self._way(station.name, address)
            self._after(self.ways.seconds(way, self._chance), lambda: station.post(LinkDown(-1, node)))
        elif self._cut(station, target) or self._cut(target, station):
            self._after(self._chance.uniform(*self.silence_seconds), lambda: station.post(LinkDown(-1, node)))
        else:
            way = self._way(station.name, target.name)
            self._after(2 * self.ways.seconds(way, self._chance), lambda: self._connect(station, target, node))

    def _connect(self, station: "Station", target: "Station", node: int) -> None:
        if not station.up:
            return
        ours, theirs = station.hello(), target.hello() if target.up else None
        if theirs is None or (node and theirs.node != node) or (ours.cluster and ours.cluster != theirs.cluster):
            station.post(LinkDown(-1, node))
            return
        way = self._way(station.name, target.name)
        near, far = self._end(station, target, way), self._end(target, station, way)
        near.other, far.other = far, near
        if station.node and target.node:
            self._take_place(near)
        far.station.post(LinkUp(far.link, ours))
        near.station.post(LinkUp(near.link, theirs))

    def _end(self, station: "Station", other: "Station", least: float) -> End:
        self._links += 1
        end = End(self._links, station, station.turns, (other.name, station.name), least)
        self._ends[end.link] = end
        return end

    def _take_place(self, near: End) -> None:
        """A new link between two nodes: the one that stood there is gone, for both."""
        names = sorted((near.station.name, near.other.station.name))
        old = self._between.get((names[0], names[1]))
        if old is not None and old.link in self._ends:
            self._kill(old)
        self._between[names[0], names[1]] = near

    def _way(self, one: str, other: str) -> float:
        """The latency of a pair of stations."""
        pair = (one, other) if one < other else (other, one)
        if pair not in self._least:
            self._least[pair] = self._chance.uniform(*self.ways.least)
        return self._least[pair]

    def carry_out(self, station: "Station", effects: Effects) -> None:
        """Send a step's frames, each from the end with its number, unless that is down; then dial, and hang up."""
        for link, kind, payload in effects.sends:
            end = self._ends.get(link)
            if end is None or not end.up:
                continue
            other = end.other
            if kind == HEARTBEAT and reason_to_close(payload, self._is_unacknowledged(end)):
                self.hang_up(link, tell=True)
                continue
            frame = Frame(other.link, kind, unpacked(kind, packed(kind, payload)) if self.encode else payload)
            self.frames += 1
            if self.watch is not None:
                self.watch(station, other.station, frame)
            if other.held or (self.blocked and other.way in self.blocked):
                self._hold(other, frame)
            elif not (self.shares and self._strays(other, frame)):
                self._deliver(other, frame)
        if effects.dials or effects.hangups:
            for node, address in effects.dials:
                self.dial(station, node, address)
            for link in effects.hangups:
                self.hang_up(link)

    def _is_unacknowledged(self, end: End) -> bool:
        """Return whether TCP would report that the packets from this end, or their acknowledgements, are lost."""
        return self.reports_loss and (not end.other.up or end.way in self.blocked or end.other.way in self.blocked)

    def _hold(self, end: End, frame: Frame) -> None:
        """The way to this end is blocked."""
        if not end.held:
            end.held_since = self._world.now
        self.watch_held(end.other.station, frame, self._world.now - end.held_since)
        end.held.append(frame)
        self._die_slowly(end.other)

    def links(self) -> list[int]:
        """The numbers of all ends that are up."""
        return [end.link for end in self._ends.values() if end.up]

    def describe(self, link: int) -> str:
        """Whose link this is."""
        end = self._ends[link]
        return f"{end.station.name} - {end.other.station.name}"

    def hang_up(self, link: int, tell: bool = False) -> None:
        """Close a station's end; the station itself is told only on demand."""
        end = self._ends.get(link)
        if end is not None and end.up:
            self._close(end)
            if tell:
                end.station.post(LinkDown(link))

    def crash(self, station: "Station", silent: bool) -> None:
        """Every link of a station dies; if `silent`, as in a power cut, the others notice only after a while."""
        for end in [end for end in self._ends.values() if end.station is station]:
            if silent:
                end.up = False
                self._after(self._chance.uniform(*self.silence_seconds), lambda end=end: self._kill(end))  # type: ignore[misc]
            else:
                self._close(end)

    def _close(self, end: End) -> None:
        """This end is gone at once; the other hears of it after all that was sent before."""
        end.up = False
        other = end.other
        if other.held or other.way in self.blocked:
            self._die_slowly(end)
        else:
            self._at_end(other, lambda: self._kill(end))

    def _die_slowly(self, end: End) -> None:
        """Nothing gets through: unless the way opens first, the link dies."""
        if end.dying:
            return
        end.dying = True

        def look() -> None:
            end.dying = False
            if end.other.held or not end.up:
                self._kill(end)

        self._after(self._chance.uniform(*self.silence_seconds), look)

    def _kill(self, end: End) -> None:
        for each in (end, end.other):
            self._ends.pop(each.link, None)
            each.held.clear()
            if each.up:
                each.up = False
                each.station.post(LinkDown(each.link))

    # -- delivery --------------------------------------------------------------------------------------------------

    def block(self, ways: Collection[tuple[str, str]]) -> int:
        """Nothing gets from source to target on these ways until `open` is called with what this returns."""
        self._cut_number += 1
        self._cuts[self._cut_number] = frozenset(ways)
        self.blocked |= self._cuts[self._cut_number]
        return self._cut_number

    def open(self, cut: int) -> None:
        """These ways are open again, as far as no other cut blocks them; what was held back there arrives."""
        self._cuts.pop(cut, None)
        self.blocked = frozenset(way for ways in self._cuts.values() for way in ways)
        for end in list(self._ends.values()):
            if end.held and end.way not in self.blocked:
                held, end.held = end.held, []
                for frame in held:
                    self._deliver(end, frame)

    def heal(self) -> None:
        """All ways are open, quick and orderly."""
        self.shares.clear()
        self.slow.clear()
        for cut in list(self._cuts):
            self.open(cut)

    def _cut(self, source: "Station", target: "Station") -> bool:
        return (source.name, target.name) in self.blocked

    def _strays(self, end: End, frame: Frame) -> bool:
        """What becomes of a frame: whether it does not come in its turn."""
        if SEVERED in self.shares and end.station.node and _tells_a_deed(frame) and self._befalls(SEVERED):
            self.hang_up(end.other.link, tell=True)
            return True
        if frame.kind not in LOOSE:
            straggles = frame.kind != Kind.SNAPSHOT and self._befalls(STRAGGLING)
            if straggles:
                self._after(self._chance.uniform(*STRAGGLING_SECONDS), partial(end.arrive, frame))
            return straggles
        if self._befalls(LOST) or (frame.kind == SUPPORT and self._befalls(UNHEARD)):
            return True
        if frame.kind == RAFT and self._befalls(EMPTIED):
            frame.payload = tuple(map(_emptied, frame.payload))
        for name in (TWICE, ASTRAY):
            if self._befalls(name):
                late = LATE_SECONDS * self._chance.random() ** 3
                self._after(self._latency(end) + late, partial(end.arrive, frame))
                return name == ASTRAY
        return False

    def _befalls(self, what: str) -> bool:
        if what not in self.shares or self._chance.random() >= self.shares[what]:
            return False
        self.strays[what] = self.strays.get(what, 0) + 1
        self.watch_stray(what)
        return True

    def _deliver(self, end: End, frame: Frame) -> None:
        world, seconds = self._world, self.ways.seconds(end.least, self._chance)
        if self.slow and end.way in self.slow:
            seconds = self.slow[end.way].seconds(world.now, seconds, frame.payload)
        due = world.now + seconds
        if due > end.due:
            end.due = due
        heappush(world.plans, (end.due, next(world.numbers), end.arrive, frame))

    def _at_end(self, end: End, act: Callable[[], None]) -> None:
        """After everything that was sent to this end before."""
        end.due = max(end.due, self._world.now + self._latency(end))
        self._world.at(end.due, act)

    def _latency(self, end: End) -> float:
        return self.ways.seconds(end.least, self._chance)


def _tells_a_deed(frame: Frame) -> bool:
    """Most replies between nodes are ticks and receipts of reports, whose loss leaves nobody in doubt."""
    return frame.kind == REPLIES and any(type(decode(body)) in DEEDS for _, body in frame.payload)


def _emptied(row: Row) -> Row:
    group, source, target, message = unpack_row(row)
    return pack_row(group, source, target, replace(message, entries=())) if type(message) is Append else row
