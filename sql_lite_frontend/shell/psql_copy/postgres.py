"""`\\copy` and COPY in PostgreSQL's dialect. As psql does, the shell only passes the data to or from the session."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.copying import CopyIn, CopyOut
from argosy.sql.postgres.direct import DirectSession, with_details
from argosy.sql.postgres.portals import Portal
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.shell.console.formats import format_row_count
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.console.splitter import CopyData
from argosy.sql.shell.psql_copy.command import checked_path
from argosy.sql.shell.psql_copy.syntax import parse_copy, stream_statement
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.shell.transfer.exporter import atomic_write

BLOCK_BYTES = 1 << 18


def copy_in_postgres(
    postgres: DirectSession, context: TransferContext, argument: str, data: CopyData | None, is_command: bool
) -> None:
    """Run a copy atomically. The arguments and errors are those of `copy_rows`, and an error fails the transaction."""
    session = postgres.session
    try:
        copy = parse_copy(argument)
        path = checked_path(copy, data, is_command)
        transfer = _Transfer(context, session, context.run(postgres.start_copy(stream_statement(argument))))
        if copy.is_from:
            transfer.load(_read(path, data))
        else:
            transfer.write(path)
        context.run(session.sync())
    except SqlError as error:
        session.fail()
        error.offset = None  # It refers to the rewritten statement.
        raise with_details(error) from None
    except Exception:
        session.fail()
        raise
    context.screen.print_status(f"COPY: {format_row_count(transfer.count)}")


def _read(path: Path | None, data: CopyData | None) -> Iterator[bytes]:
    if path is None:
        assert data is not None, "a copy without a file has inline rows"
        yield from map(str.encode, data.pieces)
        return
    with path.open("rb") as stream:
        yield from iter(partial(stream.read, BLOCK_BYTES), b"")


class _Transfer:
    """The data of one COPY. `count` is the number of rows so far."""

    def __init__(self, context: TransferContext, session: PostgresSession, portal: Portal) -> None:
        self._context = context
        self._session = session
        self._portal = portal
        self.count = 0

    def load(self, pieces: Iterator[bytes]) -> None:
        """Run a COPY FROM."""
        run = self._context.run
        portal = self._portal
        run(self._session.execute(portal, last=True))
        assert isinstance(portal.copy, CopyIn), "the portal is a COPY FROM"
        with lazy_progress(self._context.screen, "copying") as progress:
            for piece in pieces:
                run(self._session.copy_data(portal, piece))
                if portal.copy.count:
                    progress(portal.copy.count, None)
            run(self._session.copy_done(portal))
        self.count = portal.count

    def write(self, path: Path | None) -> None:
        """Run a COPY TO, into a file or else to the shell's output."""
        if path is None:
            self._context.screen.show_script(each.decode(errors="replace") for each in self._pieces())
            return
        with atomic_write(path) as output, lazy_progress(self._context.screen, "writing") as progress:
            for piece in self._pieces():
                output.buffer.write(piece)
                progress(self.count, None)

    def _pieces(self) -> Iterator[bytes]:
        portal = self._portal
        while not portal.done:
            is_first = portal.copy is None
            rows = self._context.run(self._session.execute(portal))
            assert isinstance(portal.copy, CopyOut), "the portal is a COPY TO"
            self.count += len(rows)
            yield b"".join([portal.copy.header() if is_first else b"", *portal.copy.encode(rows)])
