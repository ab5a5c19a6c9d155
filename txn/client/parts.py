"""The parts of a `KvDatabase`. A program that only gets and puts loads none but the generator of ids."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from argosy.node.base.imports import OnFirstUse
from argosy.ranges.routing.router import Router

if TYPE_CHECKING:
    from argosy.txn.client.commit.autocommit import AutocommitWriter
    from argosy.txn.client.commit.committer import TxnCommitter
    from argosy.txn.client.reads.holds import HoldClient
    from argosy.txn.client.reads.replica_selector import ReplicaSelector
    from argosy.txn.client.reads.snapshot_time import SnapshotTimestamps
    from argosy.txn.client.retries.hints import ContentionHints


class TxnIdGenerator:
    """A generator of unique transaction ids: 80 random bits per client, followed by a counter."""

    __slots__ = ("_count", "_prefix")

    def __init__(self, rng: Callable[[], float]) -> None:
        self._prefix = b"".join(int(rng() * (1 << 40)).to_bytes(5, "big") for _ in range(2))
        self._count = 0

    def next(self) -> bytes:
        """Return a new 16-byte id."""
        self._count += 1
        return self._prefix + self._count.to_bytes(6, "big")


class ClientParts:
    """The objects that the databases of all keyspaces of one connection share."""

    def __init__(self, router: Router) -> None:
        self._router = router
        self.txn_ids = TxnIdGenerator(router.rng)

    @OnFirstUse
    def committer(self) -> "TxnCommitter":
        """The sender of commits."""
        from argosy.txn.client.commit.committer import TxnCommitter

        return TxnCommitter(self._router, self.txn_ids)

    @OnFirstUse
    def writer(self) -> "AutocommitWriter":
        """The sender of conditional writes, and of puts that need a retry."""
        from argosy.txn.client.commit.autocommit import AutocommitWriter

        return AutocommitWriter(self._router, self.txn_ids, self.committer)

    @OnFirstUse
    def holds(self) -> "HoldClient":
        """The keeper of the history that long transactions need."""
        from argosy.txn.client.reads.holds import HoldClient

        return HoldClient(self._router)

    @OnFirstUse
    def contention_hints(self) -> "ContentionHints":
        """The keys on which transactions have recently conflicted."""
        from argosy.txn.client.retries.hints import ContentionHints

        return ContentionHints()

    @OnFirstUse
    def fresh_selector(self) -> "ReplicaSelector":
        """The choice of replicas for linearizable reads."""
        from argosy.txn.client.reads.replica_selector import ReplicaSelector

        return ReplicaSelector(self._router, stale_read=False)

    @OnFirstUse
    def stale_selector(self) -> "ReplicaSelector":
        """The choice of replicas for reads of the past."""
        from argosy.txn.client.reads.replica_selector import ReplicaSelector

        return ReplicaSelector(self._router, stale_read=True)

    @OnFirstUse
    def snapshot_times(self) -> "SnapshotTimestamps":
        """The source of the timestamps of snapshots."""
        from argosy.txn.client.reads.snapshot_time import SnapshotTimestamps

        return SnapshotTimestamps(self._router)
