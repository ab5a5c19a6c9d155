"""The sessions, statements and gateways of a cluster, as the console and `argosy activity` show them."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.routing.router import Router
from argosy.txn.activity.client import Gateways, Listing, find_gateways
from argosy.txn.activity.messages import GatewayMetrics, GatewayName, SessionInfo, StatementInfo

PROTOCOLS: Final[tuple[GatewayName, ...]] = ("pg", "etcd")
_NOT_ERRORS: Final = ("OK", "CANCELLED")


class GatewayTotals(NamedTuple):
    """A gateway's figures since its start. `requests` are the statements or the calls with one response."""

    node: int
    protocol: str
    connections: int
    requests: int
    seconds: float
    errors: int
    lock_waits: int
    memory_bytes: int


class Activity(NamedTuple):
    """One look at the cluster. Sessions with the oldest work come first, and so do statements with the most time."""

    sessions: list[SessionInfo]
    statements: list[StatementInfo]
    gateways: list[GatewayTotals]
    silent: list[int]

    def to_json(self, sessions_max: int | None, statements_max: int) -> dict[str, object]:
        """Return the document of `argosy activity --json`. Add keys, but do not rename or remove them."""
        sessions = self.sessions
        return {
            "counts": {
                "sessions": len(sessions),
                "active": sum(each.state == "active" for each in sessions),
                "idle_in_transaction": sum(each.state.startswith("idle in") for each in sessions),
                "blocked": sum(each.wait_type == "Lock" for each in sessions),
                "statements": len(self.statements),
            },
            "sessions": list(map(_session_json, sessions[:sessions_max])),
            "statements": list(map(_statement_json, self.statements[:statements_max])),
            "gateways": list(map(_gateway_json, self.gateways)),
            "silent_nodes": self.silent,
        }


def read_activity(router: Router, normalized: bool) -> Coro[Activity]:
    """Ask all gateways. Only an admin gets their totals. Raises PermissionDenied or Unavailable."""
    gateways = yield from find_gateways(router)
    totals = [_read_totals(gateways, each) for each in (() if gateways.user else PROTOCOLS)]
    listings = yield from Gather((gateways.sessions(normalized), gateways.statements(), *totals))
    sessions, statements, *by_protocol = (each.found for each in listings)
    return Activity(
        sorted(sessions, key=lambda each: -(transaction_seconds(each) or 0.0)),
        sorted([each for each in statements.statements if each.query_id], key=lambda each: -each.seconds),
        sorted(each for part in by_protocol for each in part),
        sorted({node for each in listings for node in each.silent}),
    )


def transaction_seconds(session: SessionInfo) -> float | None:
    """Return the age of a session's transaction, or None outside one."""
    return None if session.transaction_started_at is None else session.listed_at - session.transaction_started_at


def _read_totals(gateways: Gateways, protocol: GatewayName) -> Coro[Listing[list[GatewayTotals]]]:
    by_node, silent = yield from gateways.metrics(protocol)
    return Listing([_totals(node, protocol, metrics) for node, metrics in by_node.items()], silent)


def _totals(node: int, protocol: str, metrics: GatewayMetrics) -> GatewayTotals:
    def total(*names: str) -> int:
        rows = [(labels, value) for name, labels, value in metrics.samples if name in names]
        return int(sum(value for labels, value in rows if not labels or labels[-1] not in _NOT_ERRORS))

    def histograms(suffix: str) -> Iterator[tuple[int, float]]:
        return ((sum(counts), seconds) for name, _, (counts, seconds) in metrics.histograms if name.endswith(suffix))

    return GatewayTotals(
        node,
        protocol,
        total("sql_connections", "etcd_connections"),
        sum(count for count, _ in histograms("_duration_seconds")),
        sum(seconds for _, seconds in histograms("_duration_seconds")),
        total("sql_errors", "etcd_requests"),
        sum(count for count, _ in histograms("_lock_wait_seconds")),
        total("sql_memory_bytes", "etcd_memory_bytes"),
    )


def _session_json(session: SessionInfo) -> dict[str, object]:
    return {
        "pid": session.process_id,
        "node": session.node,
        "user": session.user_name,
        "database": session.database,
        "application": session.application,
        "client_host": session.client_host,
        "client_port": session.client_port,
        "state": session.state,
        "connected_seconds": session.listed_at - session.started_at,
        "transaction_seconds": transaction_seconds(session),
        "state_seconds": session.listed_at - session.state_changed_at,
        "wait_event_type": session.wait_type or None,
        "wait_event": session.wait_event or None,
        "blocked_by": list(session.blockers),
        "query_id": str(session.query_id) if session.query_id else None,  # JavaScript would round a number.
        "query": session.query,
    }


def _statement_json(statement: StatementInfo) -> dict[str, object]:
    return {
        "query_id": str(statement.query_id),
        "query": statement.query,
        "user": statement.user_name or None,
        "database": statement.database,
        "calls": statement.calls,
        "total_seconds": statement.seconds,
        "max_seconds": statement.longest,
        "rows": statement.rows,
        "range_requests": statement.requests,
        "retries": statement.retries,
    }


def _gateway_json(totals: GatewayTotals) -> dict[str, object]:
    return {
        "node": totals.node,
        "protocol": totals.protocol,
        "connections": totals.connections,
        "requests": totals.requests,
        "total_seconds": totals.seconds,
        "errors": totals.errors,
        "lock_waits": totals.lock_waits,
        "memory_bytes": totals.memory_bytes,
    }
