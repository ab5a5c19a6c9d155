"""The registration of a service instance."""

from typing import Self

from argosy.api.blocking import blocking
from argosy.api.coordination.recipes.calls import run_or_undo
from argosy.api.runners import AsyncRunner
from argosy.txn.recipes.registry import KvRegistration


class _RegistrationBase:
    _registration: KvRegistration

    @property
    def id(self) -> str:
        """The id under which the instance is listed."""
        return self._registration.instance_id

    @property
    def status(self) -> str:
        """The result of the health check in this process, "passing" or "critical"."""
        return self._registration.status


class AsyncRegistration(_RegistrationBase):
    """A registered instance of a service. The end of an `async with` block deregisters it."""

    def __init__(self, runner: AsyncRunner, registration: KvRegistration) -> None:
        self._runner, self._registration, self._entry = runner, registration, registration.entry

    async def _register(self) -> Self:
        await run_or_undo(self._runner, self._registration.register(), self._entry.abandon)
        return self

    async def heartbeat(self) -> None:
        """Restart the `ttl` of the registration. If it has run out, the instance is registered again."""
        await self._runner.run(self._registration.heartbeat())

    async def deregister(self) -> None:
        """Remove the instance and stop its health check. Doing so again does nothing."""
        await run_or_undo(self._runner, self._entry.remove(), self._entry.abandon)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.deregister()


class Registration(_RegistrationBase):
    """A registered instance of a service. The end of a `with` block deregisters it."""

    def __init__(self, twin: AsyncRegistration) -> None:
        self._twin, self._registration = twin, twin._registration

    heartbeat = blocking(AsyncRegistration.heartbeat)
    deregister = blocking(AsyncRegistration.deregister)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.deregister()
