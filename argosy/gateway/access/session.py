"""Operations on the gateway's connection with the rights of one user."""

from argosy.gateway.base.context import Gateway
from argosy.node.base.coroutine import Coro
from argosy.txn.access.acting import act_as
from argosy.txn.client.database import KvDatabase


class UserSession:
    """A database whose requests the nodes check as those of `user`, as in `await s.run(s.database.get(key))`.

    It is `run` that limits the rights. Never pass a coroutine of a client to `Gateway.run`, which has the node's.
    """

    def __init__(self, gateway: Gateway, user: str) -> None:
        self.user = user
        self.database = KvDatabase(gateway.database.router)
        self.database.context.clock = gateway.database.context.clock
        self._gateway = gateway

    async def run[T](self, coroutine: Coro[T]) -> T:
        """Run a coroutine as the user, with all that it starts in the background. Raises PermissionDenied."""
        return await self._gateway.run(act_as(self.user, coroutine))

    async def aclose(self) -> None:
        """Revoke the session's shared lease, which releases its locks."""
        if self.database.context.on_close:
            await self.run(self.database.context.close())
