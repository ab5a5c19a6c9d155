"""The output of `argosy restore --list`."""

import shlex

from argosy.backup.copies.removals import Removal, list_removals
from argosy.backup.manifest import format_time
from argosy.cli.support import output
from argosy.cli.support.target import Target
from argosy.node.base.terminal import escape_control_chars
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.storage.databases import DEFAULT_NAMES
from argosy.sql.watch.lookup import parse_table_name

REMOVALS_SHOWN = 200


def print_removals(target: Target, database: str | None, table: str | None, as_json: bool) -> None:
    """Print the newest drops, truncations and rewrites, each with the command that restores its data."""
    with target.open_database(collect=False) as db:
        removals = db.runner.run(list_removals(db._core, database, table and parse_table_name(table), REMOVALS_SHOWN))
    rows = [
        {
            "time": each.time and format_time(each.time),
            "timestamp": each.timestamp,
            "kind": each.kind,
            "database": each.database,
            "table": quote_unless_plain(each.table) if each.table else None,
            "command": _command(target, each),
        }
        for each in removals
    ]
    if as_json:
        output.print_json(rows)
        return
    for row in rows:
        subject = f"{row['table']} in database {row['database']}" if row["table"] else row["database"]
        print(escape_control_chars(f"{row['time'] or 'unknown time'}  {row['kind']}: {subject}"))
        print(escape_control_chars(f"    {row['command']}"))
    if not rows:
        print("the history has no such drop, truncation or rewrite; for an earlier one, restore from a backup")
    elif len(rows) == REMOVALS_SHOWN:
        print(f"these are the newest {REMOVALS_SHOWN}; select others with --database or --table")


def _command(target: Target, removal: Removal) -> str:
    options = {
        "--database": None if removal.database == DEFAULT_NAMES[0] else removal.database,
        "--table": removal.table and quote_unless_plain(removal.table),
        "--to": quote_unless_plain(removal.to) if removal.table else removal.to,
        "--time": str(removal.timestamp),
    }
    words = [word for name, value in options.items() if value for word in (name, value)]
    return shlex.join(["argosy", "restore", *words, "--allow-empty", *target.options()])
