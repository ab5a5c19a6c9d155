"""The state that all commits of one connection share."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Done
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.routing.router import Router, SendResult
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.replies import Locked, ReadConflict, StartTsTooOld
lazy from argosy.txn.client.attempt.state import TxnState
lazy from argosy.txn.client.commit.commit_set import CommitSet
lazy from argosy.txn.client.errors import abort_error, read_error
lazy from argosy.txn.coordinator.commit_state import CommitState

AVOID_COORDINATOR_SECONDS: Final = 60.0  # how long a coordinator is avoided after it was unresponsive or too slow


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


class TxnCommitter:
    """The ids, the choice of coordinators, and the commits in progress of one connection."""

    def __init__(self, router: Router, txn_ids: TxnIdGenerator) -> None:
        self.router = router
        self.txn_ids = txn_ids
        self.resolver = IntentResolver(router)
        self.in_flight: set[TxnState] = set()  # the attempts whose commit may take effect at any moment
        self._avoided_until: dict[int, float] = {}  # when each avoided node may coordinate again

    def choose_coordinator(self, descriptor: RangeDescriptor) -> int:
        """Return the leader of the primary's range, which saves a hop, or another replica's node if that is avoided."""
        leader, now = self.router.range_cache.leader(descriptor), self.router.now()
        silent = self.router.unresponsive_nodes()
        nodes = [node for node in (leader, *[each.node for each in descriptor.replicas]) if node not in silent]
        return next((node for node in nodes if self._avoided_until.get(node, now) <= now), leader)

    def avoid(self, node: int) -> None:
        """Prefer other coordinators for a while. This one may be dead, or unable to reach the other ranges."""
        self._avoided_until[node] = self.router.now() + AVOID_COORDINATOR_SECONDS

    def stop_avoiding(self, node: int) -> None:
        """Undo `avoid`."""
        self._avoided_until.pop(node, None)

    def validate_reads(self, commit_set: CommitSet, timeout: float) -> Coro[None]:
        """Raise Aborted unless the read set is unchanged at `min_commit_ts`. Raises Unavailable."""
        # The transaction holds no intents, so it may wait for any other, as one with priority 0 does (rule C6).
        txn_id, deadline, reads = self.txn_ids.next(), self.router.now() + timeout, frozenset(commit_set.reads)
        txn = CommitState(txn_id, commit_set.start_ts, 0, deadline, (), (), reads, commit_set.spans, False)
        reply = yield from TxnCoordinator(self.router, self.resolver).validate_reads(txn, commit_set.min_commit_ts)
        if type(reply) in (ReadConflict, StartTsTooOld, Locked):
            raise abort_error(reply)
        if type(reply) is not Done:
            raise read_error(SendResult(reply))
