"""The driver of one logged-in client.

The gateway's connection to the cluster polls the client's socket, and runs the backend as a coroutine, which writes its
answers itself. Reading goes on while a statement runs, so a disconnection is noticed. The task only waits for the end.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from typing import Any, Final

import trio

from argosy.gateway.access.logins import Logins
from argosy.gateway.base.channel import Channel, Disconnected
from argosy.gateway.base.containment import contained, log_internal_error
from argosy.gateway.base.context import Gateway
from argosy.gateway.postgres.activity.monitor import Monitor
from argosy.gateway.postgres.activity.tracker import Tracker
from argosy.gateway.postgres.backend import Backend
from argosy.gateway.postgres.framing import MESSAGE_BYTES_MAX
from argosy.gateway.postgres.housekeeping import collect_before_long_message
from argosy.gateway.postgres.login import Client
from argosy.gateway.postgres.preemption import Preemption
from argosy.node.base.clock import Clock, wall_time
from argosy.node.base.containment import origin_of
from argosy.node.base.coroutine import Coro, Signal, Wait
from argosy.node.transport.readiness import HUNG_UP
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.session import PostgresSession
from argosy.txn.access.acting import act_in_sql
from argosy.txn.activity.messages import SessionInfo

READ_AHEAD_BYTES: Final = 256 << 10  # With this much input unanswered, the connection is not read.
INPUT_BYTES_MAX: Final = 256 << 20  # With this much input in all connections, large messages are refused.
UNCOUNTED_BYTES: Final = 1 << 10  # An idle connection handles this much input without entering it in the budget.
LINGER_SECONDS: Final = 0.5  # for the statements of a client that has left without waiting for their answers
COMMIT_SECONDS_MAX: Final = 60.0  # for a commit in progress when its client leaves
CONNECTION: Final = "a PostgreSQL connection"
TOO_LARGE_MESSAGE: Final = "a PostgreSQL connection has run out of memory or stack"


@dataclass(slots=True)
class Shared:
    """The state that all connections of a listener share. `input_bytes` is the memory of their unanswered messages."""

    gateway: Gateway
    logins: Logins
    preemption: Preemption
    input_bytes: int = 0
    input_limit: float = field(init=False)
    monitor: Monitor = field(init=False)

    def __post_init__(self) -> None:
        self.input_limit = max(INPUT_BYTES_MAX * self.gateway.config.memory_scale, MESSAGE_BYTES_MAX)
        self.monitor = Monitor(self.gateway.config.node, self.gateway.log, Clock().now, wall_time)

    def log_internal_error(self, error: Exception) -> None:
        """Log an error without its message. A statement that is too large for the gateway is not its fault."""
        if isinstance(error, (MemoryError, RecursionError)):
            self.gateway.log.warning(TOO_LARGE_MESSAGE, why=type(error).__name__, where=origin_of(error))
        else:
            log_internal_error(self.gateway.log, CONNECTION, error)


class Connection:
    """A client with its session. It is the `Link` of its backend. `key` authorizes a CancelRequest."""

    def __init__(self, shared: Shared, channel: Channel, client: Client, session: PostgresSession, key: bytes) -> None:
        self.key, self.user = key, session.backend.user_number
        self.log_internal_error = shared.log_internal_error
        self._share = shared.preemption.turns.new_connection(client.name)
        self._shared, self._channel, self._client, self._session = shared, channel, client, session
        self.engine = session.engine
        self._tracker = Tracker(shared.monitor, session)
        self._backend = Backend(session, self, self._tracker)
        self._nursery: trio.Nursery | None = None  # It is set while the client is served.
        self._worker: Coro[None] | None = None  # the coroutine that runs the backend
        self._progress: trio.Event | None = None  # A waiting task sets it up, and the worker sets it.
        self._drained: Signal | None = None  # It exists while a task sends what the client had no room for.
        self._timer, self._deadline = trio.CancelScope(), inf
        self._on_timeout: Callable[[], Any] | None = None
        self._counted_bytes = 0
        self._disconnected = trio.Event()
        self._is_paused = False  # Reading has stopped until the worker has caught up.
        self._spawn = shared.gateway.spawn if client.user is None else self._spawn_as_user
        self._access = shared.logins.follower
        self._rules: object = None  # the access rules that last admitted the client

    async def serve(self) -> None:
        """Serve the client until either side ends the connection."""
        try:
            async with trio.open_nursery() as nursery:
                self._nursery = nursery
                nursery.start_soon(self._run_timer)
                self._channel.write(self._backend.greeting(self.key))
                self._session.listener.on_change = self._on_notifications
                await self._read()
                await self._wait_for_worker(LINGER_SECONDS)
                self._end()
            self._nursery = None
            self._wake_worker()
            self._backend.interrupt(SqlError("08006", "connection to client lost"))
            if self._session.committing:
                await self._wait_for_worker(COMMIT_SECONDS_MAX)
        finally:
            if trio.current_effective_deadline() == -inf:
                self.terminate(SqlError("57P01", "terminating connection because the server is shutting down"))
            self._nursery = None
            self._stop_worker()
            self._backend.free_buffers()
            self._shared.input_bytes -= self._counted_bytes
            self._spawn(self._session.close())

    def terminate(self, error: SqlError) -> None:
        """End the connection, and tell the client why."""
        if not self._backend.is_closed:
            with contained(self._shared.gateway.log, CONNECTION):
                self._channel.write(self._backend.farewell(error))
        self._end()

    def cancel(self, reason: str = "user request") -> None:
        """Cancel the running statement, unless it is committing."""
        if self._backend.interrupt(SqlError("57014", f"canceling statement due to {reason}")):
            self._stop_worker()
            self._start_worker()

    def describe(self, normalized: bool) -> SessionInfo:
        """Return the session's present state."""
        event = "ClientRead" if self._worker is None else "" if self._drained is None else "ClientWrite"
        return self._tracker.describe(event, normalized)

    def check_access(self) -> None:
        """End the connection if the access rules no longer admit its client."""
        rules = self._access.rules
        if rules is not self._rules:
            self._rules = rules
            self.engine.note_rules(rules.version)
            if not self._client.is_admitted_by(rules):
                needs_password = rules.enabled and not self._client.has_password
                change = "access control was enabled" if needs_password else "its user was removed or disabled"
                self.terminate(SqlError("28000", f"terminating connection because {change}"))

    def fail(self, error: Exception) -> None:
        """End the connection after an unexpected error."""
        self.log_internal_error(error)
        self.terminate(SqlError("XX000", "terminating connection after an internal error"))

    def _end(self) -> None:
        self._backend.is_closed = True
        if self._nursery is not None:
            self._nursery.cancel_scope.cancel()

    # -- Input -------------------------------------------------------------------------------------------------------

    async def _read(self) -> None:
        """Take input until the client disconnects."""
        self._start_idle_timer()
        try:
            self._resume_reading()
            self._feed(self._client.unread)
            await self._disconnected.wait()
        finally:
            self._stop_reading()

    def _resume_reading(self) -> None:
        self._is_paused = False
        self._shared.gateway.connection.watch(self._channel.fileno(), self._on_readable)

    def _stop_reading(self, pause: bool = False) -> None:
        self._is_paused = pause
        self._shared.gateway.connection.unwatch(self._channel.fileno())
        if pause and HUNG_UP:  # After a disconnection, no more input remains than the kernel has buffered.
            self._shared.gateway.connection.transport.watch(self._channel.fileno(), HUNG_UP, self._on_readable)

    def _on_readable(self) -> None:
        try:
            self._feed(self._channel.receive_nowait())
        except Exception as error:
            self._stop_reading()
            self._disconnected.set()
            if not isinstance(error, Disconnected):
                self.fail(error)

    def _feed(self, data: bytes) -> None:
        queue = self._backend.input
        queue.feed(data, self._shared.input_bytes < self._shared.input_limit)
        if self._counted_bytes or self._worker is not None or len(data) > UNCOUNTED_BYTES or not queue.messages:
            self._count_input()
        if self._access.rules is not self._rules:
            self.check_access()
        self._start_worker()
        if self._counted_bytes > READ_AHEAD_BYTES and queue.messages:
            self._stop_reading(pause=True)
            collect_before_long_message()

    def _count_input(self) -> None:
        size = self._backend.input.size
        self._shared.input_bytes += size - self._counted_bytes
        self._counted_bytes = size

    async def _wait_for_worker(self, seconds: float) -> None:
        with trio.move_on_after(seconds):
            while self._worker is not None:
                self._progress = trio.Event()
                await self._progress.wait()

    # -- The worker --------------------------------------------------------------------------------------------------

    def _spawn_as_user(self, coroutine: Coro[None]) -> None:
        self._shared.gateway.spawn(act_in_sql(self._client.name, bool(self._session.backend.role_id), coroutine))

    def _start_worker(self) -> None:
        if self._on_timeout is not None and self._backend.is_ready and self._backend.input.messages:
            self._set_timer(inf, None)
        if self._worker is None and self._backend.has_work:
            self._worker = self._work()
            self._spawn(self._worker)

    def _on_notifications(self) -> None:
        if (error := self._session.listener.error) is None:
            self._start_worker()
        else:
            self.terminate(error)

    def _stop_worker(self) -> None:
        worker, self._worker = self._worker, None
        try:
            if worker is not None:
                worker.close()
        except Exception as error:  # The caller may be the task of another connection.
            self.log_internal_error(error)

    def _work(self) -> Coro[None]:
        try:
            yield from self._shared.preemption.wrap(self._backend.process(), self._tracker, self._share)
            if self._session.state.settings.has_idle_timeout:
                self._start_idle_timer()
        except Exception as error:
            self.fail(error)
        self._worker = None
        if self._counted_bytes:
            self._count_input()
        if self._backend.is_closed:
            self._end()
        elif self._is_paused:
            self._resume_reading()
        if self._progress is not None:
            self._progress.set()

    # -- Output ------------------------------------------------------------------------------------------------------

    def send(self, data: bytearray) -> Coro[None]:
        """Send output, and wait until the kernel has taken all of it."""
        channel = self._channel
        channel.write(data)
        if channel.is_broken:
            self._end()
        elif channel.unsent and self._nursery is not None:
            if self._drained is None:
                self._drained = Signal()
                self._nursery.start_soon(self._drain)
            yield from Wait(self._drained)

    async def _drain(self) -> None:
        await self._channel.drain()
        self._wake_worker()

    def _wake_worker(self) -> None:
        drained, self._drained = self._drained, None
        if drained is not None:
            self._shared.gateway.runner.spawn(_set_signal(drained))

    # -- Timeouts ----------------------------------------------------------------------------------------------------

    def set_statement_timer(self, seconds: float) -> None:
        """Cancel the running statement after `seconds`. With 0, stop the timer."""
        self._set_timer(seconds or inf, (lambda: self.cancel("statement timeout")) if seconds else None)

    def _start_idle_timer(self) -> None:
        """Start the timer, unless it is running. A notification does not end the idle time."""
        if (
            self._backend.is_ready
            and self._on_timeout is None
            and (timeout := self._session.idle_timeout()) is not None
        ):
            self._set_timer(timeout[0], lambda: self.terminate(timeout[1]))

    def _set_timer(self, seconds: float, on_timeout: Callable[[], Any] | None) -> None:
        self._on_timeout = on_timeout
        self._deadline = self._timer.deadline = trio.current_time() + seconds

    async def _run_timer(self) -> None:
        while True:
            with self._timer:
                await trio.sleep_forever()
            self._timer = trio.CancelScope(deadline=self._deadline)
            # The timer may have been set again since it expired.
            if self._on_timeout is not None and self._deadline <= trio.current_time():
                on_timeout, self._timer = self._on_timeout, trio.CancelScope()
                self._set_timer(inf, None)
                on_timeout()


def _set_signal(signal: Signal) -> Coro[None]:
    """Set a signal from a coroutine, because only then does its waiter wake at once."""
    signal.set()
    yield from ()
