"""The state and the helpers that schema changes share."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from argosy.node.base.coroutine import Coro
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Rows
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression.nodes import Field
from argosy.sql.parser import ast
from argosy.sql.planner.binding.rules import DialectRules, rules_of
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.catalog_writes import Rng, delete_table, put_table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.namespaces import Group, require_no_type
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.sql.storage.transaction import SqlTransaction
from argosy.sql.storage.unpublished.storage import UnpublishedStorage

CASCADE_HINT = "add CASCADE to drop the dependent objects too"


@dataclass(frozen=True, slots=True)
class SchemaContext:
    """The context of one schema change. `schema` has no cache, so it shows the change as it proceeds."""

    state: TransactionState
    loading: UnpublishedStorage
    rng: Rng
    schema: Schema = field(default_factory=lambda: Schema(caching=False))
    dialect: Dialect = Dialect.ARGOSY
    depends_on_rows: bool = True  # whether concurrent writes could invalidate what its scans find

    @property
    def rules(self) -> DialectRules:
        """The rules of the statement's dialect."""
        return rules_of(self.dialect)

    @property
    def transaction(self) -> SqlTransaction:
        """The transaction of the change."""
        return self.state.transaction

    def path(self) -> Coro[SearchPath]:
        """Return the search path."""
        return self.state.search_path(self.schema)

    def find(self, group: Group, written: str) -> Coro[str]:
        """Return the stored name that a written name stands for. No object has it if none was found."""
        return self.state.find_name(self.schema, group, written)

    def table(self, name: ast.TableName) -> Coro[Table]:
        """Return a table. Raises 42P01 or 42809."""
        table = yield from self.schema.table(self.transaction, name.name)
        if table is None:
            raise (yield from self.missing("table", name, UNKNOWN_TABLE_HINT))
        return table

    def current(self, table: Table) -> Coro[Table]:
        """Return the descriptor that a table has now, after the change may have replaced it."""
        return self.table(ast.TableName(table.name, table.name))

    def missing(self, kind: str, name: ast.TableName, hint: str = "") -> Coro[SqlError]:
        """Return the error for a name that belongs to nothing, or to an object of another kind."""
        if actual := (yield from self.schema.kind_of(self.transaction, name.name)):
            return SqlError("42809", f"{name.name} is a {actual}, not a {kind}", name.location)
        return SqlError("42P01", f"{kind} {name.name} does not exist", name.location, hint)

    def require_unused(self, name: str, location: int) -> Coro[None]:
        """Raise 42P07 if a table, a view or a sequence has this name, or 42710 if a domain has it."""
        if kind := (yield from self.schema.kind_of(self.transaction, name)):
            raise SqlError("42P07", f"{kind} {name} already exists", location)
        yield from require_no_type(self.transaction, name, location)

    def save(self, old: Table, new: Table) -> Table:
        """Replace a table's descriptor, and return the new one."""
        delete_table(old, self.transaction, self.rng)
        put_table(new, self.transaction, self.rng)
        return new

    def will_read_all(self, table: Table) -> None:
        """Note that the change reads all rows of `table`. Raises Restart if it must lock the table first."""
        loading = self.loading
        if (
            self.depends_on_rows
            and not loading.is_unpublished(table.prefix)
            and table.prefix not in loading.scanned_tables
        ):
            loading.scanned_tables.add(table.prefix)
            if loading.locks_tables:
                raise Restart(StaleSnapshot(table))

    def for_each_batch(self, table: Table, fields: Sequence[Field], visit: Callable[[Rows], Coro[None]]) -> Coro[None]:
        """Pass `fields` of all rows to `visit`, one batch at a time."""
        self.will_read_all(table)
        decode, rows_done = compile_decoder(table.layout, fields, None), 0
        start: bytes | None = table.prefix
        while start is not None:
            page = yield from self.transaction.scan_page(start, prefix_end(table.prefix))
            for offset in range(0, len(page.rows), BATCH_ROWS):
                yield from visit(decode(page.rows[offset : offset + BATCH_ROWS], ()))
                yield from self.state.workspace.pace(BATCH_ROWS, self.state.transaction)
            yield from self.loading.checkpoint()
            start, rows_done = page.resume_key, rows_done + len(page.rows)
            if start is not None:
                self.state.session.progress(rows_done, None)


def dependency_error(subject: str, dependent: str, location: int, hint: str = CASCADE_HINT) -> SqlError:
    """Return the error for a change that an object which depends on its subject prevents."""
    return SqlError("2BP01", f"cannot {subject}, because {dependent} depends on it", location, hint)
