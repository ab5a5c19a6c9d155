"""The writer process of a node (`python -m node.writer`): the only writer of the state environment.

Owns the frames of the pipe, and commits: rows, the applied indexes that they bring about and the last frame's
sequence in one synced transaction (traps 4, 22). Does not own the form on disk (node/layout.py), the overlay or what
is sent again after a death (node/state.py, node/feed.py). A first error is told and ends the process (traps 23); a
full disk that has changed nothing is told, and tried again when the node says so. Read next: node/feed.py.
"""

import gc
import os
import signal
import sys
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from functools import partial
from pathlib import Path
from typing import Any
from zlib import crc32

import lmdb

from node.children import end_with_parent
from node.codec import encode, reader
from node.digests import EMPTY, RowWriter, encode_digest
from node.environment import convert_format, explain
from node.errors import CorruptionError, DiskError, Malformed, UpgradeNeeded
from node.layout import FORMAT, FORMAT_KEY, TREES, Layout, corrupt, index_key, mark_key, pack
from node.space import Guard, refused
from node.verify import Verifier
from node.whole import expect_whole, name_of, remember

ROWS_PER_COMMIT = 100_000
COMMIT_WANTED_SECONDS = 3.0  # from the first row gathered until the writer asks for the commit
READ_BYTES = 1 << 20
FRAME_HEADER_BYTES = 4
_read = reader(tuple[Any, ...])
_read_columns = reader(tuple[bytes, tuple[bytes, ...], tuple[bytes, ...]])


class Order(IntEnum):
    """What the node asks; every order but CHUNK and AGAIN has a sequence in its second place."""

    ROWS = 1  # sequence, groups, indexes, marks, lengths of tails, keys, values
    COMMIT = 2  # sequence
    RESTORE = 3  # sequence, group, index, mark, first, last, gone groups, number of chunks that follow
    CHUNK = 4  # bytes
    FORGET = 5  # sequence, group, tombstone, span or None
    AGAIN = 6  # try what was refused, if anything was
    DIGEST = 7  # sequence of the commit before it, group, index, first, last


class Answer(IntEnum):
    """What the writer says."""

    HELLO = 1  # sequence that the environment holds
    COMMITTED = 2  # sequence
    WANTED = 3  # rows have waited long enough
    FAILED = 4  # text, and the place of the error's class in FAILURES
    FULL = 5  # text: a commit was refused and waits for AGAIN, and everything after it
    STARTED = 6  # The process runs. This precedes HELLO, which may take long for a large environment.
    DIGEST = 7  # group, index, digest


FAILURES = (CorruptionError, UpgradeNeeded, DiskError)


# -- frames and chunks ---------------------------------------------------------------------------------------------


def frame(fields: tuple[Any, ...]) -> bytes:
    """The bytes of a frame: its length, then the fields."""
    body = encode(fields)
    return len(body).to_bytes(FRAME_HEADER_BYTES, "big") + body


class Splitter:
    """Cuts a stream of bytes into frames."""

    def __init__(self) -> None:
        self._rest = bytearray()

    def take(self, received: bytes) -> list[tuple[Any, ...]]:
        """The frames that are whole now."""
        rest = self._rest
        rest += received
        frames = []
        place = 0
        while len(rest) - place >= FRAME_HEADER_BYTES:
            begin = place + FRAME_HEADER_BYTES
            end = begin + int.from_bytes(rest[place:begin], "big")
            if end > len(rest):
                break
            frames.append(_read(bytes(rest[begin:end])))
            place = end
        del rest[:place]
        return frames


def encode_chunk(lengths: bytes, keys: Sequence[bytes], values: Sequence[bytes]) -> bytes:
    """Rows of a snapshot as they travel: checksum, then the columns."""
    body = encode((lengths, keys, values))
    return crc32(body).to_bytes(4, "big") + body


def decode_chunk(chunk: bytes, first: bytes, last: bytes) -> tuple[bytes, tuple[bytes, ...], tuple[bytes, ...]]:
    """The columns of `encode_chunk`. Raises `Malformed` if the checksum or the span is wrong."""
    body = chunk[4:]
    if crc32(body) != int.from_bytes(chunk[:4], "big"):
        raise Malformed(f"a snapshot chunk of {len(chunk)} bytes has a wrong checksum")
    lengths, keys, values = _read_columns(body)
    if not len(lengths) == len(keys) == len(values):
        raise Malformed("a snapshot chunk has columns of different lengths")
    if keys and not (first <= min(keys) and max(keys) < last):
        raise Malformed("a snapshot chunk has rows outside of its span")
    return lengths, keys, values


# -- commits -------------------------------------------------------------------------------------------------------


def _number(value: int) -> bytes:
    return value.to_bytes(8, "big")


class Committer:
    """Gathers rows and commits them.

    1. The rows of one frame, and the marks in it, are in one transaction with the frame's sequence.
    2. Every commit is synced; the first error is raised and nothing is committed afterwards.
    3. A commit for which there was no room is kept in `_refused`, what comes after it in `_backlog`: order stays.
    """

    def __init__(self, path: str | Path, map_bytes: int = 0) -> None:
        known = expect_whole(Path(path), leaves=False)
        if known:
            with open(Path(path) / "data.mdb", "rb") as file, Verifier(path, file.fileno()) as verifier:
                verifier.marks()
        self._layout = Layout(path, readonly=False, map_bytes=map_bytes)
        self._environment = self._layout.environment
        flags = self._environment.flags()
        assert flags["sync"] and flags["metasync"] and not flags["writemap"], (
            "commits of the state are synced (traps 22)"
        )
        self._rows: dict[bytes, bytes | None] = {}
        self._indexes: dict[int, int] = {}
        self._marks: dict[int, bytes] = {}
        self._gathered = 0  # sequence of the last frame gathered, 0: nothing waits
        self._restoring: list[Any] = []
        self._refused: Callable[[], list[tuple[Any, ...]]] | None = None
        self._backlog: deque[tuple[Any, ...]] = deque()
        self._guard = Guard(Path(path) / "data.mdb")
        self.sequence = self._layout.sequence
        try:
            if self._layout.fresh:
                with self._environment.begin(write=True) as transaction:
                    transaction.put(FORMAT_KEY, FORMAT, db=self._layout.marks)
                    transaction.put(*encode_digest(b"", EMPTY), db=self._layout.digests)
            name = name_of(Path(path), known, self._environment, self._layout.marks)
            if not known:
                remember(Path(path), name)
        except (lmdb.Error, OSError) as error:
            raise DiskError(f"the state environment {path} cannot be made: {error}") from error

    @property
    def waiting(self) -> bool:
        """Whether something is gathered and not yet committed."""
        return self._gathered > 0

    def close(self) -> None:
        """Close the environment; what is gathered is dropped."""
        self._environment.close()
        self._guard.close()

    def take(self, order: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        """Carry one order out, or keep it while there is no room; the answers. Raises `DiskError` or `Malformed`: end.

        Its values are kept until they are committed.
        """
        again = order[0] == Order.AGAIN
        if self._refused is None:
            return [] if again else self._carry_out(order)
        if not again:
            self._backlog.append(order)
            return []
        act, self._refused = self._refused, None
        answers = self._commit(act)
        while self._backlog and self._refused is None:
            answers += self._carry_out(self._backlog.popleft())
        return answers

    def _carry_out(self, order: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        return self._ORDERS[order[0]](self, *order[1:])

    def _commit(self, act: Callable[[], list[tuple[Any, ...]]]) -> list[tuple[Any, ...]]:
        """Commit by `act`, which changes nothing here unless it succeeds."""
        path = self._environment.path()
        try:
            return act()
        except (lmdb.CorruptedError, lmdb.PageNotFoundError) as error:
            raise corrupt(path, error) from error
        except (lmdb.Error, OSError) as error:
            if not self._guard.harmless(error):
                raise DiskError(f"the state environment {path} refused a commit: {explain(error)}") from error
            self._refused = act
            return [(Answer.FULL, refused("state", path, error))]

    def _on_rows(
        self, sequence: int, groups: Sequence[int], indexes: Sequence[int], marks: Sequence[bytes | None],
        lengths: bytes, keys: Sequence[bytes], values: Sequence[bytes | None],
    ) -> list[tuple[Any, ...]]:  # fmt: skip
        columns = zip(keys, lengths, values, strict=True)
        self._rows.update((key, None if value is None else pack(key, length, value)) for key, length, value in columns)
        self._indexes.update(zip(groups, indexes, strict=True))
        self._marks.update((group, mark) for group, mark in zip(groups, marks, strict=True) if mark is not None)
        self._gathered = sequence
        return self._on_commit(sequence) if len(self._rows) >= ROWS_PER_COMMIT else []

    def _on_commit(self, sequence: int) -> list[tuple[Any, ...]]:
        return self._commit(partial(self._commit_rows, sequence))

    def _commit_rows(self, sequence: int) -> list[tuple[Any, ...]]:
        with self._environment.begin(write=True) as transaction:
            self._put_rows(transaction)
            self._put_marks(transaction, sequence, self._indexes, self._marks)
        self._rows, self._indexes, self._marks, self._gathered = {}, {}, {}, 0
        return self._committed(sequence)

    def _put_rows(self, transaction: Any) -> None:
        rows = self._rows
        RowWriter(self._layout, transaction).write([(key, rows[key]) for key in sorted(rows)])

    def _put_marks(
        self,
        transaction: Any,
        sequence: int,
        indexes: dict[int, int],
        marks: dict[int, bytes],
    ) -> None:
        table = self._layout.marks
        for group, index in indexes.items():
            key = index_key(group)
            transaction.put(key, pack(key, 0, _number(index)), db=table)
        for group, mark in marks.items():
            key = mark_key(group)
            transaction.put(key, pack(key, 0, mark), db=table)
        transaction.put(b"s", pack(b"s", 0, _number(sequence)), db=table)

    def _committed(self, sequence: int) -> list[tuple[Any, ...]]:
        assert sequence > self.sequence, "sequences rise from commit to commit"
        self.sequence = sequence
        return [(Answer.COMMITTED, sequence)]

    def _on_restore(self, *fields: Any) -> list[tuple[Any, ...]]:
        assert not self._restoring, "one restore at a time"
        assert not self.waiting, "the node closes the generation before a restore"
        self._restoring = [fields, []]
        return self._commit(self._restore) if fields[-1] == 0 else []

    def _on_chunk(self, chunk: bytes) -> list[tuple[Any, ...]]:
        fields, chunks = self._restoring
        chunks.append(chunk)
        return self._commit(self._restore) if len(chunks) == fields[-1] else []

    def _restore(self) -> list[tuple[Any, ...]]:
        (sequence, group, index, mark, first, last, gone, _), chunks = self._restoring
        with self._environment.begin(write=True) as transaction:
            writer = RowWriter(self._layout, transaction)
            writer.clear(first, last)
            for chunk in chunks:
                lengths, keys, values = decode_chunk(chunk, first, last)
                columns = zip(keys, lengths, values, strict=True)
                writer.write(sorted((key, pack(key, length, value)) for key, length, value in columns))
            marks = dict(gone)
            self._put_marks(transaction, sequence, {group: index, **dict.fromkeys(marks, 0)}, {group: mark, **marks})
        self._restoring = []
        return self._committed(sequence)

    def _on_forget(self, *fields: Any) -> list[tuple[Any, ...]]:
        assert not self.waiting, "the node closes the generation before it forgets a group"
        return self._commit(partial(self._forget, *fields))

    def _forget(
        self, sequence: int, group: int, tombstone: bytes, span: tuple[bytes, bytes] | None
    ) -> list[tuple[Any, ...]]:
        with self._environment.begin(write=True) as transaction:
            if span is not None:
                RowWriter(self._layout, transaction).clear(*span)
            self._put_marks(transaction, sequence, {group: 0}, {group: tombstone})
        return self._committed(sequence)

    def _on_digest(self, sequence: int, group: int, index: int, first: bytes, last: bytes) -> list[tuple[Any, ...]]:
        assert not self.waiting, "the node closes the generation before it asks for a digest"
        try:
            with self._environment.begin() as transaction:
                return [
                    (Answer.DIGEST, group, index, tuple(RowWriter(self._layout, transaction).span_digest(first, last)))
                ]
        except lmdb.Error as error:
            raise corrupt(self._layout.path, error) from error

    _ORDERS: dict[int, Callable[..., list[tuple[Any, ...]]]] = {  # noqa: RUF012 - never changed
        Order.ROWS: _on_rows,
        Order.COMMIT: _on_commit,
        Order.RESTORE: _on_restore,
        Order.CHUNK: _on_chunk,
        Order.FORGET: _on_forget,
        Order.DIGEST: _on_digest,
    }


# -- the process ---------------------------------------------------------------------------------------------------


def _say(pipe: int, answers: Iterable[tuple[Any, ...]]) -> None:
    for answer in answers:
        os.write(pipe, frame(answer))


def _serve(committer: Committer, orders: int, answers: int) -> None:
    """Carry orders out until the pipe ends. A timer asks for the commit of what has waited long enough."""
    splitter = Splitter()
    armed = False
    signal.signal(signal.SIGALRM, lambda *_: _say(answers, [(Answer.WANTED,)]))
    while received := os.read(orders, READ_BYTES):
        for order in splitter.take(received):
            _say(answers, committer.take(order))
            if committer.waiting != armed:
                armed = committer.waiting
                signal.setitimer(signal.ITIMER_REAL, COMMIT_WANTED_SECONDS if armed else 0)


def main(arguments: Sequence[str]) -> int:
    """Serve a node. Returns the exit status.

    The arguments are the environment's path, the node's process id, the map size, and the descriptors of the two pipes.
    """
    path = arguments[0]
    parent, map_bytes, orders, answers = map(int, arguments[1:])
    end_with_parent(parent)
    gc.disable()  # no cycles here, and rows by the hundred thousand
    try:
        _say(answers, [(Answer.STARTED,)])
        convert_format(Path(path), TREES)
        committer = Committer(path, map_bytes)
        _say(answers, [(Answer.HELLO, committer.sequence)])
        _serve(committer, orders, answers)
        committer.close()
    except BrokenPipeError:
        return 1  # the node is gone
    except (DiskError, Malformed) as error:
        kind = FAILURES.index(type(error) if type(error) in FAILURES else DiskError)
        _say(answers, [(Answer.FAILED, str(error), kind)])
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
