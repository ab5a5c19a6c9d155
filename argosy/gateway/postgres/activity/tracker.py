"""The present state of one session, and the measurement of its statements.

Every statement passes through here, so the hooks only note times and references. `describe` derives the rest.
"""

from math import inf
from typing import Final
from weakref import ref

from argosy.gateway.postgres.activity.monitor import Monitor
from argosy.gateway.postgres.activity.statistics import Entry, Scope
from argosy.gateway.postgres.activity.texts import TEXT_BYTES_MAX, Fingerprint, shown_text
from argosy.node.base.coroutine import Gather, Send, Spawn, Wait
from argosy.node.protocol.timing import kind_name
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.txn.activity.messages import SessionInfo
from argosy.txn.client.interception import intercept_instruction
from argosy.txn.contention.lock_messages import process_id_of
from argosy.txn.protocol.commit_request import CommitRequest

_IDLE_STATES: Final = {"I": "idle", "T": "idle in transaction", "E": "idle in transaction (aborted)"}
_NOT_FOR_RANGES: Final = (GetTimestamps, GetRoutes)
_UNKNOWN: Final = Fingerprint(0, "")


class _RequestCounter:
    """The requests of the coroutines that one statement has started. Some of those outlive the statement."""

    def __init__(self) -> None:
        self.count = 0
        self.last_kind: type | None = None

    def __call__(self, send: Send) -> Send:
        self.count += type(send.message) not in _NOT_FOR_RANGES
        self.last_kind = type(send.message)
        return send


class Tracker:
    """The hooks that a backend calls. Times are on the monitor's monotonic clock.

    1. A statement runs from `_since`, which is the arrival of its message or the end of the statement before it.
    2. After a conflict, the backend may repeat the `_finished` statements since its mark. The next `_repeats`
       statements then count as retries and not as calls, and their time goes to the statement that had the conflict.
    """

    def __init__(self, monitor: Monitor, session: PostgresSession) -> None:
        backend = session.backend
        name = backend.user if backend.user_number else ""
        self.scope = Scope(backend.user_number, name, backend.database_id, backend.database)
        self._monitor, self._session, self._now = monitor, session, monitor.now
        self._started_at = self._since = self._transaction_at = monitor.now()
        self._idle_at: float | None = self._started_at
        self._query_at: float | None = None
        self._text, self._fingerprint = "", _UNKNOWN
        self.portal: Portal | None = None  # the running statement, which the backend sets
        self._awaited: type = type(None)  # the class of the last instruction
        self._parts: _RequestCounter | None = None
        self._requests = self._retries_seen = self._transactions_seen = self._finished = self._repeats = 0
        self._is_repeating = False
        # The start of the present wait, and its class of request. It is noted only while slow statements are logged.
        self.timed_wait: tuple[float, type | None] | None = None
        self._waits: dict[type, float] = {}  # the seconds of the running statement, by class of request
        self._last_waits = self._waits  # the same for the statement that has just ended
        session.locker.on_waited = monitor.lock_waits.observe
        monitor.logins += 1

    # -- Hooks -------------------------------------------------------------------------------------------------------

    def begin(self, text: str) -> None:
        """Note that the work on a Query, a Parse or an Execute begins."""
        self._text, self._fingerprint, self._idle_at = text[:TEXT_BYTES_MAX], _UNKNOWN, None
        if not self._is_repeating:
            self._query_at = self._since = self._now()

    def observe(self, instruction: object) -> object:
        """Count the requests of an instruction that the session has yielded, and return the one to execute."""
        kind = self._awaited = type(instruction)
        if self._session.state.settings.tracking.slow_seconds != inf and kind in (Send, Gather, Wait):
            awaited = type(instruction.message) if isinstance(instruction, Send) else None
            self.timed_wait = self._now(), CommitRequest if self._session.committing else awaited
        if isinstance(instruction, Send):
            self._requests += type(instruction.message) not in _NOT_FOR_RANGES
        elif kind is Gather or kind is Spawn:
            self._parts = self._parts or _RequestCounter()
            return intercept_instruction(instruction, self._parts)
        return instruction

    def end_wait(self) -> None:
        """Count the `timed_wait`. A wait for parallel requests counts for the kind that was sent last."""
        assert self.timed_wait is not None, "no wait is being timed"
        since, kind = self.timed_wait
        self.timed_wait = None
        if kind is None and self._parts is not None and not self._session.is_sleeping:
            kind = self._parts.last_kind
        if kind is not None:
            self._waits[kind] = self._waits.get(kind, 0.0) + self._now() - since

    def finish(self, portal: Portal, rows_sent: int) -> None:
        """Record a statement that has succeeded, or has sent as many rows as its client wanted."""
        monitor, tracking = self._monitor, self._session.state.settings.tracking
        self.portal = None
        self._finished += 1
        if self._repeats:
            self._repeats -= 1
            if tracking.has_statistics and (repeated := self._find_entry(portal)) is not None:
                repeated.retries += 1
            return
        seconds, requests, retries = self._end_statement()
        rows, earlier = rows_sent if portal.count < 0 or portal.seconds else portal.count, portal.seconds
        portal.seconds = earlier + seconds
        monitor.rows += rows
        monitor.durations.get(portal.command, monitor.other_durations).observe(seconds)
        if tracking.has_statistics:
            entry = portal.prepared.statistics and portal.prepared.statistics()
            if not isinstance(entry, Entry) or not entry.is_listed:
                entry = self._find_entry(portal) or monitor.statements.insert(
                    self.scope, self._fingerprint, monitor.epoch() + self._since
                )
                portal.prepared.statistics = ref(entry)
            self._fingerprint = entry.statement
            entry.add(seconds, earlier, rows, requests, retries)
        if seconds >= tracking.slow_seconds:
            self._log(portal, seconds, rows=rows, range_requests=requests, retries=retries)

    def fail(self, error: SqlError) -> None:
        """Count an error that the client gets, and end the running statement."""
        portal, self.portal, self._repeats = self.portal, None, 0
        self._monitor.errors[error.state[:2]] += 1
        seconds, requests, retries = self._end_statement()
        if portal is not None:
            self._fingerprint = self._monitor.fingerprint_of(portal)
            if seconds >= self._session.state.settings.tracking.slow_seconds:
                self._log(portal, seconds, sqlstate=error.state, range_requests=requests, retries=retries)
        if error.state == "42501" and (audit := self._session.backend.audit) is not None:
            audit.refused(error.message, "" if portal is None else self._fingerprint.text)

    def mark(self) -> None:
        """Note that the statements from here on may be repeated."""
        if not self._is_repeating:
            self._finished = 0

    def repeat(self) -> None:
        """Note that the statements since the mark are about to be repeated."""
        self._repeats, self._finished, self._is_repeating = self._repeats + self._finished, 0, True

    def idle(self) -> None:
        """Note that the session is ready for its next query."""
        self._idle_at = self._now()
        if self._requests or self._parts or self._is_repeating:  # The commit at a Sync belongs to no statement.
            seconds, requests, retries = self._end_statement()
            if CommitRequest in self._last_waits and seconds >= self._session.state.settings.tracking.slow_seconds:
                self._log(None, seconds, rows=0, range_requests=requests, retries=retries)

    def _end_statement(self) -> tuple[float, int, int]:
        """Return the seconds, the requests and the retries since the last call or the message's arrival."""
        monitor, usage, since = self._monitor, self._session.usage, self._since
        if self.timed_wait:  # The statement was cancelled.
            self.end_wait()
        self._last_waits = self._waits
        self._waits = {}
        requests, retries = self._requests, usage.retries - self._retries_seen
        if self._parts is not None:
            requests, self._parts = requests + self._parts.count, None
        if usage.transactions != self._transactions_seen:
            self._transactions_seen, self._transaction_at = usage.transactions, since
        self._requests, self._retries_seen, self._is_repeating = 0, usage.retries, False
        monitor.requests += requests
        monitor.retries += retries
        now = self._since = self._now()
        return now - since, requests, retries

    def _find_entry(self, portal: Portal) -> Entry | None:
        scope = self.scope
        found = self._fingerprint = self._monitor.fingerprint_of(portal)
        return self._monitor.statements.entries.get((scope.user, scope.database_id, found.query_id))

    def _log(self, portal: Portal | None, seconds: float, **facts: str | float) -> None:
        session = self._session
        facts |= {"duration_ms": round(seconds * 1e3, 3), "pid": session.backend.process_id}
        facts |= {"user": session.backend.user, "application": session.application_name}
        waits = sorted(self._last_waits.items(), key=lambda item: -item[1])
        facts["waits"] = ", ".join([f"{kind_name(kind)} {each * 1e3:.3f} ms" for kind, each in waits])
        self._monitor.log_statement(portal, self.scope, session.state.settings.tracking.value_bytes, facts)

    # -- The present state -------------------------------------------------------------------------------------------

    def describe(self, client_event: str, normalized: bool) -> SessionInfo:
        """Return the session's row. `client_event` is the wait event if the session waits for its client."""
        monitor, session, idle_at = self._monitor, self._session, self._idle_at
        backend, epoch = session.backend, monitor.epoch()
        found = self._fingerprint if self.portal is None else monitor.fingerprint_of(self.portal)
        is_earlier = session.usage.transactions == self._transactions_seen and session.is_in_transaction
        transaction_at = self._transaction_at if is_earlier else self._since if idle_at is None else None
        wait_type, wait_event, blockers = ("Client", client_event, ()) if client_event else self._wait()
        host, port, *_ = backend.addresses or ("", 0)
        return SessionInfo(
            monitor.node, backend.process_id, backend.user_number, shown_text(backend.user), backend.database_id,
            shown_text(backend.database), session.application_name, host, port, epoch + monitor.now(),
            epoch + self._started_at, transaction_at and epoch + transaction_at,
            self._query_at and epoch + self._query_at, epoch + (idle_at or self._query_at or self._started_at),
            "active" if idle_at is None else _IDLE_STATES[session.status], wait_type, wait_event, blockers,
            found.query_id, found.text if normalized else shown_text(self._text),
        )  # fmt: skip

    def _wait(self) -> tuple[str, str, tuple[int, ...]]:
        session = self._session
        if (blocked := session.locker.blocked) is not None:
            return "Lock", blocked[0], tuple(dict.fromkeys(map(process_id_of, blocked[1])))
        if session.is_sleeping:
            return "Timeout", "PgSleep", ()
        if self._awaited in (Send, Gather):
            return "IPC", "Commit" if session.committing else "RangeRequest", ()
        return "", "", ()
