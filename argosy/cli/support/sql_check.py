"""The run and the output of `argosy check --sql`."""

from dataclasses import asdict

import click
from rich.markup import escape

from argosy.api.sync import Database
from argosy.cli.support import output
from argosy.cli.support.progress import stage_progress
from argosy.cli.support.target import Target
from argosy.node.base.coroutine import Coro
from argosy.node.base.terminal import escape_control_chars
from argosy.runtime.sql_workspace import system_workspace
from argosy.sql.integrity.check import check_databases
from argosy.sql.integrity.report import Report
from argosy.txn.client.database import KvDatabase


def run_sql_check(target: Target, as_json: bool) -> bool:
    """Check all tables and print the report. Returns whether they are sound."""
    with target.open_database(collect=False) as database:
        report = _check(database)
    if as_json:
        output.print_json({"sound": report.is_sound, **asdict(report)})
    else:
        for line in _format_report(report):
            click.echo(escape_control_chars(line))
    return report.is_sound


def _check(database: Database) -> Report:
    core = KvDatabase(database.router)
    core.holds.name = "`argosy check --sql`"
    with stage_progress("{:,}".format) as show:

        def progress(stage: str, rows: int) -> Coro[None]:
            show(escape(escape_control_chars(stage)), rows, 0)
            yield from ()

        return database.runner.run(check_databases(core, system_workspace(), progress))


def _format_report(report: Report) -> list[str]:
    lines = []
    for finding in report.damaged:
        lines.append(f"DAMAGED: table {finding.table} of database {finding.database}: {finding.problem}")
        lines += [f"    {each}" for each in finding.examples]
        if finding.count > len(finding.examples):
            lines.append(f"    and {finding.count - len(finding.examples):,} more")
        lines.append(f"  {finding.advice}")
    for each in report.unchecked:
        lines.append(f"NOT CHECKED: table {each.table} of database {each.database}: {each.problem}")
    for index in report.outdated:
        lines.append(f"OUTDATED: index {index.name} on table {index.table} of database {index.database}: {index.state}")
        lines.append(f"  {index.advice}")
    problems = len(report.damaged) + len(report.unchecked)
    verdict = output.format_count(problems, "problem") if problems else "no damage"
    rows = output.format_count(report.rows, "row")
    tables = output.format_count(report.tables, "table")
    lines.append(f"{verdict}: checked {rows} in {tables} of {output.format_count(report.databases, 'database')}")
    if report.damaged:
        lines.append("Take a backup before you repair anything, and run the check again afterwards.")
    return lines
