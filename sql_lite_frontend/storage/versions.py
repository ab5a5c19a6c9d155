"""The refusal of what the cluster version does not allow yet, and the parts of a descriptor that decide its format."""

from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import (
    DAY_FIRST_VERSION,
    EXACT_DECIMALS_VERSION,
    FINALIZE_ADVICE,
    FIRST_VERSION,
    POSTGRES_VERSION,
    ROUTINES_VERSION,
)
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.registry import postgres_spelling
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser.stored import postgres_source
from argosy.sql.storage.descriptors import Sequence
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction

TEXT_FIELDS = ("text", "default_text", "default_source", "generated", "predicate")


class Part(NamedTuple):
    """A value inside a descriptor, with the name and the `since` of its field."""

    value: object
    field: str = ""
    since: int = FIRST_VERSION


def require_version(database: KvDatabase, version: int, subject: str = "this statement") -> Coro[None]:
    """Raise 0A000 unless the cluster has reached a version."""
    if not (yield from has_cluster_version(database, version, 0.0)):
        message = f"{subject} needs cluster version {version}, and it is {database.context.cluster_version}"
        raise SqlError("0A000", message, hint=FINALIZE_ADVICE)


def require_infinite_times(transaction: KvTransaction) -> Coro[None]:
    """Raise 0A000 unless the cluster version allows a stored date or timestamp to be infinite."""
    return require_version(transaction.database, ROUTINES_VERSION, "storing an infinite date or timestamp")


def require_long_entries(transaction: KvTransaction, index: str) -> Coro[None]:
    """Raise 0A000 while the queries of a release that rounds to 38 digits rely on an index, and would miss a row."""
    subject = f"computing an entry of index {index} with over 38 digits"
    return require_version(transaction.database, EXACT_DECIMALS_VERSION, subject)


def require_login_setting(database: KvDatabase, name: str, value: str | None) -> Coro[None]:
    """Raise 0A000 for a stored setting with which the gateways of an earlier release would refuse every login."""
    if name == "datestyle" and value in ("ISO, DMY", "ISO, DEFAULT"):
        yield from require_version(database, DAY_FIRST_VERSION, f"storing DateStyle {value}")


def parts_of(descriptor: object) -> Iterator[Part]:
    """Yield a descriptor and all values in it, except for defaults and the insides of types."""
    pending = [Part(descriptor)]
    while pending:
        part = pending.pop()
        yield part
        if isinstance(part.value, tuple):
            pending += (Part(each, part.field) for each in part.value)
        elif is_dataclass(part.value) and not isinstance(part.value, DataType):
            for each in fields(part.value):
                if (value := getattr(part.value, each.name)) != each.default:
                    pending.append(Part(value, each.name, each.metadata.get("since", FIRST_VERSION)))


def needs_postgres_version(descriptor: object) -> bool:
    """Return whether a descriptor has a field, a type or a text of PostgreSQL's dialect."""
    # The type of a sequence may be INT4, but is stored as INTEGER.
    return not isinstance(descriptor, Sequence) and any(map(_is_postgres, parts_of(descriptor)))


def _is_postgres(part: Part) -> bool:
    value = part.value
    if part.since == POSTGRES_VERSION:
        return True
    if isinstance(value, Type):
        return value.element is not None
    if isinstance(value, DataType):
        return part.field == "declared" and (bool(postgres_spelling(value)) or isinstance(value, Enumeration))
    return isinstance(value, str) and part.field in TEXT_FIELDS and bool(postgres_source(value))
