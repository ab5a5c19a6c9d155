"""The descriptors that need a later cluster version, because an earlier release would misread them."""

from collections.abc import Iterator
from dataclasses import fields, is_dataclass

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import FINALIZE_ADVICE, ROUTINES_VERSION
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import postgres_spelling
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser.stored import postgres_source
from argosy.sql.storage.descriptors import Column, Sequence
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.transaction import KvTransaction

POSTGRES_VERSION = 2
_NEW_FIELDS = ("deferral", "nulls_not_distinct", "method", "triggers_disabled")
_TEXT_FIELDS = ("text", "default_text", "default_source", "generated", "generated_text", "predicate")


def needs_postgres_version(node: object) -> bool:
    """Return whether a descriptor, or the AST of a schema change, has a type or a text of PostgreSQL's dialect."""
    return any(_is_postgres(name, value) for name, value in _leaves(node))


def has_application_type(column: Column) -> bool:
    """Return whether a column has a type that needs cluster version 8."""
    return column.domain is not None or RECORD in (column.type, column.type.element)


def require_infinite_times(transaction: KvTransaction) -> Coro[None]:
    """Raise 0A000 unless the cluster version allows a stored date or timestamp to be infinite."""
    if not (yield from has_cluster_version(transaction.database, ROUTINES_VERSION, 0.0)):
        message = f"storing an infinite date or timestamp needs cluster version {ROUTINES_VERSION}"
        raise SqlError("0A000", message, hint=FINALIZE_ADVICE)


def _is_postgres(field: str, value: object) -> bool:
    if field in _NEW_FIELDS:
        return bool(value)
    if isinstance(value, Type):
        return value.element is not None
    if isinstance(value, DataType):
        return field == "declared" and (bool(postgres_spelling(value)) or isinstance(value, Enumeration))
    return isinstance(value, str) and field in _TEXT_FIELDS and bool(postgres_source(value))


def _leaves(node: object) -> Iterator[tuple[str, object]]:
    """Yield the plain values in a tree of dataclasses and tuples, each with the name of its field."""
    pending = [("", node)]
    while pending:
        name, value = pending.pop()
        if isinstance(value, Sequence):  # Its type may be INT4, but is stored as INTEGER.
            continue
        if is_dataclass(value) and not isinstance(value, DataType):
            pending += ((each.name, getattr(value, each.name)) for each in fields(value))
        elif isinstance(value, tuple):
            pending += ((name, each) for each in value)
        else:
            yield name, value
