"""The privileges that a schema change needs, and the records that follow it (rules AC1 and AC6).

Both come from a comparison of the descriptors before and after the change, so no kind of statement can miss them.
"""

from collections.abc import Iterable
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import TEMPORARY_PREFIX, is_temporary
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.executor.privileges import is_limited, read_access
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes, enums_and_extensions, namespaces, routines
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.stored.sequences import ROW_KEY_SUFFIX
from argosy.sql.planner.stored.views import relation_literals
from argosy.sql.statements.namespaces.creation import schema_exists
from argosy.sql.statements.privileges.acl import new_acl
from argosy.sql.statements.privileges.objects import (
    OWNED_KINDS,
    Owned,
    find_object,
    objects_in,
    own_store,
    schema_id_of,
    schema_record,
)
from argosy.sql.statements.routines.functions import find_function
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog_searches import table_with_primary_key
from argosy.sql.storage.descriptors import Sequence
from argosy.sql.storage.mirror import sections
from argosy.sql.storage.mirror.change_log import own_writes
from argosy.sql.storage.namespaces import RELATIONS, TYPES
from argosy.sql.storage.privileges import (
    Access,
    database_id_of,
    record_key,
)
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Record
from argosy.txn.client.transaction import KvTransaction

# The statements that change a table with a privilege, and need no ownership.
_TABLE_PRIVILEGES: Final[dict[type, str]] = {
    changes.Truncate: p.TRUNCATE,
    routines.CreateTrigger: p.TRIGGER,
    changes.Reindex: p.MAINTAIN,
}


def start_tracking(context: SchemaContext) -> Coro["Tracker | None"]:
    """Return the tracker of a change that is about to run, or None if the database is not managed."""
    catalog = context.state.catalog
    key = record_key(database_id_of(context.transaction), p.DATABASE)

    def is_managed(snapshot: KvTransaction) -> Coro[bool]:
        return (yield from catalog.section(snapshot, sections.PRIVILEGES)).get(key) is not None

    catalog.queries[key] = is_managed
    if (yield from is_managed(context.transaction)) or is_limited(context.state):
        return Tracker(context, (yield from read_access(context.state)))
    return None


def keeping_records[T](context: SchemaContext, change: Coro[T]) -> Coro[T]:
    """Run a change that creates nothing and needs no privilege, and update the records."""
    tracker = yield from start_tracking(context)
    result = yield from change
    if tracker is not None:
        tracker.changes_dependents = True
        yield from tracker.finish()
    return result


class Tracker:
    """One schema change. With `changes_dependents`, it may also change the dependent objects of other owners."""

    def __init__(self, context: SchemaContext, access: Access) -> None:
        self._context = context
        self._access = access
        self._store = own_store(context)
        self._earlier = {kind: own_writes(context.transaction, kind.prefix) for kind in OWNED_KINDS}
        self._earlier_extensions = own_writes(context.transaction, keys.EXTENSIONS_PREFIX)
        self._table_privilege = ""
        self.changes_dependents = False

    def authorize(self, statement: object) -> Coro[None]:
        """Check the objects that a statement names, before it locks or reads them. Raises 42501."""
        if not self._access.is_limited:
            return
        self._table_privilege = _TABLE_PRIVILEGES.get(type(statement), "")
        for key in find_nodes(statement, ast.ForeignKeyDef):
            if (parent := (yield from self._relation(key.parent.name))) is not None:
                self._access.require_named(parent, p.REFERENCES)
        for like in statement.likes if isinstance(statement, changes.CreateTableLike) else ():
            if (source := (yield from self._relation(like.source.name))) is not None:
                self._access.require_named(source, p.SELECT)
        if isinstance(statement, changes.CreateView):
            yield from self._require_usage(statement.query)
        if isinstance(statement, changes.Reindex) and statement.target is None:
            whole = (yield from self._schema(statement.name)) if statement.kind == "schema" else self._access.database
            if whole is not None:
                self._access.require_owner(whole)
                self.changes_dependents = True
            return
        if isinstance(statement, changes.CreateTableAs):
            name = statement.table.name
            self._require_creation(Record(0, "table", name, schema_id=(yield from schema_id_of(self._context, name))))
        is_drop = isinstance(
            statement, (changes.Drop, ast.DropSequence, enums_and_extensions.DropEnum, routines.DropFunction)
        )
        targets = [each for each in (yield from self._targets(statement)) if each is not None]
        for each in targets:
            self._require_change(each, is_drop)
        is_owned_by = isinstance(statement, ast.AlterSequence) and "name" not in dict(statement.options)
        self.changes_dependents = bool(targets) and not (self._table_privilege or is_owned_by)

    def _require_usage(self, query: ast.Query) -> Coro[None]:
        """Check USAGE on the schema of each relation that a new view names. Its later reads do not check it."""
        names = [each.name for each in find_nodes(query, ast.TableName)]
        for name in dict.fromkeys((*names, *relation_literals(query).values())):
            relation = (yield from self._relation(name)) or (
                yield from self._relation(name.removesuffix(ROW_KEY_SUFFIX))
            )
            if relation is not None:
                self._access.require(self._access.schema(relation.schema_id), p.USAGE)

    def _targets(self, statement: object) -> Coro[list[Record | None]]:
        names: Iterable[str] = ()
        find = self._index_table if getattr(statement, "kind", "") == "index" else self._relation
        match statement:
            case changes.Alter() | changes.Comment() | changes.Reindex() if statement.target is not None:
                names = [statement.target.name]
            case changes.CreateIndex() | routines.CreateTrigger():
                names = [statement.table.name]
            case changes.Drop() | ast.DropSequence() | ast.AlterSequence() | changes.Truncate():
                names = [each.name for each in find_nodes(statement, ast.TableName)]
            case namespaces.DropSchema() | namespaces.AlterSchema():
                names = statement.names
                find = self._schema
            case namespaces.SetSchema():
                is_type = statement.kind not in p.RELATION_KINDS
                names = [(yield from self._context.find(TYPES if is_type else RELATIONS, statement.name))]
                find = self._type if is_type else self._relation
            case routines.AlterFunction():
                return (yield from self._functions([statement.signature]))
            case routines.DropFunction():
                return (yield from self._functions(statement.signatures))
            case enums_and_extensions.AlterEnum():
                return [(yield from self._type(statement.name))]
            case enums_and_extensions.DropEnum():
                names = statement.names
                find = self._type
        found = []
        for name in names:
            found.append((yield from find(name)))
        return found

    def _relation(self, name: str) -> Coro[Record | None]:
        found = yield from find_object(self._context, RELATIONS, name)
        return (yield from self._index_table(name)) if found is None else self._access.record(*found)

    def _index_table(self, name: str) -> Coro[Record | None]:
        transaction = self._context.transaction
        found = yield from self._context.schema.index(transaction, name)
        table = found[0] if found else (yield from table_with_primary_key(transaction, name))
        return None if table is None else self._access.record("table", table)

    def _schema(self, name: str) -> Coro[Record | None]:
        exists = yield from schema_exists(self._context, name)
        return (yield from schema_record(self._context, name)) if exists else None

    def _type(self, name: str) -> Coro[Record | None]:
        found = yield from find_object(self._context, TYPES, name)
        return None if found is None else self._access.record(*found)

    def _functions(self, signatures: Iterable[routines.Signature]) -> Coro[list[Record | None]]:
        """Return the records of some functions, or none unless all are found. `finish` then checks every change."""
        found: list[Record | None] = []
        for each in signatures:
            try:
                found.append(self._access.record("function", (yield from find_function(self._context, each))))
            except SqlError:
                return []
        return found

    def _require_change(self, record: Record, is_drop: bool) -> None:
        access = self._access
        if self._table_privilege and record.kind == "table":
            access.require_named(record, self._table_privilege)
        elif not (is_drop and record.kind != "schema" and access.owns(access.schema(record.schema_id))):
            access.require_owner(record)

    def _require_creation(self, record: Record) -> None:
        access = self._access
        if record.kind == "schema":
            access.require(access.database, p.TEMPORARY if record.name.startswith(TEMPORARY_PREFIX) else p.CREATE)
        elif is_temporary(record.name):
            access.require(access.database, p.TEMPORARY)
        else:
            access.require(access.schema(record.schema_id), p.CREATE)

    def finish(self, statement: object = None) -> Coro[None]:
        """Check what the change has done, and update the records. After 42501, the caller must undo the change."""
        transaction = self._context.transaction
        if own_writes(transaction, keys.EXTENSIONS_PREFIX) != self._earlier_extensions:
            self._access.require(self._access.database, p.CREATE)
        for kind, earlier in self._earlier.items():
            writes = own_writes(transaction, kind.prefix)
            changed = [key for key, value in writes.items() if key not in earlier or earlier[key] != value]
            before = [earlier.get(key) for key in changed]
            if committed := [key for key in changed if key not in earlier]:
                yield from transaction.ensure_start_ts()
                before += yield from transaction.database.read_at(transaction.start_ts).get_many(committed)
            old = {each.descriptor.id: each for each in objects_in(kind, before)}
            for each in objects_in(kind, map(writes.get, changed)):
                if each != (previous := old.pop(each.descriptor.id, None)):
                    yield from self._on_write(each, previous)
            for each in old.values():
                if not self.changes_dependents:
                    self._require_change(self._access.record(*each), is_drop=True)
                self._store.delete(each.descriptor.id)
        if isinstance(statement, namespaces.DropSchema) and PUBLIC in statement.names:  # It has no descriptor.
            self._store.put((yield from schema_record(self._context, PUBLIC))._replace(acl=None, defaults=()))

    def _on_write(self, new: Owned, old: Owned | None) -> Coro[None]:
        access = self._access
        source = new.descriptor
        stored = yield from self._store.get(source.id)
        record = new.described(stored, (yield from schema_id_of(self._context, source.name)))
        if stored is not None and record.kind == "table" and stored.storage != record.storage:
            record = record.with_past_storage((*stored.past_storage, stored.storage))
        if old is not None and not self.changes_dependents:
            self._require_change(access.record(*old), is_drop=False)
        if old is None or (stored is not None and stored.schema_id != record.schema_id):
            self._require_creation(record)
        if old is None and stored is None:
            table = (
                (yield from self._store.get(source.owner_id))
                if isinstance(source, Sequence) and source.owner_id
                else None
            )
            record = record._replace(owner=access.role_id if table is None else table.owner)
            record = record._replace(acl=new_acl(record, access.database, access.schema(record.schema_id)))
        if record != stored:
            self._store.put(record)
