"""The turn service as a node registers it. A node without contention never loads the rest."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.txn.contention.messages import AwaitTurn, EndTurn, GetContendedKeys

if TYPE_CHECKING:
    from argosy.txn.contention.service import TurnService


class TurnEndpoint:
    """The handler of the service's requests. `store` returns the node's store, which is built after its services."""

    def __init__(self, store: Callable[[], Store]) -> None:
        self.service: TurnService | None = None
        self._store = store

    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Return the handlers that the node registers, by message class."""
        return {AwaitTurn: self, EndTurn: self, GetContendedKeys: self}

    def __call__(self, request: Request) -> Coro[Any]:
        """Serve a request."""
        if self.service is None:
            from argosy.txn.contention import service

            self.service = service.TurnService(self._store())
        return self.service.serve(request)
