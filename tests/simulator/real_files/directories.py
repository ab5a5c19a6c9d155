"""Real files under simulated time: each node gets a directory with the real log store and state store.

The simulated disk runs alongside them as the reference that they must match.

Full and failing disks are not covered, nor is any effect of a power cut beyond a torn last WAL write. Runs without
files simulate these, and tests/node tests them on real files.
"""

import os
from collections.abc import Callable, Iterator
from dataclasses import asdict
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, map_size, open_environment
from argosy.testing.sim.disk import DiskLatency
from tests.simulator.real_files.log_store import RealLogStore
from tests.simulator.real_files.state_store import RealFileStats, RealStateStore
lazy from argosy.testing.sim.cluster import SimNode

UNSUPPORTED_FAULTS = ("full disk", "broken disk")  # These need a simulated disk.
TMPFS_PATH = Path("/dev/shm")  # used if it exists, because syncs are free there and no real power is cut


class RealFiles:
    """The data directories of all nodes of one simulation. `close` removes them."""

    def __init__(self, seed: int) -> None:
        self._directory = TemporaryDirectory(prefix="argosy-", dir=TMPFS_PATH if TMPFS_PATH.is_dir() else None)
        self._rng = Random(f"writers of {seed}")
        self._compaction_limits: dict[int, dict[int, int]] = {}
        self._open_stores: dict[int, list[RealStateStore | RealLogStore]] = {}
        self.counts = RealFileStats()

    def open(
        self, node: "SimNode", sync_latency: DiskLatency, flush_latency: DiskLatency
    ) -> tuple[RealLogStore, RealStateStore]:
        """Open a node's log store and state store. Raises `DiskError` if they are corrupt."""
        directory = self._node_path(node)
        directory.mkdir(exist_ok=True)
        common_args = node.node, node.cluster.safety, node.disk, node.schedule
        stores = self._open_stores[node.node] = []
        state = RealStateStore(*common_args, flush_latency, directory / "state", self._rng, self.counts)
        stores.append(state)
        compaction_limits = self._compaction_limits.setdefault(node.node, {})
        log_store = RealLogStore(
            *common_args, sync_latency, directory / "journal", compaction_limits, self._rng, self.counts
        )
        stores.append(log_store)
        return log_store, state

    def close_node(self, node: "SimNode") -> None:
        """Close the stores of a stopped node, if they are still open."""
        for store in self._open_stores.pop(node.node, ()):
            store.shut_down()

    def flip_random_bit(self, node: "SimNode", pick: Callable[[int], int]) -> str:
        """Flip a bit in a record or row of a stopped node. Returns the location, or "" if nothing is stored.

        The WAL is spared, because a flipped bit in its last record looks like a torn write (node/storage/log/wal.py).
        """
        paths = {name: self._node_path(node) / name for name in ("journal", "state")}
        items_by_store = {
            name: sorted(_read_lmdb_items(path, None if name == "journal" else b"rows")) for name, path in paths.items()
        }
        names = [name for name, items in items_by_store.items() if items]
        if not names:
            return ""
        name = names[pick(len(names))]
        path, items = paths[name], items_by_store[name]
        key, value = items[pick(len(items))]
        changed = bytearray(value)
        changed[pick(len(value))] ^= 1 << pick(8)
        file = path / "data.mdb"
        contents = file.read_bytes()
        with file.open("r+b") as stream:
            offset = contents.find(value)
            while offset >= 0:  # The file may also hold obsolete copies, so change every one.
                os.pwrite(stream.fileno(), changed, offset)
                offset = contents.find(value, offset + len(value))
        return f"the {name}, at {key.hex()}"

    def totals(self) -> dict[str, int]:
        """Return the statistics of the real files."""
        return asdict(self.counts)

    def close(self) -> None:
        """Stop all writers, and remove the directories."""
        for stores in self._open_stores.values():
            for store in stores:
                store.shut_down()
        self._open_stores.clear()
        self._directory.cleanup()

    def _node_path(self, node: "SimNode") -> Path:
        return Path(self._directory.name) / node.name


def _read_lmdb_items(path: Path, name: bytes | None) -> Iterator[tuple[bytes, bytes]]:
    """Yield the items of an LMDB database, except the log store's id."""
    with open_environment(path, map_size(path, STATE_MAP_DIVISOR), max_dbs=3, readonly=True, lock=False) as environment:
        database = environment.open_db(name, create=False) if name else None
        with environment.begin(db=database) as transaction:
            yield from ((key, value) for key, value in transaction.cursor() if len(key) > 1)
