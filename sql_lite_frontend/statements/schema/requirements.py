"""The check that a schema change stores nothing that an earlier release of the cluster would misread.

Descriptors, their fields, types, functions, operator classes and extensions each declare a cluster version in `since`.
The check reads what the transaction has written to the catalog, so a statement needs no gate of its own.
"""

from collections.abc import Iterator, Sized
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import (
    CLUSTER_VERSIONS,
    EXACT_DECIMALS_VERSION,
    FIRST_VERSION,
    HOSTS_VERSION,
    NESTED_SUMS_VERSION,
    POSTGRES_VERSION,
)
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.pg_types import TYPES_BY_OID
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.datatypes.user_types import Composite, Domain, TypeDescriptor
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import DEPTH_MAX
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.types import Type
from argosy.sql.base.values import SHORT_DIGITS
from argosy.sql.functions.pg_library import bits
from argosy.sql.parser import ast
from argosy.sql.parser.parser import tokenize
from argosy.sql.parser.stored import postgres_source
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.routines.functions import load_functions
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.descriptors import Table, View
from argosy.sql.storage.mirror.change_log import own_writes
from argosy.sql.storage.mirror.sections import EXTENSION_NAMES, KINDS, Kind
from argosy.sql.storage.terms import OPERATOR_CLASSES
from argosy.sql.storage.versions import TEXT_FIELDS, needs_postgres_version, parts_of, require_version

CACHED_DESCRIPTORS = 1024
# The limits before HOSTS_VERSION.
EARLIER_COLUMNS_MAX = 256
EARLIER_INDEXES_MAX = 32
EARLIER_DEPTH_MAX = 24
_TEXT_FIELDS = (*TEXT_FIELDS, "condition", "default")

# Earlier releases have `||` for bit strings too, as a concatenation of texts.
_BIT_OPERATORS = {each.names: each.since for each in bits.FUNCTIONS if each.names != "||"}


class Requirement(NamedTuple):
    """A cluster version, and the feature that needs it. `function` is the name of a call."""

    version: int
    subject: str
    function: str = ""


def require_storable_writes(context: SchemaContext) -> Coro[None]:
    """Raise 0A000 unless the cluster version allows all that the transaction has written to the catalog."""
    if context.transaction.database.context.cluster_version >= CLUSTER_VERSIONS.highest:
        return
    for kind in KINDS:
        for key, stored in own_writes(context.transaction, kind.prefix).items():
            if stored is not None:
                yield from _require(context, _stored_requirements(kind, key, stored))


def require_storable(context: SchemaContext, descriptor: object) -> Coro[None]:
    """Check a descriptor or a part of one early, so that a refusal does not follow long work. Raises 0A000."""
    if context.transaction.database.context.cluster_version < CLUSTER_VERSIONS.highest:
        yield from _require(context, frozenset(_requirements(descriptor)))


def _require(context: SchemaContext, requirements: frozenset[Requirement]) -> Coro[None]:
    database = context.transaction.database
    for version, subject, function in sorted(requirements, reverse=True):
        if version <= max(database.context.cluster_version, FIRST_VERSION):
            return
        # A user may have defined a function with the name before it was built in.
        if not function or function not in (yield from load_functions(context.schema, context.transaction)).bare_names:
            yield from require_version(database, version, subject)


@lru_cache(CACHED_DESCRIPTORS)
def _stored_requirements(kind: Kind[object], key: bytes, stored: bytes) -> frozenset[Requirement]:
    descriptor = kind.decode(key, stored)
    if kind is EXTENSION_NAMES:
        return frozenset({Requirement(EXTENSIONS[str(descriptor)].since, f"extension {descriptor}")})
    return frozenset(_requirements(descriptor))


def _requirements(descriptor: object) -> Iterator[Requirement]:
    if needs_postgres_version(descriptor):
        yield Requirement(POSTGRES_VERSION, "this statement")
    if isinstance(descriptor, Table | View):
        yield from _width_requirements(
            descriptor.visible_columns if isinstance(descriptor, Table) else descriptor.columns
        )
    if isinstance(descriptor, Table) and len(descriptor.indexes) > EARLIER_INDEXES_MAX:
        yield Requirement(HOSTS_VERSION, f"a table with more than {EARLIER_INDEXES_MAX} indexes")
    for value, field, since in parts_of(descriptor):
        yield Requirement(since, field)
        if isinstance(value, Type | DataType):
            yield from _type_requirements(value, in_rows=isinstance(descriptor, Table | TypeDescriptor))
        elif isinstance(value, int) and field.endswith("_oid") and (kind := TYPES_BY_OID.get(value)):
            yield from _type_requirements(kind.declared or kind.type)
        elif isinstance(value, str) and field in _TEXT_FIELDS:
            yield from _text_requirements(value, is_query=isinstance(descriptor, View))
        elif isinstance(value, str) and field == "term_classes" and value:
            yield Requirement(OPERATOR_CLASSES[value].since, f"operator class {value}")
        else:
            yield Requirement(getattr(value, "since", FIRST_VERSION), "this statement")


def _width_requirements(columns: Sized) -> Iterator[Requirement]:
    if len(columns) > EARLIER_COLUMNS_MAX:
        yield Requirement(HOSTS_VERSION, f"a definition with more than {EARLIER_COLUMNS_MAX} columns")


def _depth_requirements(text: str) -> Iterator[Requirement]:
    """Yield the versions that a deep text needs. Earlier releases count each sign as a level, even a binary one."""
    for version, depth_max in ((HOSTS_VERSION, EARLIER_DEPTH_MAX), (NESTED_SUMS_VERSION, DEPTH_MAX)):
        try:
            if postgres_source(text) is None:
                tokenize(text, depth_max)
            return
        except SqlError:
            yield Requirement(version, f"storing a text that is nested more than {depth_max} deep")


def _type_requirements(kind: Type | DataType | None, in_rows: bool = False) -> Iterator[Requirement]:
    if isinstance(kind, Type):
        kind = PLAIN_TYPES.get(kind.element or kind)
    if isinstance(kind, Composite):
        yield from _width_requirements(kind.members)
        for each in kind.members:
            yield from _type_requirements(each.declared or each.type, in_rows)
    elif isinstance(kind, Domain):
        yield from _type_requirements(kind.base.declared or kind.base.type, in_rows)
        for text in filter(None, (kind.default, *dict(kind.checks).values())):
            yield from _text_requirements(text)
    elif kind is not None:
        yield Requirement(max(kind.since, kind.rows_since) if in_rows else kind.since, f"type {kind.catalog.name}")


def _text_requirements(text: str, is_query: bool = False) -> Iterator[Requirement]:
    """Yield the requirements of calls and casts. A new overload of an older name is noticed by its new types."""
    with suppress(SqlError):  # A client without PostgreSQL's parser only passes on texts that were checked before.
        tree = parse_view_query(text) if is_query else parse_stored_expression(text)
        yield from _depth_requirements(text)
        for select in find_nodes(tree, ast.Select):
            yield from _width_requirements(select.outputs)
        for call in find_nodes(tree, ast.Call):
            if call.name == ast.CHAIN:
                yield Requirement(HOSTS_VERSION, "storing a long chain of operators")
            yield Requirement(rules_of(call.dialect).functions.since(call.name), f"storing {call.name}", call.name)
            if call.name in _BIT_OPERATORS and any(map(_is_bit_string, call.arguments)):
                yield Requirement(_BIT_OPERATORS[call.name], f"storing {call.name} of bit strings")
        if postgres_source(text) is None and _has_long_number(tree):
            yield Requirement(EXACT_DECIMALS_VERSION, f"storing a cast or a number of over {SHORT_DIGITS} digits")
        for cast in find_nodes(tree, ast.Cast):
            yield from _type_requirements(cast.declared or cast.type)


def _has_long_number(tree: ast.Query | ast.Expression) -> bool:
    precisions = [each.arguments[1] for each in find_nodes(tree, ast.Call) if each.name == "fit"]
    digits = [each.value for each in precisions if isinstance(each, ast.Constant)]
    digits += [each.value.adjusted() + 1 for each in find_nodes(tree, ast.Constant) if each.type is Type.NUMERIC]
    return any(each > SHORT_DIGITS for each in digits)


def _is_bit_string(node: ast.Expression) -> bool:
    return isinstance(node, ast.Cast | ast.Constant) and isinstance(node.declared, Bit)
