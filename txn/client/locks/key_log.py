"""The locks that an attempt takes in bulk, as a log in pages (rule N10)."""

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from argosy.node.base.codec import encode, typed_decoder
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.spill.runs import RunFile
from argosy.txn.contention.modes import Modes

PAGE_KEYS: Final = 1_024
MEMORY_BYTES_MAX: Final = 4 << 20  # Later pages go to a temporary file.

# A key, its modes, the `since_ts` for its check (rule N7), and whether it may need a mark (rule N8). It is a plain
# tuple, because a named one costs a call for each key.
Entry = tuple[bytes, Modes, int, bool]

_decode: Callable[[bytes], list[Entry]] = typed_decoder(list[Entry])


class Page(NamedTuple):
    """Entries with keys from `lowest` to `highest`. `data` has their encoding, or its offsets in the file."""

    lowest: bytes
    highest: bytes
    data: bytes | tuple[int, int]


class KeyLog:
    """Entries in the order of their requests. A key can have several. Methods that use the file raise Unavailable.

    1. Each of `_pages` has PAGE_KEYS entries. The log has the first `length` entries of those and of `_tail`.
    2. `truncate` only lowers `length`, so that a rollback cannot fail. The next use of the log moves the entries
       beyond it to `_dropped`, which holds the keys that a node may have locked although they are not wanted.
    """

    def __init__(self, limits: MemoryLimits) -> None:
        self.length = 0
        self._pages: list[Page] = []
        self._tail: list[Entry] = []
        self._dropped: list[Page] = []
        self._file = RunFile(limits.open_file)
        self._memory_bytes = 0

    def extend(self, entries: list[Entry]) -> None:
        """Append entries. After an error, the log is as it was."""
        self._drop_truncated()
        while len(self._tail) >= PAGE_KEYS:
            self._pages.append(self._store(self._tail[:PAGE_KEYS]))
            del self._tail[:PAGE_KEYS]
        self._tail += entries
        self.length += len(entries)

    def truncate(self, length: int) -> None:
        """Give up the entries after the first `length`."""
        assert 0 <= length <= self.length, "a log can only return to an earlier length"
        self.length = length

    def drop(self, keys: list[bytes]) -> None:
        """Note keys that may have been locked, but are not wanted."""
        if keys:
            self._dropped.append(self._store([(key, 0, 0, False) for key in keys]))

    def pages(self, lowest: bytes = MIN_KEY, highest: bytes = MAX_KEY) -> Iterator[list[Entry]]:
        """Yield the entries of the pages that may have a key from `lowest` to `highest`."""
        self._drop_truncated()
        for page in self._pages:
            if lowest <= page.highest and page.lowest <= highest:
                yield self._load(page)
        yield self._tail

    def take_dropped(self, count: int) -> list[bytes]:
        """Remove and return about `count` of the keys that were given up. Other entries may still have them."""
        self._drop_truncated()
        keys: list[bytes] = []
        while self._dropped and len(keys) < count:
            keys += [entry[0] for entry in self._load(self._dropped.pop())]
        return keys

    def _drop_truncated(self) -> None:
        page_count = min(self.length // PAGE_KEYS, len(self._pages))
        if page_count < len(self._pages):
            tail = self._load(self._pages[page_count])
            self.drop([entry[0] for entry in self._tail])
            self._dropped += self._pages[page_count + 1 :]
            del self._pages[page_count:]
            self._tail = tail
        kept = self.length - page_count * PAGE_KEYS
        self.drop([entry[0] for entry in self._tail[kept:]])
        del self._tail[kept:]

    def _store(self, entries: list[Entry]) -> Page:
        data = encode(entries)
        keys = [entry[0] for entry in entries]
        if self._memory_bytes < MEMORY_BYTES_MAX:
            self._memory_bytes += len(data)
            return Page(min(keys), max(keys), data)
        offset = self._file.append(data)
        return Page(min(keys), max(keys), (offset, offset + len(data)))

    def _load(self, page: Page) -> list[Entry]:
        return _decode(page.data if isinstance(page.data, bytes) else self._file.read(*page.data))
