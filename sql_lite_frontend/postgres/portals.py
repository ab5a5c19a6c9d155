"""Portals, and the tables in which a session keeps them and its prepared statements."""

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.memory import estimate_row_bytes
from argosy.sql.base.rows import Row
from argosy.sql.executor.session_state import SessionState
from argosy.sql.executor.undo import Effect, Position, UndoLog
from argosy.sql.postgres.cursors import Cursor
from argosy.sql.postgres.errors import ByName, no_portal, no_statement
from argosy.sql.postgres.statements import Prepared

if TYPE_CHECKING:
    from argosy.sql.postgres.copying import CopyIn, CopyOut

PREPARED_MAX, PREPARED_BYTES_MAX = 10_000, 8 << 20  # per session; the size is that of their texts
PORTALS_MAX, PORTAL_BYTES_MAX = 256, 32 << 20  # per session; the size is that of their texts and parameters
ATTACHED_PORTALS_MAX = 4  # Each may hold the memory of its sorts and joins, so further ones move to temporary files.
COUNTED_TAGS = {"INSERT": "INSERT 0"} | {
    each: each for each in ("SELECT", "UPDATE", "DELETE", "MERGE", "FETCH", "MOVE", "COPY")
}


class Portal:
    """One execution of a statement.

    It is `done` once it has run and all its rows were returned. It has a `cursor` if its start has left any rows.
    `count` is the number of rows that it wrote or skipped, or -1. A portal that `holds` outlasts its transaction if
    that commits, and is then `is_kept`. `number` orders the portals by age, and `mark` is that of
    its `NamedObjects` when it started. `formats` has the protocol's codes.
    `seconds` is the time that its finished executions have taken.
    """

    def __init__(self, prepared: Prepared, values: Row = ()) -> None:
        self.prepared, self.values = prepared, values
        self.columns, self.column_types = prepared.columns, prepared.column_types
        self.command = prepared.tag
        self.cursor: Cursor | None = None
        self.copy: CopyIn | CopyOut | None = None
        self.count = -1
        self.last_row_id: int | None = None
        self.seconds = 0.0
        self.number = 0
        self.created_at = 0.0  # of a named portal, in seconds since the Unix epoch
        self.mark: Position | None = None
        self.done = self.binary = self.holds = self.is_kept = False
        self.formats: tuple[int, ...] | None = None

    def reset(self) -> None:
        """Return to the state before the start."""
        self.cursor, self.copy, self.count, self.command = None, None, -1, self.prepared.tag
        self.done = False
        self.seconds = 0.0

    def tag(self, rows_sent: int) -> str:
        """Return the command tag, given the number of rows that the client got for its last request."""
        if self.count >= 0 and self.command.startswith("CREATE"):
            return f"SELECT {self.count}"
        counted = COUNTED_TAGS.get(self.command)
        return self.command if counted is None else f"{counted} {rows_sent if self.count < 0 else self.count}"


class Namespace[T]:
    """Objects by name, with limits on their number and total size.

    The unnamed object is exempt from the limits, and registers no undo.
    """

    def __init__(
        self, kind: str, count_max: int, bytes_max: int, undo: UndoLog, missing: Callable[[str], SqlError]
    ) -> None:
        self._kind, self._count_max, self._bytes_max, self._undo = kind, count_max, bytes_max, undo
        self.by_name: ByName[T] = ByName(missing)
        self._sizes: dict[str, int] = {}
        self._bytes = 0

    def __iter__(self) -> Iterator[tuple[str, T]]:
        return iter(list(self.by_name.items()))

    def put(self, name: str, value: T, size: int) -> None:
        """Add or replace an object. Raises 54000 at a limit."""
        if not name:
            self.by_name.pop("", None)  # The newest object comes last.
            self.by_name[""] = value
            return
        size += len(name)
        if len(self._sizes) >= self._count_max or self._bytes + size > self._bytes_max:
            limits = f"{self._count_max} {self._kind}s, of {self._bytes_max >> 20} MiB in all"
            raise SqlError(
                "54000", f"a session can have at most {limits}", hint="close those that are no longer needed"
            )
        self._undo.add(
            Effect.SESSION, (self, name), partial(self._set, name, self.by_name.get(name), self._sizes.get(name, 0))
        )
        self._set(name, value, size)

    def remove(self, name: str) -> None:
        """Remove an object, if it exists."""
        if not name:
            self.by_name.pop("", None)
        elif name in self.by_name:
            self._undo.add(
                Effect.SESSION, (self, name), partial(self._set, name, self.by_name[name], self._sizes[name])
            )
            self._set(name, None, 0)

    def restore_unnamed(self, value: T | None) -> None:
        """Replace the unnamed object, or remove it for None."""
        self.remove("")
        if value is not None:
            self.put("", value, 0)

    def _set(self, name: str, value: T | None, size: int) -> None:
        self._bytes += size - self._sizes.pop(name, 0)
        self.by_name.pop(name, None)
        if value is not None:
            self.by_name[name], self._sizes[name] = value, size


class NamedObjects:
    """The prepared statements and portals of a session.

    `mark` is the position from which the client's messages can be repeated, because none of their answers has left.
    """

    def __init__(self, session: SessionState, wall_clock: Callable[[], float]) -> None:
        self._wall_clock = wall_clock
        self.statements = Namespace[Prepared](
            "prepared statement", PREPARED_MAX, PREPARED_BYTES_MAX, session.undo, no_statement
        )
        self.portals = Namespace[Portal]("portal", PORTALS_MAX, PORTAL_BYTES_MAX, session.undo, no_portal)
        self.mark: Position | None = None
        self._session = session
        self._portal_count = 0

    def statement(self, name: str) -> Prepared:
        """Return a prepared statement. Raises 26000."""
        return self.statements.by_name[name]

    def add_statement(self, name: str, prepared: Prepared) -> None:
        """Add a prepared statement, or replace the unnamed one. Raises 42P05 or 54000."""
        if name:
            if name in self.statements.by_name:
                raise SqlError("42P05", f'prepared statement "{name[:80]}" already exists')
            prepared.created_at = self._wall_clock()
        self.statements.put(name, prepared, len(prepared.parsed.text) + 8 * len(prepared.parameter_types))

    def cursor(self, name: str) -> Portal:
        """Return the portal that a statement names as its cursor. Raises 34000."""
        portal = self.portals.by_name.get(name)
        if portal is None:
            raise no_portal(name, "cursor")
        return portal

    def add_portal(self, name: str, portal: Portal) -> None:
        """Add a portal, or replace the unnamed one. Raises 42P03 or 54000."""
        if name:
            if name in self.portals.by_name:
                raise SqlError("42P03", f'cursor "{name[:80]}" already exists')
            portal.created_at = self._wall_clock()
        self._portal_count += 1
        portal.number = self._portal_count
        if self._session.savepoint is not None:
            self._session.undo.add(Effect.CURSORS, self, partial(self._close_since, portal.number))
        self.portals.put(
            name, portal, len(portal.prepared.parsed.text) + estimate_row_bytes(portal.values) if name else 0
        )

    def clear(self) -> None:
        """Free all objects. Only Python's collector frees a closed session, which may take long."""
        self.forget_mark()
        for namespace in (self.statements, self.portals):
            for name in list(namespace.by_name):
                namespace.remove(name)

    # -- Portals and their transaction -------------------------------------------------------------------------------

    def has_attached(self) -> bool:
        """Return whether a portal still reads from the transaction."""
        return any(each.cursor is not None and each.cursor.is_attached for _, each in self.portals)

    def detach_portals(self, keep: int = 0) -> Coro[None]:
        """Compute the remaining rows of all but the newest `keep` portals that still read from the transaction."""
        cursors = [each.cursor for _, each in self.portals if each.cursor is not None and each.cursor.is_attached]
        for cursor in cursors[: max(len(cursors) - keep, 0)]:
            yield from cursor.detach()

    def prepare_commit(self) -> Coro[None]:
        """Compute the rows of the portals that outlast the commit."""
        for portal in list(self.portals.by_name.values()):
            if portal.holds and portal.cursor is not None:
                yield from portal.cursor.detach(defer_errors=False)

    def end_transaction(self, committed: bool) -> None:
        """Close the portals of the transaction that has ended."""
        for name, portal in list(self.portals.by_name.items()):
            if portal.is_kept or (portal.holds and committed):
                portal.is_kept = True
            else:
                self.portals.remove(name)

    # -- Undoing -----------------------------------------------------------------------------------------------------

    def _close_since(self, number: int) -> None:
        for name, portal in self.portals:
            if portal.number >= number:
                self.portals.remove(name)

    def set_mark(self) -> None:
        """Move the mark to the present state."""
        undo = self._session.undo
        if self.mark is not None:
            undo.release(self.mark)
        self.mark = undo.open(Position())
        unnamed = self.statements.by_name.get(""), self.portals.by_name.get("")
        undo.add(Effect.SESSION, Portal, partial(self._rewind, *unnamed))

    def forget_mark(self) -> None:
        """Give up the mark, because something cannot be undone or need not be."""
        if self.mark is not None:
            self._session.undo.release(self.mark)
            self.mark = None

    def note_read(self, portal: Portal) -> None:
        """Note that a portal is about to move. That can be undone only if it started after the mark."""
        if portal.mark is not self.mark:
            self.forget_mark()

    def _rewind(self, statement: Prepared | None, portal: Portal | None) -> None:
        """Restore the unnamed objects, and reset the portals that have started since the mark."""
        self.statements.restore_unnamed(statement)
        self.portals.restore_unnamed(portal)
        for _, each in self.portals:
            if each.mark is self.mark:
                each.reset()
