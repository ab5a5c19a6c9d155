"""The command `argosy activity`, which shows and stops the sessions of PostgreSQL clients."""

import json
from collections.abc import Sequence

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.options import COUNT_TYPE, cluster_options
from argosy.node.base.coroutine import Coro
from argosy.node.base.terminal import format_size
from argosy.ranges.routing.router import Router
from argosy.runtime.monitoring.activity import Activity, GatewayTotals, read_activity, transaction_seconds
from argosy.txn.activity.client import describe_silence, find_gateways
from argosy.txn.activity.messages import SessionInfo, SignalOutcome, StatementInfo

PID_TYPE = click.IntRange(1, (1 << 31) - 1)
SESSION_COLUMNS = ("pid", "node", "user", "database", "state", "for", "transaction", "waits for", "statement")
STATEMENT_COLUMNS = ("calls", "total", "mean", "max", "rows", "range requests", "retries", "statement")
GATEWAY_COLUMNS = ("node", "protocol", "connections", "requests", "mean", "errors", "lock waits", "reserved memory")


@click.command("activity")
@click.option("--all", "with_idle", is_flag=True, help="Also list the idle sessions. --json always has them.")
@click.option(
    "--statements", type=COUNT_TYPE, default=10, show_default=True, metavar="N", help="List this many statements."
)
@click.option("--cancel", type=PID_TYPE, metavar="PID", help="Cancel the running statement of this session.")
@click.option("--terminate", type=PID_TYPE, metavar="PID", help="End this session, and roll back its transaction.")
@cluster_options
def activity_command(
    session: AdminSession, with_idle: bool, statements: int, cancel: int | None, terminate: int | None
) -> None:
    """Show the PostgreSQL sessions of all nodes, the statements that took the most time, and the gateways' totals.

    A user who is not an admin sees and stops only its own sessions.
    """
    if cancel and terminate:
        raise click.UsageError("--cancel cannot be combined with --terminate, which also ends the statement")
    if process_id := cancel or terminate:
        _stop(session, process_id, bool(terminate))
        return
    with session.connect() as (connection, driver):
        activity = driver.run(read_activity(connection.core.router, normalized=False))
    if session.as_json:  # ASCII keeps the control characters of statements from a terminal.
        print(json.dumps(activity.to_json(None, statements), indent=2))
    else:
        _print_tables(activity, with_idle, statements)
    if activity.silent:
        click.echo(f"warning: {describe_silence(activity.silent)}, so the lists may be incomplete", err=True)


def _stop(session: AdminSession, process_id: int, terminate: bool) -> None:
    def signal(router: Router) -> Coro[SignalOutcome]:
        return (yield from (yield from find_gateways(router)).signal(process_id, terminate))

    with session.connect() as (connection, driver):
        outcome = driver.run(signal(connection.core.router))
    if outcome == "missing":
        raise click.ClickException(f"there is no session {process_id}; `argosy activity --all` lists the sessions")
    if outcome == "denied":
        raise click.ClickException(f"permission denied: session {process_id} is another user's; ask an admin")
    session.print_done(
        f"terminated session {process_id}" if terminate else f"sent a cancel request to session {process_id}"
    )


def _print_tables(activity: Activity, with_idle: bool, statements_max: int) -> None:
    sessions = [each for each in activity.sessions if with_idle or each.state != "idle"]
    title = output.format_count(len(activity.sessions), "session")
    if hidden := len(activity.sessions) - len(sessions):
        title += f", of which {hidden} idle (--all lists those too)"
    _print_table(title, SESSION_COLUMNS, list(map(_session_row, sessions)))
    rows = list(map(_statement_row, activity.statements[:statements_max]))
    title = f"{len(rows)} of {output.format_count(len(activity.statements), 'statement')}, by total time"
    _print_table(title, STATEMENT_COLUMNS, rows)
    if activity.gateways:
        _print_table("gateways, since their start", GATEWAY_COLUMNS, list(map(_gateway_row, activity.gateways)))


def _print_table(title: str, columns: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    output.console().print(output.make_table(title, columns, rows) if rows else title)


def _duration(seconds: float | None) -> str:
    if seconds is None:
        return ""
    return f"{seconds * 1e3:.3g} ms" if seconds < 0.9995 else output.format_duration(round(seconds * 1e3))


def _session_row(session: SessionInfo) -> Sequence[object]:
    blockers = ", ".join(str(each or "another client") for each in session.blockers)
    wait = f"{session.wait_event} lock of {blockers}" if blockers else session.wait_event
    ages = _duration(session.listed_at - session.state_changed_at), _duration(transaction_seconds(session))
    query = " ".join(session.query.split())
    return session.process_id, session.node, session.user_name, session.database, session.state, *ages, wait, query


def _statement_row(each: StatementInfo) -> Sequence[object]:
    times = map(_duration, (each.seconds, each.seconds / each.calls, each.longest))
    return each.calls, *times, each.rows, each.requests, each.retries, each.query


def _gateway_row(each: GatewayTotals) -> Sequence[object]:
    mean, memory = (
        _duration(each.seconds / each.requests if each.requests else None),
        format_size(each.memory_bytes),
    )
    return each.node, each.protocol, each.connections, each.requests, mean, each.errors, each.lock_waits, memory
