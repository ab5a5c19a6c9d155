"""The write buffer of a large transaction, and the savepoints that restore it."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from sortedcontainers import SortedList

from argosy.txn.client.savepoint import Savepoint
from argosy.txn.client.spill.runs import BLOCK_KEYS, PAGE_BLOCKS, Changes, Page, Run, RunFile, RunSet
from argosy.txn.protocol.config import LARGE_TRANSACTION_BYTES_MAX, LARGE_TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import BadInput


class PagedWrites:
    """A write buffer that is not a plain mapping. It is searched for batches of keys, and scanned in pages."""

    def find(self, keys: Iterable[bytes]) -> Changes:
        """Return the writes of those `keys` that have one."""
        raise NotImplementedError

    def page(self, first: bytes, last: bytes, reverse: bool = False, blocks: int = PAGE_BLOCKS) -> Page:
        """Return the writes at the start of [first, last), or at its end, in a page of bounded size."""
        raise NotImplementedError

    def pages(self, first: bytes, last: bytes, reverse: bool = False, blocks: int = PAGE_BLOCKS) -> Iterator[Page]:
        """Yield the pages that cover [first, last), in order."""
        while first < last:
            page = self.page(first, last, reverse, blocks)
            first, last = (first, page.first) if reverse else (page.last, last)
            yield page

    def first_key(self, first: bytes, last: bytes, reverse: bool = False) -> bytes | None:
        """Return the first or the last written key in [first, last), if there is one."""
        for page in self.pages(first, last, reverse, 1):
            if page.changes:
                return max(page.changes) if reverse else min(page.changes)
        return None


def first_keys(order: Iterable[bytes], first: bytes, last: bytes, reverse: bool, blocks: int) -> Page:
    """Return a page without values, given the keys of [first, last) in the order of a scan."""
    keys = list(islice(order, blocks * BLOCK_KEYS + 1))
    if len(keys) > blocks * BLOCK_KEYS:
        first, last = (keys.pop() + b"\x00", last) if reverse else (first, keys.pop())
    return Page(dict.fromkeys(keys), first, last)


class SpilledWrites(PagedWrites):
    """A write buffer whose `recent` writes are in memory, and override the earlier ones in `stored`.

    It stands in for the dict of a small transaction wherever that is only searched by key. Whoever changes `recent`
    calls `on_change`. `_order` holds its keys in order once a scan has needed them, and possibly keys that it has lost.
    """

    def __init__(self, stored: RunSet, recent: Changes) -> None:
        self.stored, self.recent = stored, recent
        self._order: SortedList[bytes] | None = None

    def __len__(self) -> int:
        """Return the number of writes, in which a key may count more than once."""
        return self.stored.count + len(self.recent)

    def __bool__(self) -> bool:
        return True

    def __contains__(self, key: bytes) -> bool:
        return key in self.recent or bool(self.stored.find((key,)))

    def __getitem__(self, key: bytes) -> bytes | None:
        return self.recent[key] if key in self.recent else self.stored.find((key,))[key]

    def get(self, key: bytes, default: bytes | None = None) -> bytes | None:
        """Return the value that was written, None for a delete, or `default`."""
        return self.find((key,)).get(key, default)

    def find(self, keys: Iterable[bytes]) -> Changes:
        """Return the writes of those `keys` that have one."""
        recent, keys = self.recent, sorted(keys)
        found = self.stored.find([key for key in keys if key not in recent])
        found.update([(key, recent[key]) for key in keys if key in recent])
        return found

    def on_change(self, keys: Iterable[bytes]) -> None:
        """Note that `keys` are about to be written to `recent`."""
        if self._order is not None:
            self._order.update([key for key in keys if key not in self.recent and key not in self._order])

    def page(self, first: bytes, last: bytes, reverse: bool = False, blocks: int = PAGE_BLOCKS) -> Page:
        """Return the writes at the start of [first, last), or at its end, in a page of bounded size."""
        if self._order is None:
            self._order = SortedList(self.recent)
        order = self._order.irange(first, last, (True, False), reverse)
        keys, first, last = first_keys(order, first, last, reverse, blocks)
        page, recent = self.stored.page(first, last, reverse, blocks), self.recent
        page.changes.update([(key, recent[key]) for key in keys if page.first <= key < page.last and key in recent])
        return page


class SavedWrites(NamedTuple):
    """The write buffer at a savepoint: `runs`, and in memory the first `depth` of `layers`."""

    file: RunFile
    runs: tuple[Run, ...]
    layers: list[Run]
    depth: int

    def load(self) -> Changes | SpilledWrites:
        """Return that buffer."""
        recent: Changes = {}
        for layer in self.layers[: self.depth]:
            for changes in layer.pages():
                recent.update(changes)
        return SpilledWrites(RunSet(self.file, self.runs), recent) if self.runs else recent


def spill(
    stored: RunSet, recent: Changes, new: Mapping[bytes, bytes | None], newest: Savepoint | None
) -> SpilledWrites:
    """Move `recent` and `new` to a run, and return the buffer. After BadInput or Unavailable, nothing has changed.

    The undo logs of the savepoints describe `recent`, so the state at each savepoint is stored too.
    """
    run = Run(stored.file, {**recent, **new})
    require_within_limits(stored.count + run.count, stored.size + run.size)
    unsaved: list[Savepoint] = []
    while newest is not None and newest.saved is None:
        unsaved.append(newest)
        newest = newest.parent
    layers: list[Run] = []
    if unsaved:
        earlier = dict(recent)
        for savepoint in unsaved:
            if savepoint is not unsaved[0]:
                layers.append(Run(stored.file, {key: earlier[key] for key in savepoint.changed_keys()}))
            savepoint.undo(earlier)
        layers = [Run(stored.file, earlier), *reversed(layers)]
    for depth, savepoint in enumerate(reversed(unsaved), 1):
        savepoint.forget_changes(SavedWrites(stored.file, stored.runs, layers, depth))
    if newest is not None:
        newest.forget_changes(newest.saved)
    stored.runs += (run,)
    return SpilledWrites(stored, {})


def require_within_limits(count: int, size: int) -> None:
    """Raise BadInput if so many writes, or bytes of keys and values, are too many for any transaction."""
    if count > LARGE_TRANSACTION_KEYS_MAX or size > LARGE_TRANSACTION_BYTES_MAX:
        raise BadInput(
            f"transaction too large: it can write at most {LARGE_TRANSACTION_KEYS_MAX} keys and "
            f"{LARGE_TRANSACTION_BYTES_MAX >> 30} GiB; split the work into several transactions"
        )
