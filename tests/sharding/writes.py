"""A patch with which a process splits ahead of its writes, so that even a table's first commit spans ranges."""

from dataclasses import dataclass
from functools import lru_cache, wraps

import pytest

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from tests.sharding.sharder import Sharder
from tests.sql.support.children import patched_environment

ROUTERS_MAX = 16  # A router keeps its node in memory.


@dataclass
class SplitCount:
    splits: int = 0


def shard_writes(monkeypatch: pytest.MonkeyPatch) -> SplitCount:
    """Split before each commit and put of this process, which must be an admin. Returns the running count."""
    count = SplitCount()
    sharder_of = lru_cache(ROUTERS_MAX)(Sharder)
    commit = KvTransaction.commit
    put = KvDatabase._put

    def split(router: Router, keys: list[bytes]) -> Coro[None]:
        if not keys or keys[0].startswith(SYSTEM_SPACE):  # A node writes there by itself, at any time.
            return
        sharder = sharder_of(router)
        before = sharder.splits
        yield from sharder.split_around(keys)
        count.splits += sharder.splits - before

    @wraps(commit)  # The switches of shortcuts patch the original functions.
    def split_and_commit(self: KvTransaction, find_conflict: bool = False) -> Coro[int]:
        keys = [key for key, value in self.state.writes.recent.items() if value is not None]
        yield from split(self.database.router, keys)
        return (yield from commit(self, find_conflict))

    @wraps(put)
    def split_and_put(self: KvDatabase, key: bytes, value: bytes | None) -> Coro[int]:
        yield from split(self.router, [key])
        return (yield from put(self, key, value))

    monkeypatch.setattr(KvTransaction, "commit", split_and_commit)
    monkeypatch.setattr(KvDatabase, "_put", split_and_put)
    return count


def sharded_environment() -> dict[str, str]:
    """Return the environment variables with which a process and its children call `shard_writes`."""
    return patched_environment(SHARDED="1")
