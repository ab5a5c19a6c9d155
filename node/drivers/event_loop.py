"""One turn of a node's loop, the same under every driver.

Owns the order: drain links, journal and state; step the host; carry its effects out. Does not own when to wait.

    engine = Engine(links, clock)
    journal = Journal(path, engine.notify); state = State(path, engine.notify)
    engine.attach(host, journal, state)
    engine.begin(flow, done)                                 # a caller inside the process
    while engine.stopped is None: engine.turn(seconds)       # one thread at a time
Read next: node/drivers/trio.py, node/drivers/blocking.py.
"""

from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Protocol

from argosy.node.base.clock import ClockPort
from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.base.errors import CorruptionError, NodeError
from argosy.node.protocol.events import DiskFailed, Effects, LogRecord, LogSynced
from argosy.node.protocol.ports import LocalStorePort, LogStorePort, StateStorePort
from argosy.node.transport.sockets import READ, WRITE
from argosy.node.transport.transport import Transport

POLLS_MAX = 8  # before a step, as long as each brings something
REWATCH_SECONDS = 0.5  # a writer that was started again may have taken the number of its predecessor's pipe
CLOSED_MESSAGE = "the database was closed"  # as `stopped`, where nothing else has stopped it


class PollableStateStore(StateStorePort, Protocol):
    """A state whose pipes somebody must watch."""

    def pump(self) -> Sequence[Any]:
        """Move what moves without blocking; returns events."""
        ...

    def filenos(self) -> tuple[int, ...]:
        """Descriptors to watch for reading."""
        ...

    def wants_write(self) -> bool:
        """Whether `write_fileno` is to be watched for writing."""
        ...

    def write_fileno(self) -> int:
        """The descriptor that is written to."""
        ...


class InlineLogStore(LogStorePort, Protocol):
    """A journal that its caller may write in its own thread."""

    def stage(self, record: LogRecord) -> bool:
        """Like `submit`; True if `write_kept` is to be called."""
        ...

    def write_staged(self) -> LogSynced | DiskFailed | None:
        """Write what is kept; what came of it, or None if that is told later. Blocks."""
        ...


class EventLoop:
    """A host, its links, its journal and its state, moved by turns.

    1. One thread takes a turn at a time; `notify` alone may be called from any thread.
    2. Nothing that was notified before a turn began is left out of it.
    3. An exception out of a turn ends the node, as a power cut would: `stopped` says why.
    4. Where `lone`, set by who takes the turns, says that nobody else wants anything meanwhile, the turn after a record
       writes it to the journal itself, which spares two changes of threads, and many a wait for Python's lock.
       `disk_seconds` is how long that has taken.
    5. A step's time is read after what came by the links: the process may have stood still before. With an earlier time
       it would answer a new read under an old lease (P4), and end a promise too soon (P1).
    """

    def __init__(self, transport: Transport, clock: ClockPort) -> None:
        self.transport = transport
        self.clock = clock
        self.stop_reason: str | None = None
        self.write_inline = False
        self.disk_seconds = 0.0
        self._has_staged = False  # the journal holds a record for this thread
        self._store: LocalStorePort | None = None
        self._log_store: InlineLogStore | None = None
        self._state_store: PollableStateStore | None = None
        self._events: deque[Any] = deque()
        self._watched: tuple[int, ...] = ()
        self._rewatch_at = 0.0

    def attach(self, store: LocalStorePort, log_store: InlineLogStore, state_store: PollableStateStore) -> None:
        """What the turns move; before the first of them."""
        self._store, self._log_store, self._state_store = store, log_store, state_store

    def notify(self, event: Any) -> None:
        """Something happened in another thread (the journal's): the next turn takes it, and comes at once."""
        self._events.append(event)
        self.transport.wake()

    def spawn(self, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Run a flow of a caller inside this process as far as it goes without a wait; turns do the rest (1, 3).

        Has it left anything to them?
        """
        store = self._store
        assert store is not None, "attach first"
        if self.stop_reason is not None:
            raise NodeError(self.stop_reason)
        try:
            return store.spawn(self.clock.now(), coroutine, done)
        except BaseException as error:
            self._record_failure(error)
            raise

    def try_read(self, now: float, instruction: Send) -> Any:
        """The reply to a query of a caller inside this process, if it can be had at once; else None (3)."""
        assert self._store is not None, "attach first"
        if self.stop_reason is not None:
            return None
        try:
            return self._store.try_read(now, instruction)
        except BaseException as error:
            self._record_failure(error)
            raise

    @property
    def wake_at(self) -> float:
        """When the next turn is due even if nothing becomes ready; 0 is now."""
        assert self._store is not None, "attach first"
        if self._events or self._has_staged:
            return 0.0
        return min(self._store.wake_at, self.transport.wake_at)

    def run_once(self, timeout: float = 0.0) -> bool:
        """One turn; waits up to `seconds` for something to happen first. Whether anything happened.

        An interrupt of the wait leaves the node as it is; anything else that is raised ends it (3).
        """
        clock, transport = self.clock, self.transport
        if self._has_staged:
            self._write_staged()
        elif timeout > 0.0 and not self._events and self.stop_reason is None:
            timeout = min(timeout, self.wake_at - clock.now())
            if timeout > 0.0:
                transport.prefetch(timeout)
        return self._guarded_step(self._poll_transport)

    def _write_staged(self) -> None:
        assert self._log_store is not None, "attach first"
        self._has_staged = False
        started_at = self.clock.now()
        written = self._log_store.write_staged()
        self.disk_seconds += self.clock.now() - started_at
        if written is not None:
            self._events.append(written)

    def _poll_transport(self) -> list[Any]:
        """What has come by the links, and what came while it was read: one step for all of it."""
        poll, now = self.transport.poll, self.clock.now()
        events = more = poll(now)
        polls = 1
        while more and polls < POLLS_MAX:
            more = poll(now)
            events += more
            polls += 1
        return events

    def run_without_poll(self) -> bool:
        """A turn that does not look at sockets: for a caller inside the process whose request needs none."""
        return self._guarded_step(list)

    def _guarded_step(self, poll: Callable[[], list[Any]]) -> bool:
        if self.stop_reason is not None:
            raise NodeError(self.stop_reason)
        try:
            return self._step(poll(), self.clock.now())
        except BaseException as error:
            self._record_failure(error)
            raise

    def _record_failure(self, error: BaseException) -> None:
        reason = str(error) if isinstance(error, CorruptionError) else f"the node stopped within a turn: {error!r}"
        self.stop_reason = self.stop_reason or reason

    def _step(self, events: list[Any], now: float) -> bool:
        store, log_store, state_store = self._store, self._log_store, self._state_store
        assert store is not None and log_store is not None and state_store is not None, "attach first"
        if self.transport.watched_ready() or now >= self._rewatch_at:
            events += state_store.pump()
            self._watch_state_store(state_store, now, force=True)
        queue = self._events
        while queue:
            events.append(queue.popleft())
        if not events and now < store.wake_at:
            return False
        effects = store.step(now, events)
        self._send(effects, now)
        if effects.record is not None:
            if self.write_inline:
                self._has_staged = log_store.stage(effects.record)
            else:
                log_store.submit(effects.record)
                self._has_staged = False
        queue.extend(state_store.pump())
        self._watch_state_store(state_store, now)
        if effects.stop_reason is not None:
            self.stop_reason = effects.stop_reason
        return True

    def _send(self, effects: Effects, now: float) -> None:
        transport = self.transport
        for conn_id, kind, payload in effects.sends:
            transport.send(conn_id, kind, payload)
        for node, address in effects.dials:
            transport.dial(node, address, now)
        for conn_id in effects.disconnects:
            transport.disconnect(conn_id)
        transport.flush(now)

    def _watch_state_store(self, state_store: PollableStateStore, now: float, force: bool = False) -> None:
        """Have the descriptors of the state watched, as it names them now; `again`: even if the numbers are old."""
        read_fds = state_store.filenos()
        write_fd = state_store.write_fileno() if state_store.wants_write() else -1
        current = (*read_fds, write_fd)
        if current == self._watched and not force:
            return
        transport = self.transport
        for descriptor in self._watched:
            if descriptor >= 0:
                transport.watch(descriptor, 0)
        for descriptor in read_fds:
            transport.watch(descriptor, READ)
        if write_fd >= 0:
            transport.watch(write_fd, WRITE)
        self._watched = current
        self._rewatch_at = now + REWATCH_SECONDS

    def close(self) -> None:
        """Close the links. Journal and state belong to who made them."""
        self.stop_reason = self.stop_reason or CLOSED_MESSAGE
        self.transport.close()
