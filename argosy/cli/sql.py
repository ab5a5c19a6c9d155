"""`argosy sql`: where statements come from and go to, and the exit status.

Owns how a shell is put together. Does not own what it does (sql_lite_frontend/shell/).
Read next: sql_lite_frontend/shell/__init__.py.
"""

import sys
from collections.abc import Iterable, Iterator, Sequence
from io import StringIO, TextIOWrapper
from typing import TYPE_CHECKING, Any

import click

import argosy
from argosy.api.sync import Database
from argosy.cli.support.options import (
    DEFAULT_ADDRESS,
    OrderedOptionsCommand,
)
from argosy.node.base.clock import Clock

if TYPE_CHECKING:
    from argosy.sql.shell.shell import Shell

Source = tuple[Iterable[str], str]  # lines, and what to call them in errors
EXIT_INTERRUPTED = 130  # as a shell says it of SIGINT


@click.command("sql", cls=OrderedOptionsCommand)
@click.option("--data", type=click.Path(file_okay=False), help="A stopped node's directory; made if absent.")
@click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key.")
@click.option(
    "--connect", "address", default=DEFAULT_ADDRESS, show_default=True, envvar="ARGOSY_ADDRESS", show_envvar=True,
    help="Any nodes of the cluster: HOST:PORT, separated by commas.",
)  # fmt: skip
@click.option("-c", "--command", multiple=True, help="Statements, separated by semicolons. Again: more of them.")
@click.option("-f", "--file", multiple=True, type=click.File(encoding="utf-8"), help="A file of them; - is stdin.")
@click.option(
    "--mode",
    type=click.Choice(["table", "tabs", "csv", "json", "markdown", "line"]),
    help="The form of results: table on a terminal, else tabs.",
)
@click.option("--keep-going", is_flag=True, help="Go on after an error.")
def sql_command(**options: Any) -> None:
    """Carry out SQL statements: what you type, or those of -c and -f in their order, or of a pipe.

    \b
    argosy sql --data ./one
    argosy sql --data ./one -c "CREATE TABLE fruit (name TEXT PRIMARY KEY, price REAL)"
    argosy sql --data ./one -c "SELECT * FROM fruit" --mode csv

    Without --keep-going the first error of -c, -f or a pipe ends it. Exit status 0: all was carried out; 1: something
    was not, and standard error says what and where; 2: wrong usage; 130: Ctrl-C. A transaction that is open at the
    end is rolled back.
    """
    run(**options)


def run(address: str, data: str | None, tls_dir: str | None, **options: Any) -> None:
    """Carry out commands, files, what a person types, or standard input. Raises SystemExit if something failed."""
    if data is not None and not {"address", "tls_dir"}.isdisjoint(options["order"]):
        raise click.UsageError("--data asks a directory, --connect and --tls-dir a cluster: give one or the other")
    sources = list(_script_sources(**options))
    target = data if data is not None else address
    with argosy.open(data) if data is not None else argosy.connect(address, tls_dir=tls_dir) as database:
        shell = _make_shell(database, options["mode"])
        if not sources and shell.screen.interactive:
            _run_interactive(shell, target)
            return
        ok = _run_scripts(shell, sources or [(_reconfigure_utf8(sys.stdin), "")], options["keep_going"])
        shell.close()
    if not ok:
        sys.exit(EXIT_INTERRUPTED if shell.canceller.interrupts else 1)


def _run_interactive(shell: "Shell", target: str) -> None:
    try:
        from argosy.sql.shell.repl import run as read
    except ImportError as error:
        raise click.ClickException(str(error)) from error
    read(shell, f"{target}: \\? for help, \\q to leave")


def _script_sources(order: Sequence[str], command: Sequence[str], file: Sequence[Any], **_: Any) -> Iterator[Source]:
    """What -c and -f name, in the order in which they were given."""
    commands, files = iter(command), iter(file)
    for name in order:
        if name == "command":
            yield StringIO(next(commands)), ""
        elif name == "file":
            stream = next(files)
            yield _reconfigure_utf8(stream), stream.name


def _reconfigure_utf8(script: Any) -> Any:
    """A script that is not read yet, as UTF-8 whatever the locale, without the mark that editors put before it."""
    if isinstance(script, TextIOWrapper):
        script.reconfigure(encoding="utf-8-sig", errors="strict", newline="\n")  # a text may have other line breaks
    return script


def _run_scripts(shell: "Shell", sources: Iterable[Source], keep_going: bool) -> bool:
    from argosy.sql.shell import script

    ok = True
    for lines, name in sources:
        try:
            ok = script.run_script(shell, lines, name, keep_going) and ok
        except UnicodeDecodeError as error:
            raise click.ClickException(f"{name or 'standard input'} is not UTF-8: {error}") from error
        if shell.quit_requested or shell.canceller.interrupts or not (ok or keep_going):
            break
    return ok


def _make_shell(database: Database, mode: str | None) -> "Shell":
    try:
        from argosy.sql.session.session import SqlEngine
        from argosy.sql.shell.console.pager import Screen
        from argosy.sql.shell.shell import Shell
    except ImportError as error:
        raise click.ClickException(str(error)) from error
    if isinstance(sys.stdout, TextIOWrapper) and not sys.stdout.isatty():
        sys.stdout.reconfigure(encoding="utf-8", errors="strict")  # rows go on as they are, whatever the encoding
    return Shell(SqlEngine(database.router, now=Clock().now), database.runner, Screen(), mode or "")
