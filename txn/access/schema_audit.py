"""The audit of clients that run their own SQL. A node sees only the keys of the catalog that they write."""

from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.codec import Message
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Caller
from argosy.node.raftstore.audit import SCHEMA_CHANGE, AuditLog
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CatalogPart, name_in_key, part_key, split_catalog_key
from argosy.txn.access.privileges import decode_record
from argosy.txn.protocol.commit_request import AmbiguousCommit, CommitChunk, CommitRequest
from argosy.txn.protocol.reclaiming import SQL_CATALOG_PREFIX
from argosy.txn.protocol.replies import Committed, PrewriteResponse
from argosy.txn.requests.large import LargePrewrite
from argosy.txn.requests.locked_commit import LockedCommit
from argosy.txn.requests.write import OnePhaseCommit

_COMMITS: Final = (OnePhaseCommit, CommitRequest, CommitChunk, LargePrewrite)
# The parts of a large transaction are accepted before its outcome is known.
_RESULTS: Final[dict[type, str]] = {
    Committed: "committed",
    AmbiguousCommit: "unknown",
    Done: "unknown",
    PrewriteResponse: "unknown",
}
_KINDS: Final = {
    part_key(CatalogPart.TABLES): "table",
    part_key(CatalogPart.VIEWS): "view",
    part_key(CatalogPart.SEQUENCES): "sequence",
    part_key(CatalogPart.ENUMS): "type",
    part_key(CatalogPart.USER_TYPES): "type",
    part_key(CatalogPart.EXTENSIONS): "extension",
    part_key(CatalogPart.NAMESPACES): "schema",
    part_key(CatalogPart.ROUTINES): "function",
    part_key(CatalogPart.DATABASE_NAMES): "database",
    part_key(CatalogPart.DATABASE_SETTINGS): "settings",
    part_key(CatalogPart.SIZE_LIMIT): "size limit",
}
_PRIVILEGES: Final = part_key(CatalogPart.PRIVILEGES)


class CatalogChange(NamedTuple):
    """A phrase for one write, such as `removed table orders`, and the database whose catalog has it."""

    database_id: int
    action: str


def catalog_changes(message: Message) -> list[CatalogChange]:
    """Return the changes of objects and grants among the writes of a commit."""
    changes = []
    commit = message.commit if isinstance(message, LockedCommit) else message
    for write in commit.writes if isinstance(commit, _COMMITS) else ():
        key, value = write[:2]
        if key.startswith(SQL_CATALOG_PREFIX):
            with suppress(IndexError, Malformed):  # A client can send any bytes.
                database_id, own_key = split_catalog_key(key.removeprefix(SQL_SPACE))
                if action := _describe(own_key, value):
                    changes.append(CatalogChange(database_id, action))
    return changes


def _describe(key: bytes, value: bytes | None) -> str:
    if key.startswith(_PRIVILEGES) and value is not None:
        record = decode_record(value)
        return f"wrote the privileges of {record.kind} {record.name}"
    for prefix, kind in _KINDS.items():
        if key.startswith(prefix):
            return f"{'removed' if value is None else 'wrote'} {kind} {name_in_key(key.removeprefix(prefix))}".rstrip()
    return ""


class SchemaChangeCaller:
    """The `Caller` of a permitted commit, which logs its changes unless they have certainly failed."""

    def __init__(self, audit: AuditLog, user: str, changes: list[CatalogChange], inner: Caller | None) -> None:
        self.user = user
        self._audit = audit
        self._changes = changes
        self._inner = inner

    def check(self, message: object) -> object:
        """Apply the checks of the user."""
        return None if self._inner is None else self._inner.check(message)

    def filter_reply(self, reply: object) -> object:
        """Log the changes, and apply the filter of the user."""
        if result := _RESULTS.get(type(reply)):
            for database_id, action in self._changes:
                shown = "".join(each if each.isprintable() else "." for each in action)  # as in `schema.table`
                self._audit.record(SCHEMA_CHANGE, self.user, action=shown, database_id=str(database_id), result=result)
        return reply if self._inner is None else self._inner.filter_reply(reply)
