"""The names, labels and help texts of the metrics that the gateways for SQL and etcd report."""

from typing import Final, Literal, NamedTuple


class Definition(NamedTuple):
    """A metric's type, its help text, and the names of its labels."""

    kind: Literal["counter", "gauge", "histogram"]
    text: str
    labels: tuple[str, ...] = ()


GATEWAY_METRICS: Final = {
    "sql_connections": Definition("gauge", "PostgreSQL sessions, by their state in pg_stat_activity.", ("state",)),
    "sql_logins": Definition("counter", "PostgreSQL sessions that have begun."),
    "sql_statement_duration_seconds": Definition("histogram", "Time of the statements that have succeeded.", ("kind",)),
    "sql_errors": Definition(
        "counter", "Errors sent to PostgreSQL clients, by the class of their SQLSTATE.", ("class",)
    ),
    "sql_rows": Definition("counter", "Rows that statements have returned or changed."),
    "sql_range_requests": Definition("counter", "Requests that statements have sent to the nodes."),
    "sql_retries": Definition("counter", "Attempts that the gateway has repeated after a conflict."),
    "sql_lock_wait_seconds": Definition("histogram", "Time of the waits for row, table and advisory locks."),
    "sql_blocked_sessions": Definition("gauge", "Sessions that are in a long wait for a lock."),
    "sql_oldest_transaction_seconds": Definition("gauge", "Age of the oldest open transaction or running statement."),
    "sql_memory_bytes": Definition("gauge", "Memory that statements and transactions have reserved."),
    "sql_memory_limit_bytes": Definition("gauge", "Memory that statements and transactions may reserve."),
    "etcd_connections": Definition("gauge", "Open connections of etcd clients."),
    "etcd_open_calls": Definition("gauge", "Calls and streams of etcd clients that have not ended."),
    "etcd_watches": Definition("gauge", "Watches of etcd clients."),
    "etcd_requests": Definition("counter", "Calls of etcd clients that have ended, by status.", ("method", "code")),
    "etcd_request_duration_seconds": Definition("histogram", "Time of the calls with one response.", ("method",)),
    "etcd_memory_bytes": Definition("gauge", "Large requests and responses that the gateway holds."),
}
