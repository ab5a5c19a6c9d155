"""The disk of a simulated node: what survives a crash, and a journal on it whose syncs take simulated time.

Owns `Disk` (the durable part of journal and state, and what may go wrong with it) and `MemoryJournal`, which behaves
as node/journal.py does: what was submitted and not yet synced is lost, or not, when the node crashes; what finds no
room waits for it; an error is final. Does not own rows (rows.py) nor time: whoever runs a node passes `later`.
Read next: argosy/testing/rows.py.
"""

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from node.config import SPACE_RETRY_SECONDS
from node.errors import CorruptionError, DiskError
from node.ports import Failed, GroupRecord, Record, Recovered, Synced
from node.raft.messages import Entry
from node.spans import SpanSet

ROOM_BYTES = 1 << 40

Kept = tuple[bytes, bytes, bytes]  # a row: head, tail, value
Chain = tuple[Kept, ...]  # all rows of a head, in order; never changed, so that a copy of all rows is one of a dict
Rows = dict[bytes, Chain]

Later = Callable[[float, Callable[[], Any]], None]
"""`later(seconds, act)`: after so many seconds run `act` and hand the event that it returns to the host.

Nothing is handed over for None. It is dropped when the node crashes before.
"""

Delay = Callable[[], float]
"""How many seconds the next disk commit takes; a world draws it from its seed."""


class Torn(bytes):
    """Stored bytes of which a bit has changed. Their checksum would tell it, so whoever reads them knows."""

    __slots__ = ()


@dataclass(slots=True)
class Disk:
    """What of one node outlives a crash.

    1. `logs` is what `recover` gives: each group's log and hard state as of the last durable record.
    2. `rows` has no head without a row; `marks` is group -> (applied index, mark). Both change only by whole sealed
       batches, in order (traps 4).
    3. `room` is how many bytes are left: with none, nothing is written until there is some. `broken` is where the
       next write of the journal fails: "write" (nothing of it arrives) or "sync" (some of it may); or it is "commit",
       and the next one of the state fails (some of it may arrive).
    4. What `flip` has changed is `Torn` until something else is written there; only `_flipped` heads may have such.
    """

    room: int = ROOM_BYTES
    broken: str = ""
    logs: dict[int, Recovered] = field(default_factory=dict)
    rows: Rows = field(default_factory=dict)
    marks: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    diverged: set[tuple[int, int]] = field(default_factory=set)  # group and replica id, as in node/suspicion.py
    _flipped: list[bytes] = field(default_factory=list)

    def take_record(self, record: Record) -> None:
        """A record has become durable."""
        for each in record.groups:
            self._take(each)

    def _take(self, record: GroupRecord) -> None:
        if record.gone:
            self.logs.pop(record.group, None)
            return
        log = self.logs.get(record.group)
        if log is None:
            log = self.logs[record.group] = Recovered()
        if record.hard is not None:
            log.hard = record.hard
        if record.base is not None:
            log.base = record.base
            log.entries.clear()
        if record.entries:
            place = record.first - log.base[0] - 1
            assert 0 <= place <= len(log.entries), f"group {record.group}: a hole in the log before {record.first}"
            log.entries[place:] = record.entries

    def take_cut(self, group: int, index: int) -> None:
        """The entries at or below `index` have been deleted."""
        log = self.logs.get(group)
        count = index - log.base[0] if log is not None else 0
        if log is not None and 0 < count <= len(log.entries):
            log.base = (index, log.entries[count - 1].term)
            del log.entries[:count]

    def put(self, head: bytes, tail: bytes, value: bytes) -> None:
        """Write one row durably."""
        put_row(self.rows, (head, tail, value))

    def clear(self, first: bytes, last: bytes) -> None:
        """Remove the rows of the heads first <= head < last durably."""
        for head in [head for head in self.rows if first <= head < last]:
            del self.rows[head]

    def flip(self, pick: Callable[[int], int]) -> str:
        """Flip a bit of one stored entry's body, or of one row's value; what was hit, empty if nothing is there.

        `pick(count)` chooses one of so many.
        """
        bodies = [(group, place) for group, log in self.logs.items() for place, e in enumerate(log.entries) if e.body]
        values = [row for chain in self.rows.values() for row in chain if row[2]]
        if not bodies and not values:
            return ""
        chosen = pick(len(bodies) + len(values))
        if chosen < len(bodies):
            group, place = bodies[chosen]
            entries = self.logs[group].entries
            entries[place] = entries[place]._replace(body=_flipped(entries[place].body, pick))
            return f"an entry of group {group}"
        return self.flip_row(values[chosen - len(bodies)], pick)

    def flip_row(self, row: Kept, pick: Callable[[int], int]) -> str:
        """`flip` of this one."""
        head, tail, value = row
        self.put(head, tail, _flipped(value, pick))
        self._flipped.append(head)
        return f"a row of {head!r}"

    def read_logs(self) -> dict[int, Recovered]:
        """Each group's log. Raises `DiskError` for a torn one."""
        for group, log in self.logs.items():
            if any(map(_is_torn, log.entries)):
                raise DiskError(f"the log of group {group} is torn: a checksum is wrong")
        return {group: replace(log, entries=list(log.entries)) for group, log in sorted(self.logs.items())}

    def lost_keys(self) -> SpanSet:
        """Return the keys of the corrupt rows."""
        lost = SpanSet()
        for head, tail, value in (row for each in self._flipped for row in self.rows.get(each, ())):
            if type(value) is Torn:
                lost.add(head + tail, head + tail + b"\x00")
        return lost

    def check_rows(self, first: bytes, last: bytes) -> None:
        """For who reads the rows of the heads first <= head < last. Raises `DiskError` for a torn one."""
        for head, tail, value in sorted(row for each in self._flipped for row in self.rows.get(each, ())):
            if first <= head < last and type(value) is Torn:
                raise CorruptionError(f"the row {head!r}, {tail!r} is torn: its checksum is wrong")


def _is_torn(entry: Entry) -> bool:
    return type(entry.body) is Torn


def _flipped(old: bytes, pick: Callable[[int], int]) -> Torn:
    place = pick(len(old))
    return Torn(old[:place] + bytes([old[place] ^ 1 << pick(8)]) + old[place + 1 :])


class MemoryJournal:
    """`JournalPort` on a `Disk`: one sync at a time; what is submitted meanwhile gathers for the next one."""

    def __init__(self, disk: Disk, later: Later, delay: Delay) -> None:
        self._disk = disk
        self._later = later
        self._delay = delay
        self._waiting: list[Record] = []
        self._syncing: list[Record] = []
        self._cuts: dict[int, int] = {}
        self._next = 0
        self.failed = False

    def recover(self) -> dict[int, Recovered]:
        """Each group's log, copied: the host may change what it gets."""
        assert self._next == 0, "the journal is read once, before the first submit"
        return self._disk.read_logs()

    def submit(self, record: Record) -> None:
        """Take a record; `Synced` follows through `later`."""
        assert self._next in (0, record.sequence), f"record {record.sequence} comes out of order"
        self._next = record.sequence + 1
        self._waiting.append(record)
        if not self._syncing and not self.failed:
            self._begin()

    def cut(self, group: int, index: int) -> None:
        """Note what may go; it goes with the next sync, as the real journal deletes while it appends."""
        self._cuts[group] = max(index, self._cuts.get(group, 0))

    def crash(self, survive: Callable[[int], int]) -> None:
        """Lose what is not durable, except the first `survive(count)` of the `count` records on their way to the disk.

        A sync that was cut off may have reached the disk although nobody was told.
        """
        for record in self._syncing[: survive(len(self._syncing))]:
            self._disk.take_record(record)
        self._syncing = []
        self._waiting.clear()

    def _begin(self) -> None:
        self._syncing, self._waiting = self._waiting, []
        self._later(self._delay(), self._finish)

    def _finish(self) -> Any:
        if self._disk.broken in ("write", "sync"):
            self.failed = True  # the first error is final (traps 23)
            if self._disk.broken == "write":
                self._syncing = []
            return Failed(f"the journal cannot be written: an error on {self._disk.broken}")
        if not self._disk.room:
            self._later(SPACE_RETRY_SECONDS, self._finish)
            return None
        while self._cuts:
            self._disk.take_cut(*self._cuts.popitem())
        for record in self._syncing:
            self._disk.take_record(record)
        last = self._syncing[-1].sequence
        self._syncing = []
        if self._waiting:
            self._begin()
        return Synced(last)


def put_row(rows: Rows, row: Kept) -> bool:
    """Write one row into a dict of chains; True if its head is new."""
    head, tail, _ = row
    chain = rows.get(head)
    if chain is None:
        rows[head] = (row,)
    elif tail < chain[0][1]:  # as a newer version's is
        rows[head] = (row,) + chain  # noqa: RUF005 - twice as fast
    else:
        first, behind = place_of(chain, head, tail)
        rows[head] = (*chain[:first], row, *chain[behind:])
    return chain is None


def delete_row(rows: Rows, head: bytes, tail: bytes) -> bool:
    """Remove one row, if it is there; True if its head went with it."""
    chain = rows.get(head)
    if chain is None:
        return False
    first, behind = place_of(chain, head, tail)
    rows[head] = left = chain[:first] + chain[behind:]
    if not left:
        del rows[head]
    return not left


def place_of(chain: Chain, head: bytes, tail: bytes) -> tuple[int, int]:
    """The bounds of the slice of a chain that is this row: empty where it is not there, and would belong."""
    place = bisect_left(chain, (head, tail))
    return place, place + (place < len(chain) and chain[place][1] == tail)
