"""The check that a schema change stores nothing that the previous release would misread.

Descriptors, their fields, types, functions, operator classes and extensions each declare a cluster version in `since`.
The check reads what the transaction has written to the catalog, so a statement needs no gate of its own.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import fields, is_dataclass
from functools import lru_cache
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import (
    CLUSTER_VERSIONS,
    FINALIZE_ADVICE,
    FIRST_VERSION,
)
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.pg_types import TYPES_BY_OID
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.datatypes.user_types import Composite, Domain
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.routines.functions import load_functions
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.descriptors import View
from argosy.sql.storage.mirror.change_log import own_writes
from argosy.sql.storage.mirror.sections import EXTENSION_NAMES, KINDS, Kind
from argosy.sql.storage.terms import OPERATOR_CLASSES
from argosy.txn.client.cluster_version import has_cluster_version

CACHED_DESCRIPTORS = 1024
_TEXT_FIELDS = ("text", "default_text", "default_source", "generated", "predicate", "condition", "default")


class Requirement(NamedTuple):
    """A cluster version, and the feature that needs it. `function` is the name of a call."""

    version: int
    subject: str
    function: str = ""


def require_storable_writes(context: SchemaContext) -> Coro[None]:
    """Raise 0A000 unless the cluster version allows all that the transaction has written to the catalog."""
    if (yield from has_cluster_version(context.transaction.database, CLUSTER_VERSIONS.highest)):
        return
    for kind in KINDS:
        for key, stored in own_writes(context.transaction, kind.prefix).items():
            if stored is not None:
                yield from _require(context, _stored_requirements(kind, key, stored))


def require_storable(context: SchemaContext, descriptor: object) -> Coro[None]:
    """Check a descriptor or a part of one early, so that a refusal does not follow long work. Raises 0A000."""
    if not (yield from has_cluster_version(context.transaction.database, CLUSTER_VERSIONS.highest)):
        yield from _require(context, frozenset(_requirements(descriptor)))


def _require(context: SchemaContext, requirements: frozenset[Requirement]) -> Coro[None]:
    database = context.transaction.database
    for version, subject, function in sorted(requirements, reverse=True):
        if (yield from has_cluster_version(database, version, 0.0)):
            return
        # A user may have defined a function with the name before it was built in.
        if not function or function not in (yield from load_functions(context.schema, context.transaction)).bare_names:
            message = f"{subject} needs cluster version {version}, and it is {database.context.cluster_version}"
            raise SqlError("0A000", message, hint=FINALIZE_ADVICE)


@lru_cache(CACHED_DESCRIPTORS)
def _stored_requirements(kind: Kind[object], key: bytes, stored: bytes) -> frozenset[Requirement]:
    descriptor = kind.decode(key, stored)
    if kind is EXTENSION_NAMES:
        return frozenset({Requirement(EXTENSIONS[str(descriptor)].since, f"extension {descriptor}")})
    return frozenset(_requirements(descriptor))


def _requirements(descriptor: object) -> Iterator[Requirement]:
    for value, field, since in _parts_of(descriptor):
        yield Requirement(since, field)
        if isinstance(value, (Type, DataType)):
            yield from _type_requirements(value)
        elif isinstance(value, int) and field.endswith("_oid") and (kind := TYPES_BY_OID.get(value)):
            yield from _type_requirements(kind.declared or kind.type)
        elif isinstance(value, str) and field in _TEXT_FIELDS:
            yield from _text_requirements(value, is_query=isinstance(descriptor, View))
        elif isinstance(value, str) and field == "term_classes" and value:
            yield Requirement(OPERATOR_CLASSES[value].since, f"operator class {value}")
        else:
            yield Requirement(getattr(value, "since", FIRST_VERSION), "this statement")


def _parts_of(descriptor: object) -> Iterator[tuple[object, str, int]]:
    """Yield each value in a descriptor with the name and `since` of its field. Defaults and types are not entered."""
    pending: list[tuple[object, str, int]] = [(descriptor, "", FIRST_VERSION)]
    while pending:
        part, field, since = pending.pop()
        yield part, field, since
        if isinstance(part, tuple):
            pending += ((each, field, FIRST_VERSION) for each in part)
        elif is_dataclass(part) and not isinstance(part, DataType):
            for each in fields(part):
                if (value := getattr(part, each.name)) != each.default:
                    pending.append((value, each.name, each.metadata.get("since", FIRST_VERSION)))


def _type_requirements(kind: Type | DataType | None) -> Iterator[Requirement]:
    if isinstance(kind, Type):
        kind = PLAIN_TYPES.get(kind.element or kind)
    if isinstance(kind, Composite):
        for each in kind.members:
            yield from _type_requirements(each.declared or each.type)
    elif isinstance(kind, Domain):
        yield from _type_requirements(kind.base.declared or kind.base.type)
        for text in filter(None, (kind.default, *dict(kind.checks).values())):
            yield from _text_requirements(text)
    elif kind is not None:
        yield Requirement(kind.since, f"type {kind.catalog.name}")


def _text_requirements(text: str, is_query: bool = False) -> Iterator[Requirement]:
    """Yield the requirements of calls and casts. A new overload of a released name is noticed by its new types."""
    with suppress(SqlError):  # A client without PostgreSQL's parser only passes on texts that were checked before.
        tree = parse_view_query(text) if is_query else parse_stored_expression(text)
        for call in find_nodes(tree, ast.Call):
            yield Requirement(rules_of(call.dialect).functions.since(call.name), f"storing {call.name}", call.name)
        for cast in find_nodes(tree, ast.Cast):
            yield from _type_requirements(cast.declared or cast.type)
