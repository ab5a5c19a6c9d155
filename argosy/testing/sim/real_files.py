"""Real files under simulated time: each node of a world has a folder with its journal and its state, as in real life.

Owns `Files`: the folders, who has them open, and bits that change in them. The host's disk is then node/storage/log/store.py and
node/storage/state/store.py with its writer process; the simulated disk goes on beside them, as what they must agree with. Does not
own that comparison (real_journal.py, real_state.py).

Left out: what a power cut does to files beyond tearing the journal's last write, full and broken disks. Those are
simulated without files, and tested with real ones for themselves (tests/node/).
Read next: argosy/testing/sim/real_state_store.py.
"""

import os
from collections.abc import Callable, Iterator
from dataclasses import asdict
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, map_size, open_environment
from argosy.testing.sim.disk import DiskLatency
from argosy.testing.sim.real_log_store import RealLogStore
from argosy.testing.sim.real_state_store import RealFileStats, RealStateStore

if TYPE_CHECKING:
    from argosy.testing.sim.cluster import SimNode

UNSUPPORTED_FAULTS = ("full disk", "broken disk")  # faults that a simulated disk alone has
TMPFS_PATH = Path("/dev/shm")  # where there is one, a sync takes no time; real power is not cut here


class RealFiles:
    """The folders of all nodes of one world; `close` removes them."""

    def __init__(self, seed: int) -> None:
        self._directory = TemporaryDirectory(prefix="argosy-", dir=TMPFS_PATH if TMPFS_PATH.is_dir() else None)
        self._rng = Random(f"writers of {seed}")
        self._compaction_limits: dict[int, dict[int, int]] = {}
        self._open_stores: dict[int, list[RealStateStore | RealLogStore]] = {}
        self.counts = RealFileStats()

    def open(
        self, node: "SimNode", sync_latency: DiskLatency, flush_latency: DiskLatency
    ) -> tuple[RealLogStore, RealStateStore]:
        """A node's journal and state as they lie there. Raises `DiskError` if they are torn."""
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
        """A node does not run; what it has open is closed, if it has not closed it by itself."""
        for store in self._open_stores.pop(node.node, ()):
            store.shut_down()

    def flip_random_bit(self, node: "SimNode", pick: Callable[[int], int]) -> str:
        """Flip a bit in a stored record or row of a node that does not run; what was hit, empty if there is nothing.

        A journal's front is spared: a bit that changes in its last record looks like a torn write (node/storage/log/wal.py).
        """
        paths = {name: self._node_path(node) / name for name in ("journal", "state")}
        found = {
            name: sorted(_read_lmdb_items(path, None if name == "journal" else b"rows")) for name, path in paths.items()
        }
        names = [name for name, stored in found.items() if stored]
        if not names:
            return ""
        name = names[pick(len(names))]
        path, stored = paths[name], found[name]
        key, value = stored[pick(len(stored))]
        changed = bytearray(value)
        changed[pick(len(value))] ^= 1 << pick(8)
        file = path / "data.mdb"
        contents = file.read_bytes()
        with file.open("r+b") as opened:
            offset = contents.find(value)
            while offset >= 0:  # older copies of it count for nothing, wherever they are
                os.pwrite(opened.fileno(), changed, offset)
                offset = contents.find(value, offset + len(value))
        return f"the {name}, at {key.hex()}"

    def totals(self) -> dict[str, int]:
        """What was done with files."""
        return asdict(self.counts)

    def close(self) -> None:
        """End all writers, and remove everything."""
        for stores in self._open_stores.values():
            for store in stores:
                store.shut_down()
        self._open_stores.clear()
        self._directory.cleanup()

    def _node_path(self, node: "SimNode") -> Path:
        return Path(self._directory.name) / node.name


def _read_lmdb_items(path: Path, name: bytes | None) -> Iterator[tuple[bytes, bytes]]:
    """What an environment holds under each key; a journal's id apart."""
    with open_environment(path, map_size(path, STATE_MAP_DIVISOR), max_dbs=3, readonly=True, lock=False) as environment:
        database = environment.open_db(name, create=False) if name else None
        with environment.begin(db=database) as transaction:
            yield from ((key, value) for key, value in transaction.cursor() if len(key) > 1)
