"""The counters, the statistics and the log of slow statements that all sessions of a gateway share."""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from argosy.gateway.base.log import Log
from argosy.gateway.postgres.activity.statistics import Scope, StatementTable
from argosy.gateway.postgres.activity.texts import (
    TEXT_BYTES_MAX,
    Fingerprint,
    fingerprint,
    password_position,
    shown_text,
)
from argosy.node.base.terminal import escape_control_chars
from argosy.runtime.monitoring.meter import Histogram
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.memory import MemoryPool
from argosy.sql.base.rows import Value
from argosy.sql.postgres.portals import Portal
from argosy.txn.activity.messages import GatewayMetrics, Sample, SessionInfo

SLOW_STATEMENT: Final = "slow statement"  # Log parsers depend on this name.
FINGERPRINTS_MAX: Final = 4_096
LOGGED_PARAMETERS_MAX: Final = 64
CLOCK_STEP_SECONDS: Final = 0.1
KINDS: Final = ("SELECT", "INSERT", "UPDATE", "DELETE", "COPY", "COMMIT")
STATES: Final = ("active", "idle", "idle in transaction", "idle in transaction (aborted)")
# These classes of SQLSTATE start at 0, so that the rate of their first errors can be computed.
ERROR_CLASSES: Final = ("08", "0A", "22", "23", "25", "28", "40", "42", "53", "54", "55", "57", "XX")


class Monitor:
    """The shared state of one gateway. `now` reads a monotonic clock, and `wall_time` the time of day."""

    def __init__(self, node: int, log: Log, now: Callable[[], float], wall_time: Callable[[], float]) -> None:
        self.node, self.now = node, now
        self.statements = StatementTable(wall_time())
        self.durations = {kind: Histogram() for kind in KINDS}
        self.other_durations, self.lock_waits = Histogram(), Histogram()
        self.errors = Counter(dict.fromkeys(ERROR_CLASSES, 0))
        self.logins = self.rows = self.requests = self.retries = 0
        self._log, self._wall_time = log, wall_time
        self._epoch = wall_time() - now()
        self._fingerprints: dict[int, Fingerprint] = {}  # by the hash of a text, which may be too long to keep

    def epoch(self) -> float:
        """Return the time of day at which `now` was 0. It moves only with a step of the clock, so times stay equal."""
        if abs((epoch := self._wall_time() - self.now()) - self._epoch) > CLOCK_STEP_SECONDS:
            self._epoch = epoch
        return self._epoch

    def fingerprint_of(self, portal: Portal) -> Fingerprint:
        """Return the fingerprint of a portal's statement. All uses of a template share one."""
        parsed = portal.prepared.parsed
        lifted = parsed.lifted
        is_shared = lifted and len(lifted.rows) == 1 and lifted.template.is_verbatim
        key = hash(lifted.template.text if lifted and is_shared else parsed.text)
        found = self._fingerprints.get(key)
        if found is None:
            if len(self._fingerprints) >= FINGERPRINTS_MAX:
                self._fingerprints.clear()
            found = self._fingerprints[key] = fingerprint(parsed.text)
        return found

    def log_statement(
        self, portal: Portal | None, scope: Scope, value_bytes: int, facts: dict[str, str | float]
    ) -> None:
        """Log a slow statement. Unless `value_bytes` is 0, it has its literals, and that much of each parameter."""
        text = "COMMIT" if portal is None else portal.prepared.parsed.text  # The commit at a Sync has no portal.
        normalized = fingerprint(text) if portal is None else self.fingerprint_of(portal)
        facts["statement"] = shown_text(text) if value_bytes else normalized.text
        if value_bytes and portal is not None and portal.values and password_position(text) is None:
            limit = TEXT_BYTES_MAX if value_bytes < 0 else min(value_bytes, TEXT_BYTES_MAX)
            numbered = enumerate(portal.values[:LOGGED_PARAMETERS_MAX], 1)
            facts["parameters"] = ", ".join([f"${number} = {_quoted(each, limit)}" for number, each in numbered])
        facts |= {"database": scope.database, "query_id": str(normalized.query_id)}
        escaped = {name: escape_control_chars(each) if isinstance(each, str) else each for name, each in facts.items()}
        self._log.info(SLOW_STATEMENT, **escaped)

    def metrics(self, sessions: Sequence[SessionInfo], pool: MemoryPool) -> GatewayMetrics:
        """Return the values for /metrics."""
        states = Counter(each.state for each in sessions)
        ages = [each.listed_at - each.transaction_started_at for each in sessions if each.transaction_started_at]
        values = {
            "sql_logins": self.logins,
            "sql_rows": self.rows,
            "sql_range_requests": self.requests,
            "sql_retries": self.retries,
            "sql_blocked_sessions": sum(each.wait_type == "Lock" for each in sessions),
            "sql_oldest_transaction_seconds": max(ages, default=0.0),
            "sql_memory_bytes": pool.used,
            "sql_memory_limit_bytes": pool.limit,
        }
        samples: list[Sample] = [(name, (), value) for name, value in values.items()]
        samples += [("sql_connections", (state,), states[state]) for state in STATES]
        samples += [("sql_errors", (name,), count) for name, count in self.errors.items()]
        by_kind = {**self.durations, "other": self.other_durations}.items()
        durations = [("sql_statement_duration_seconds", (kind.lower(),), each.buckets()) for kind, each in by_kind]
        return GatewayMetrics(tuple(samples), (*durations, ("sql_lock_wait_seconds", (), self.lock_waits.buckets())))


def _quoted(value: Value, limit: int) -> str:
    if value is None:
        return "NULL"
    text = to_text(value[: limit + 1] if isinstance(value, (str, bytes)) else value)
    start = text.encode(errors="replace")[:limit].decode(errors="ignore")
    return "'" + start.replace("'", "''") + ("'" if start == text else "...'")
