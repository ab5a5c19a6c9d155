"""The lock service as a node registers it. A node without locks or contention never loads the rest."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.txn.contention.lock_messages import ListLocks, LockKeys, RenewLocks, ReportWait, TakeOverLocks, UnlockKeys
from argosy.txn.contention.messages import AwaitTurn, EndTurn, GetContendedKeys

if TYPE_CHECKING:
    from argosy.txn.contention.service import LockService


class LockEndpoint:
    """The handler of the service's requests.

    `store` returns the node's store, which is built after its services. `nodes` returns the cluster's nodes.
    """

    def __init__(self, store: Callable[[], Store], nodes: Callable[[], Sequence[int]]) -> None:
        self.service: LockService | None = None
        self._store, self._nodes = store, nodes

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handlers that the node registers, by message class."""
        for_locks = (LockKeys, UnlockKeys, RenewLocks, TakeOverLocks, ListLocks, ReportWait)
        return dict.fromkeys((AwaitTurn, EndTurn, GetContendedKeys, *for_locks), self)

    def __call__(self, request: Request) -> Coro[Any]:
        """Serve a request."""
        if self.service is None:
            from argosy.txn.contention import service

            self.service = service.LockService(self._store(), self._nodes)
        return self.service.serve(request)
