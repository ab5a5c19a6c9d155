"""The rows that a chain of backups holds at one timestamp, computed in bounded memory.

Every backup is sorted by key, so a chain is merged like the runs of an external sort. Temporary files are needed only
for long chains and for large numbers of attached keys.
"""

import heapq
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from operator import itemgetter
from typing import Final

from argosy.backup.blocks import BlockWriter, read_blocks
from argosy.backup.dropped import DroppedSpans
from argosy.txn.evaluation.export import Version

FAN_IN: Final = 16  # The streams that are read at once. Each holds one block in memory.
SPILL_BLOCK_BYTES: Final = 256 << 10
SORT_BYTES: Final = 16 << 20
ROW_OVERHEAD_BYTES: Final = 150  # The memory of a version apart from its key and value.

_KEY: Final = itemgetter(0)


class Spool:
    """Versions in an anonymous temporary file, which lives until `resources` is closed. Methods raise `OSError`."""

    def __init__(self, resources: ExitStack) -> None:
        self._file = resources.enter_context(tempfile.TemporaryFile(prefix="argosy-"))  # noqa: SIM115
        self._writer = BlockWriter(self._file.write)
        self._block: list[Version] = []
        self._size = 0

    def add(self, version: Version) -> None:
        """Append a version."""
        self._block.append(version)
        self._size += len(version[0]) + len(version[2] or b"") + ROW_OVERHEAD_BYTES
        if self._size >= SPILL_BLOCK_BYTES:
            self.flush()

    def flush(self) -> None:
        """Write the buffered versions."""
        self._writer.write(self._block)
        self._block, self._size = [], 0

    def read(self) -> Iterator[Version]:
        """Yield all versions in the order in which they were added, and then remove the file."""
        self.flush()
        with self._file as stream:
            stream.seek(0)
            for versions, _ in read_blocks(stream, self._writer.describe(), "a temporary file"):
                yield from versions


def _spill(versions: Iterable[Version], resources: ExitStack) -> Iterator[Version]:
    spool = Spool(resources)
    for version in versions:
        spool.add(version)
    spool.flush()
    return spool.read()


def merge_streams(streams: list[Iterator[Version]], resources: ExitStack) -> Iterator[Version]:
    """Merge streams by key. The versions of one key keep the order of their streams."""
    while len(streams) > FAN_IN:
        # The last stream is not copied, because in a chain it is the full backup.
        groups = [
            streams[index : min(index + FAN_IN, len(streams) - 1)] for index in range(0, len(streams) - 1, FAN_IN)
        ]
        streams = [*(_spill(heapq.merge(*each, key=_KEY), resources) for each in groups), streams[-1]]
    return iter(heapq.merge(*streams, key=_KEY))


class Sorter:
    """An external sort of versions by key. Methods raise `OSError`."""

    def __init__(self, resources: ExitStack) -> None:
        self._resources = resources
        self._runs: list[Iterator[Version]] = []
        self._buffer: list[Version] = []
        self._size = 0

    def add(self, version: Version) -> None:
        """Add a version."""
        self._buffer.append(version)
        self._size += len(version[0]) + len(version[2] or b"") + ROW_OVERHEAD_BYTES
        if self._size >= SORT_BYTES:
            self._runs.append(_spill(sorted(self._buffer, key=_KEY), self._resources))
            self._buffer, self._size = [], 0

    def by_key(self) -> Iterator[Version]:
        """Yield the versions in key order."""
        yield from merge_streams([*self._runs, iter(sorted(self._buffer, key=_KEY))], self._resources)


def visible_versions(versions: Iterable[Version], dropped: DroppedSpans) -> Iterator[Version]:
    """Yield the version of each key at `dropped.read_ts`. The input is sorted by key and then newest first."""
    decided = b""
    read_ts = dropped.read_ts
    for version in dropped.filter_versions(versions):
        if version[0] != decided and version[1] <= read_ts:
            decided = version[0]
            if version[2] is not None:
                yield version


class Attachments(Sorter):
    """Attachment rows, each as the attached key, its timestamp and any value. Add all of them before a `find`."""

    _rows: Iterator[Version] | None = None
    _next: Version | None = None

    def find(self, version: Version) -> bytes | None:
        """Return the value of the row with a version's key and timestamp (rule E5), or None. The keys must ascend."""
        if self._rows is None:
            self._rows = self.by_key()
            self._next = next(self._rows, None)
        found = None
        while (row := self._next) is not None and row[0] <= version[0]:
            found = row[2] if row[:2] == version[:2] else found
            self._next = next(self._rows, None)
        return found
