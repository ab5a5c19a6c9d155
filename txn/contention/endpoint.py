"""The lock service as a node registers it. A node without locks or contention starts it only for an upgrade."""

from collections.abc import Callable, Sequence
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.state.state_machine import LeaderObserver, RangeStateMachine
from argosy.txn.contention.lock_messages import (
    ClaimPrefix,
    ListLocks,
    ListLockWaits,
    LockAndRead,
    LockKeys,
    ProbeLocks,
    RenewLocks,
    ReportWait,
    TakeOverLocks,
    UnlockKeys,
)
from argosy.txn.contention.messages import AwaitTurn, EndTurn, GetContendedKeys, GetRival
lazy from argosy.txn.contention import service
lazy from argosy.txn.contention.room import LockLimits
lazy from argosy.txn.contention.service import LockService


class LockEndpoint(LeaderObserver):
    """The handler of the service's requests, and the observer that tells it of new leaderships.

    `store` returns the node's store, which is built after its services. `nodes` returns the cluster's nodes.
    """

    def __init__(self, store: Callable[[], Store], nodes: Callable[[], Sequence[int]]) -> None:
        self.service: LockService | None = None
        self.limits: LockLimits | None = None  # The simulator sets lower ones before the first request.
        self._store = store
        self._nodes = nodes

    def on_lead(self, machine: RangeStateMachine) -> None:
        """Let the service take over the locks of a range."""
        if self.service is not None:
            self.service.on_lead(machine)

    def on_node_connected(self, node: int) -> None:
        """Let the service tell a node if the cluster uses locks."""
        if self.service is not None:
            self.service.on_node_connected(node)

    def has_stray_locks(self) -> bool:
        """Return whether the node has locks that another leader has yet to take over."""
        return self.service is not None and self.service.has_stray_locks()

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handlers that the node registers, by message class."""
        for_turns = (AwaitTurn, EndTurn, GetContendedKeys, GetRival)
        for_locks = (LockKeys, LockAndRead, ClaimPrefix, ProbeLocks, UnlockKeys, RenewLocks, TakeOverLocks)
        return dict.fromkeys((*for_turns, *for_locks, ListLocks, ListLockWaits, ReportWait), self)

    def __call__(self, request: Request) -> Coro[Any]:
        """Serve a request."""
        started = self.service or self._started()
        return started.handlers.get(type(request.message), started.serve_at_once)(request)

    def _started(self) -> LockService:
        if self.service is None:
            self.service = service.LockService(self._store(), self._nodes, self.limits)
        return self.service
