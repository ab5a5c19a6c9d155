"""The command `argosy sql`, which opens the database and runs the shell in `sql_lite_frontend/shell/`.

The shell is imported late, because it needs the optional `sql` dependencies.
"""

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from io import TextIOWrapper
from os.path import exists
from typing import Any, TextIO

import click
from click.core import ParameterSource

from argosy.api.sync import Database
from argosy.cli.support.mappings import list_mappings
from argosy.cli.support.options import CREATE_DATA_HELP, OrderedOptionsCommand, read_only_option, target_options
from argosy.cli.support.target import Target
from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro
from argosy.node.base.terminal import escape_control_chars
from argosy.runtime.entry import is_address
lazy from argosy.runtime.sql_target import DialectName, SqlTarget
lazy from argosy.sql.postgres.direct import DirectSession
lazy from argosy.sql.session.session import SqlEngine
lazy from argosy.sql.shell.shell import ConnectionInfo, Shell

Source = tuple[TextIO | str, str]  # A script, and its name for error messages.
EXIT_INTERRUPTED = 130  # The conventional exit status after SIGINT.


@click.command("sql", cls=OrderedOptionsCommand)
@click.argument("directory", type=click.Path(file_okay=False), required=False)
@read_only_option
@target_options(CREATE_DATA_HELP)
@click.option("-c", "--command", multiple=True, help="Run these statements, separated by semicolons. Can be repeated.")
@click.option(
    "-f",
    "--file",
    multiple=True,
    type=click.File(encoding="utf-8"),
    help="Run this script; - reads standard input. Can be repeated.",
)
@click.option(
    "--mode",
    type=click.Choice(["table", "tabs", "csv", "json", "markdown", "line"]),
    help="Print results in this format. The default is table on a terminal, and otherwise tabs.",
)
@click.option(
    "-d", "--database", metavar="NAME", default="argosy", help="Use this database instead of the default one."
)
@click.option(
    "--dialect",
    type=click.Choice(["argosy", "postgres"]),
    default="argosy",
    show_default=True,
    help="Read statements in this dialect.",
)
@click.option("--keep-going", is_flag=True, help="Continue a script after an error.")
def sql_command(target: Target, directory: str | None, **options: Any) -> None:
    """Run SQL statements interactively, from -c and -f in the order given, or from a pipe.

    \b
    argosy sql ./one
    argosy sql --data ./one -c "CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL)"
    argosy sql --data ./one -c "SELECT * FROM fruit" --mode csv

    DIRECTORY is short for --data DIRECTORY.

    A script stops at its first error, unless you pass --keep-going. A transaction that is still open at the end is
    rolled back. The exit status is 0 on success, 1 if a statement failed or such a transaction had written, 2 for wrong
    usage, and 130 after Ctrl-C.
    """
    if directory is not None:
        connects = click.get_current_context().get_parameter_source("address") is ParameterSource.COMMANDLINE
        if connects or target.data is not None or target.tls_dir is not None or is_address(directory):
            raise click.UsageError("give one of DIRECTORY, --data and --connect HOST:PORT, and statements after -c")
        if " " in directory and not exists(directory):  # It is more likely a statement.
            raise click.UsageError("DIRECTORY does not exist; pass a statement with -c, or create it with --data")
        target = replace(target, data=directory)
    run(target, **options)


def run(target: Target, **options: Any) -> None:
    """Run the scripts, or else the interactive shell or standard input. Raises `SystemExit` if a script fails."""
    sources = list(_script_sources(**options))
    sql_target = _sql_target(options["database"], options["dialect"])
    is_new = target.data is not None and not exists(target.data)
    with target.open_database(create=True) as database:
        if is_new and exists(target.name):
            click.echo(escape_control_chars(f"Created the new data directory {target.name}."), err=True)
        shell = _make_shell(database, sql_target, options["mode"])
        _describe_connection(shell, target, sql_target.database)
        shell.list_mappings = partial(list_mappings, database)
        shell.reads_standard_input = not sources or any(each.name == "<stdin>" for each in options["file"])
        if not sources and shell.screen.interactive:
            _run_interactive(shell, target.name)
            return
        ok = _run_scripts(shell, sources or [(_reconfigure_utf8(sys.stdin), "")], options["keep_going"])
        ok = shell.close() and ok
    if not ok:
        sys.exit(EXIT_INTERRUPTED if shell.canceller.interrupts else 1)


def _describe_connection(shell: "Shell", target: Target, database: str) -> None:
    shell.connection = ConnectionInfo(target.name, target.data is not None, target.tls_dir, database)


def _run_interactive(shell: "Shell", target: str) -> None:
    try:
        from argosy.sql.shell.repl import run as run_repl
    except ImportError as error:
        raise click.ClickException(str(error)) from error
    run_repl(shell, f"{target}: type \\? for help, \\q to quit")


def _script_sources(order: Sequence[str], command: Sequence[str], file: Sequence[Any], **_: Any) -> Iterator[Source]:
    """Yield the scripts of the -c and -f options, in command-line order."""
    commands, files = iter(command), iter(file)
    for name in order:
        if name == "command":
            yield next(commands), ""
        elif name == "file":
            stream = next(files)
            yield _reconfigure_utf8(stream), stream.name


def _reconfigure_utf8(script: Any) -> Any:
    """Make an unread stream decode UTF-8 regardless of the locale, and skip a byte order mark."""
    if isinstance(script, TextIOWrapper):
        # Newline translation is off, because it would change line breaks inside string literals.
        script.reconfigure(encoding="utf-8-sig", errors="strict", newline="")
    return script


def _run_scripts(shell: "Shell", sources: Iterable[Source], keep_going: bool) -> bool:
    from argosy.sql.shell import script

    ok = True
    for lines, name in sources:
        try:
            ok = script.run_script(shell, lines, name, keep_going) and ok
        except UnicodeDecodeError as error:
            raise click.ClickException(f"{name or 'standard input'} is not valid UTF-8: {error}") from error
        if shell.quit_requested or shell.must_stop or not (ok or keep_going):
            break
    return ok


def _sql_target(name: str, dialect: "DialectName") -> "SqlTarget":
    try:
        from argosy.runtime.sql_target import SqlTarget

        return SqlTarget(name, dialect)
    except ImportError as error:
        raise click.ClickException(str(error)) from error


def _make_shell(database: Database, target: "SqlTarget", mode: str | None) -> "Shell":
    try:
        from argosy.sql.base.errors import SqlError
        from argosy.sql.shell.console.pager import Screen
        from argosy.sql.shell.shell import Shell
    except ImportError as error:
        raise click.ClickException(str(error)) from error
    if isinstance(sys.stdout, TextIOWrapper) and not sys.stdout.isatty():
        # Write piped rows as unescaped UTF-8, regardless of the locale.
        sys.stdout.reconfigure(encoding="utf-8", errors="strict")
    open_database = partial(_open_database, database, target.dialect)
    try:
        engine, postgres = open_database(target.database, database.runner.run)
    except SqlError as error:
        raise click.ClickException(escape_control_chars(f"{error.message}; \\l lists the databases")) from error
    shell = Shell(engine, database.runner, Screen(), mode or "", postgres)
    shell.open_database = open_database
    return shell


def _open_database(
    database: Database, dialect: "DialectName", name: str, run: Callable[[Coro[Any]], Any]
) -> tuple["SqlEngine", "DirectSession | None"]:
    target = _sql_target(name, dialect)
    if target.needs_lookup:
        target = run(target.resolve(database._core))
    engine = target.new_engine(database._core, nearest=False, now=Clock().now)
    return engine, target.postgres_session(engine, for_display=True)
