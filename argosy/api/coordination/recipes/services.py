"""The registration of a service instance."""

from typing import Self

from argosy.api.coordination.recipes.calls import await_or_undo, run_or_undo
from argosy.api.runners import AsyncRunner, Runner
from argosy.txn.recipes.registry import KvRegistration


class _RegistrationBase:
    def __init__(self, registration: KvRegistration) -> None:
        self._registration = registration
        self._entry = registration.entry

    @property
    def id(self) -> str:
        """The id under which the instance is listed."""
        return self._registration.instance_id

    @property
    def status(self) -> str:
        """The result of the health check in this process, "passing" or "critical"."""
        return self._registration.status


class Registration(_RegistrationBase):
    """A registered instance of a service. The end of a `with` block deregisters it."""

    def __init__(self, runner: Runner, registration: KvRegistration) -> None:
        super().__init__(registration)
        self._runner = runner
        run_or_undo(runner, registration.register(), self._entry.abandon)

    def heartbeat(self) -> None:
        """Restart the `ttl` of the registration. If it has run out, the instance is registered again."""
        self._runner.run(self._registration.heartbeat())

    def deregister(self) -> None:
        """Remove the instance and stop its health check. Doing so again does nothing."""
        run_or_undo(self._runner, self._entry.remove(), self._entry.abandon)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.deregister()


class AsyncRegistration(_RegistrationBase):
    """A registered instance of a service. The end of an `async with` block deregisters it."""

    def __init__(self, runner: AsyncRunner, registration: KvRegistration) -> None:
        super().__init__(registration)
        self._runner = runner

    async def _register(self) -> Self:
        await await_or_undo(self._runner, self._registration.register(), self._entry.abandon)
        return self

    async def heartbeat(self) -> None:
        """Restart the `ttl` of the registration. If it has run out, the instance is registered again."""
        await self._runner.run(self._registration.heartbeat())

    async def deregister(self) -> None:
        """Remove the instance and stop its health check. Doing so again does nothing."""
        await await_or_undo(self._runner, self._entry.remove(), self._entry.abandon)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.deregister()
