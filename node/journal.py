"""The journal: one log on disk for all groups of a node, one record per disk commit.

Owns the journal's environment and its thread; who has nothing else to do may write in his own. Records have even
numbers, rising. They are durable in the front (node/front.py); when that is full, what they come to (node/changes.py)
moves into the environment as few large records, which lie in order of their numbers, and of which number n + 1 holds
what was copied beside record n. Does not own their bytes (node/journal_rows.py) nor which of them are needed
(node/journal_index.py). Read next: node/changes.py.
"""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Any, NamedTuple

import lmdb
from mypy_extensions import mypyc_attr

from node.changes import Changes, encode_changes
from node.config import SPACE_RETRY_SECONDS
from node.directory import make_folder
from node.environment import JOURNAL_MAP_DIVISOR, convert_format, explain, map_size, open_environment, usage_of
from node.errors import RECOVER, DiskError
from node.forks import owned
from node.front import FRONT_BYTES, Front
from node.journal_index import GARBAGE_BYTES_MIN, Copy, Index, Part
from node.journal_rows import Piece, decode_record, encode_record, record_key
from node.ports import Failed, Record, Recovered, Synced
from node.space import JOURNAL_RESERVE_DIVISOR, Guard, Space, Usage, refused
from node.whole import ID_KEY, expect_whole, name_of, remember

MOVED_SHARE = 8  # of the front's bytes, one part in so many may have to move when it is full


class Work(NamedTuple):
    """A record that was submitted."""

    sequence: int
    number: int
    value: bytes


@mypyc_attr(weakrefs=True)
class Journal:
    """The journal of one node (`JournalPort`).

    1. Each write transaction begins and ends in one call, in one thread (traps 21); every commit is synced (traps 22).
    2. The first error is told once, by `Failed`, and nothing is written afterwards (traps 23), but for a full disk
       that is known to have changed nothing (node/space.py): the same is tried again until it is done.
    3. Records are written in their order: what is `_kept` for the caller's own thread is written before anything is
       given to the other one, which is idle then. Only that one moves what the front holds, and looks at the index.
    4. What is durable is in the environment up to record `_moved`, and in the front after it. What a start finds in the
       environment is on the disk: LMDB writes and syncs the page that makes a commit count in one call, after all else,
       and takes it back if that fails. In the front it may not be, so that is written again (node/front.py).
    5. `_cuts` are of entries that are durable, and of no log that ended since: a move finds all that they mean.
    """

    __deletable__ = ("_environment",)  # in a forked child

    def __init__(
        self,
        path: str | Path,
        notify: Callable[[object], None],
        map_bytes: int = 0,
        garbage_bytes_min: int = GARBAGE_BYTES_MIN,
        front_bytes: int = FRONT_BYTES,
    ) -> None:
        """Open the folder `path`, made if missing. `notify` is called from the journal's thread. Raises `DiskError`.

        `garbage_bytes_min`: with more of it, what is needed is copied to the tail. `front_bytes`: of a new journal.
        """
        self._path = Path(path)
        self._notify = notify
        self._index = Index(garbage_bytes_min)
        self._last = 0  # number of the last record
        self._offset: int | None = None  # from a host's sequences to ours: a host begins anew at each start
        self._recovered = False
        self._forked = False
        self._queue: SimpleQueue[Work | None] = SimpleQueue()
        self._kept: list[Work] = []
        self._cuts: dict[int, int] = {}  # since the last move: what each group needs no more
        self._moved = 0
        self._parts: list[Part] = []  # of a move that is not done yet
        self._written = 0  # number of the last record that the thread has written
        self._given = 0  # likewise, that it was given
        self._closing = threading.Event()
        self.space = Space(self._path, store=self, reserve_divisor=JOURNAL_RESERVE_DIVISOR)
        try:
            make_folder(self._path)
            convert_format(self._path, (None,))
            known = expect_whole(self._path, leaves=True)
            self._environment = open_environment(self._path, map_bytes or map_size(self._path, JOURNAL_MAP_DIVISOR))
        except (lmdb.Error, OSError) as error:
            raise DiskError(f"the journal {self._path} does not open: {explain(error)}") from error
        flags = self._environment.flags()
        assert flags["sync"] and flags["metasync"] and not flags["writemap"], "each commit is synced (traps 22, 24)"
        self._environment.reader_check()
        self._guard, self._front = self._bind(known, front_bytes)
        self._usage = usage_of(self._environment, ())
        owned.add(self)
        self._thread = threading.Thread(target=self._run, name="argosy-journal", daemon=True)
        self._thread.start()

    def _bind(self, known: bytes, front_bytes: int) -> tuple[Guard, Front]:
        try:
            name = name_of(self._path, known, self._environment)
            front = Front(self._path, name, front_bytes, known=bool(known))
            if not known:
                remember(self._path, name)
            return Guard(self._path / "data.mdb"), front
        except (lmdb.Error, OSError) as error:
            self._environment.close()
            raise DiskError(f"the journal {self._path} cannot be made: {error}") from error
        except DiskError:
            self._environment.close()
            raise

    # -- on the loop --------------------------------------------------------------------------------------------

    def recover(self) -> dict[int, Recovered]:
        """Read everything once, before the first submit. Raises `DiskError` naming a torn or foreign record."""
        assert not self._recovered, "a journal is recovered once, before anything is submitted"
        self._recovered = True
        try:
            with self._environment.begin() as transaction:
                for key, value in transaction.cursor():
                    if key == ID_KEY:
                        continue
                    number = int.from_bytes(key, "big")
                    self._index.load(number, len(value), *decode_record(key, value))
                    self._moved = number & ~1
            changes, self._last = self._changes({}, ())
            logs = changes.upon(self._index.finish())
        except lmdb.Error as error:
            raise DiskError(f"the journal {self._path} cannot be read: {error}; {RECOVER}") from error
        except DiskError as error:
            raise DiskError(f"the journal {self._path} cannot be read: {error}") from error
        self._front.renew()
        return logs

    def submit(self, record: Record) -> None:
        """Write it durably, in the journal's thread; `Synced` follows. Never blocks."""
        self._kept.append(self._planned(record))
        self._give_kept()

    def keep(self, record: Record) -> bool:
        """Like `submit`, but the caller is to call `write_kept` soon, in place of a wait; False: it need not."""
        self._kept.append(self._planned(record))
        if self._written != self._given:
            self._give_kept()
        return bool(self._kept)

    def write_kept(self) -> Synced | Failed | None:
        """Write what is kept in the calling thread; None if the journal's thread goes on with it. Blocks.

        An interrupt loses nothing: what is not written by then is the thread's.
        """
        kept = self._kept
        if not kept or self._forked:
            return None
        try:
            if not self._put(kept):
                self._give_kept()
                return None
        except Exception as error:
            if not self._guard.harmless(error):
                self._kept = []
                self._queue.put(None)  # nothing is written any more
                return self._failure(error)
            self._give_kept()
            return None
        except BaseException:
            if self._front.last >= kept[-1].number:
                self._kept = []
                self._notify(Synced(kept[-1].sequence))
            else:
                self._give_kept()
            raise
        self._kept = []
        return Synced(kept[-1].sequence)

    def _give_kept(self) -> None:
        kept, self._kept = self._kept, []
        self._given = kept[-1].number
        for work in kept:
            self._queue.put(work)

    def _planned(self, record: Record) -> Work:
        assert self._recovered, "a journal is recovered before anything is submitted"
        if self._forked:
            raise DiskError(f"this process is a fork of the node that owns {self._path}: it must not write there")
        number = self._last + 2
        if self._offset is None:
            self._offset = number - 2 * record.sequence
        assert number == 2 * record.sequence + self._offset, "sequences of records rise by one"
        self._last = number
        for each in record.groups:
            if each.gone or each.base is not None:
                self._cuts.pop(each.group, None)
        return Work(record.sequence, number, encode_changes(record.groups))

    def cut(self, group: int, index: int) -> None:
        """The group needs no entry at or below `index` any more."""
        self._cuts[group] = index

    def usage(self) -> Usage:
        """Return the use of the LMDB file as of the last move."""
        return self._usage

    def commit_soon(self) -> None:
        """Do nothing: the journal commits every record at once."""

    def let_go_in_child(self) -> None:
        """A forked child must not write through its parent's environment (traps 26), nor close it, which waits for a
        thread that it lacks."""
        self._forked = True
        del self._environment

    def close(self) -> None:
        """Write what was submitted, if there is room, end the thread and wait for it."""
        if self._thread.is_alive() and not self._forked:
            if self._kept:
                self._give_kept()
            self._closing.set()
            self._queue.put(None)
            self._thread.join()
        owned.discard(self)
        if not self._forked:
            self._environment.close()
        self._guard.close()
        self._front.close()

    # -- in the thread ------------------------------------------------------------------------------------------

    def _run(self) -> None:
        while True:
            works, more = self._take()
            if works and not self._write(works):
                return
            if not more:
                break
        if self._last:  # it was recovered
            with suppress(lmdb.Error, OSError, DiskError):  # then it stays in the front, where it is just as durable
                self._move([])

    def _write(self, works: Sequence[Work]) -> bool:
        """Whether it is durable, and told so; waits while the disk is full."""
        while True:
            try:
                if not self._put(works):
                    self._move(works)
            except Exception as error:
                if not self._guard.harmless(error):
                    self._notify(self._failure(error))
                    return False
                if self.space.release_ballast():
                    continue
                self.space.refused = refused("journal", self._path, error)
                if self._closing.wait(SPACE_RETRY_SECONDS):
                    return False  # nobody was told that it is durable
                continue
            self.space.refused = ""
            self._written = works[-1].number
            self._notify(Synced(works[-1].sequence))
            return True

    def _failure(self, error: Exception) -> Failed:
        return Failed(f"the journal {self._path} cannot be written: {explain(error)}; the node stops")

    def _take(self) -> tuple[list[Work], bool]:
        """All that is submitted, at least one; and whether to go on."""
        works: list[Work] = []
        queue = self._queue
        while not works or not queue.empty():
            work = queue.get()
            if work is None:
                return works, False
            works.append(work)
        return works, True

    def _put(self, works: Sequence[Work]) -> bool:
        return self._front.put(works[0].number, [work.value for work in works])

    def _move(self, works: Sequence[Work]) -> None:
        """Write what the front holds, and these, into the environment; what was begun and not done is done first."""
        if not self._parts:
            changes, last = self._changes(self._taken_cuts(), works)
            self._parts = self._index.move(changes, self._moved, last)
        if not self._parts:
            return
        # Begin to commit within one call, on this thread (traps 21).
        with self._environment.begin(write=True) as transaction:
            for part in self._parts:
                _append(transaction, part.number, part.value)
                if part.copies:
                    pieces = list(_read(transaction, part.copies))
                    _append(transaction, part.number + 1, encode_record(part.number + 1, (), pieces))
                for number in part.deletions:
                    deleted = transaction.delete(record_key(number))
                    assert deleted, f"record {number} is deleted once"
        self._moved, size = self._parts[-1].number, sum([len(part.value) for part in self._parts])
        self._parts = []
        self._front.checkpoint(self._moved)
        self._front.clear()
        self._usage = usage_of(self._environment, ())
        if size > self._front.size // MOVED_SHARE and self.space.can_spare(self._front.size):
            self._front.grow()  # what stays there for longer is mostly not needed any more when it moves

    def _changes(self, cuts: Mapping[int, int], works: Sequence[Work]) -> tuple[Changes, int]:
        """What the front holds and these come to, and the number of the last record."""
        changes, last = Changes(cuts), self._moved
        for number, value in self._front.read(self._moved):
            changes.take(number, value)
            last = number
        for work in works:
            changes.take(work.number, work.value)
            last = work.number
        return changes, last

    def _taken_cuts(self) -> dict[int, int]:
        """All cuts, one at a time, as the loop may add and remove some meanwhile."""
        taken: dict[int, int] = {}
        with suppress(KeyError):
            while True:
                group, index = self._cuts.popitem()
                taken[group] = index
        return taken


def _append(transaction: Any, number: int, value: bytes) -> None:
    written = transaction.put(record_key(number), value, append=True)
    assert written, f"record {number} comes after all others"


def _read(transaction: Any, copies: Sequence[Copy]) -> Iterator[Piece]:
    """The pieces to copy, cut to what is needed; copies come in order of their source."""
    source = -1
    pieces: dict[tuple[int, int], Piece] = {}
    for copy in copies:
        if copy.source != source:
            source = copy.source
            value = transaction.get(record_key(source))
            assert value is not None, f"record {source} is there as long as a piece of it is needed"
            pieces = {(piece.group, piece.origin): piece for piece in decode_record(record_key(source), value)[1]}
        yield pieces[copy.group, copy.origin].part(copy.first, copy.last)
