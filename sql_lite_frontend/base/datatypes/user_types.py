"""Composite types and domains.

Like an enum type, each holds its whole definition, and the descriptors that use it hold a copy. A domain is not the
type of any expression: a column, a field or a cast has it, and their values have its base type.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, tzinfo
from functools import cached_property, partial
from struct import Struct
from typing import NamedTuple

from argosy.sql.base.arrays import elementwise
from argosy.sql.base.datatypes.builtin.arrays import NULL_FIELD, checked_receiver, with_length
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.builtin.integers import REGCLASS
from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue, format_record, malformed_record, parse_record
from argosy.sql.base.datatypes.definition import (
    Converter,
    DataType,
    Reader,
    Receiver,
    Sender,
    SortKey,
    UserType,
    Writer,
)
from argosy.sql.base.datatypes.pg_types import data_type, pg_type_of
from argosy.sql.base.datatypes.registry import PLAIN_TYPES, to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding
from argosy.sql.base.types import Type, Typed, TypeInfo

_INT32, _OID, _FIELD_HEADER = Struct("!i"), Struct("!I"), Struct("!Ii")


class Member(NamedTuple):
    """A field of a composite type."""

    name: str
    type: Type
    declared: DataType | None = None


@dataclass(frozen=True)
class Composite(UserType):
    """A composite type, or the row type of the table with this `id`. An anonymous record has the `id` 0."""

    id: int
    name: str
    members: tuple[Member, ...]

    storage, category = RECORD, "C"
    catalog = PLAIN_TYPES[RECORD].catalog

    def __hash__(self) -> int:
        return hash((self.id, len(self.members)))

    def __str__(self) -> str:
        return (
            self.name
            if self.id
            else f"({', '.join(f'{each.name} {each.declared or each.type}' for each in self.members)})"
        )

    @property
    def info(self) -> TypeInfo:
        """The type of a nullable value."""
        return TypeInfo(RECORD, True, self)

    @cached_property
    def positions(self) -> dict[str, int]:
        """The position of the first field with each name."""
        return {each.name: at for at, each in reversed(list(enumerate(self.members)))}

    @cached_property
    def is_zoned(self) -> bool:
        """Whether the text format depends on the session's time zone."""
        return any(map(depends_on_zone, self.members))

    @cached_property
    def _kinds(self) -> list[DataType]:
        return list(map(data_type, self.members))

    def fit(self, column: str | None) -> Converter:
        """Argosy's dialect has no cast that knows the fields' types, so the value is converted through its text."""
        read = self.reader()
        return lambda value: read(to_text(RowValue(value)))

    def postgres_fit(self, explicit: bool = False) -> None:
        return None

    def normalizer(self) -> Converter | None:
        functions = [each.normalizer() for each in self._kinds]
        return partial(map_fields, functions) if any(functions) else None

    def sort_key(self) -> SortKey | None:
        keys = [each.sort_key() for each in self._kinds]
        if not any(keys):
            return None
        function = partial(map_fields, [each and each.function for each in keys])
        if any(each and not each.inverse for each in keys):
            return SortKey("record_order", RECORD, function)
        inverse = partial(map_fields, [each and each.inverse for each in keys])
        return SortKey("record_order", RECORD, function, f"record {self}", inverse)

    def reader(self, zone: tzinfo = UTC) -> Reader:
        if not self.id:
            return PLAIN_TYPES[RECORD].read
        readers = [each.reader(zone) for each in self._kinds]

        def read(text: str) -> RowValue:
            fields = parse_record(text)
            if len(fields) != len(readers) and (readers or fields != (None,)):
                raise malformed_record(text, f"type {self.name} has {len(readers)} fields")
            return map_fields(readers, fields)

        return read

    def writer(self, zone: tzinfo = UTC) -> Writer:
        writers = [_write_any if each.storage is Type.ANY else each.writer(zone) for each in self._kinds]
        return lambda value: format_record(map_fields(writers, value))

    def sender(self, encoding: Encoding) -> Sender:
        senders = [
            (lambda value: _write_any(value).encode()) if each.storage is Type.ANY else each.sender(encoding)
            for each in self._kinds
        ]
        oids = [_OID.pack(member_oid(each)) for each in self.members]

        def send(value: RowValue) -> bytes:
            fields = (NULL_FIELD if each is None else with_length(each) for each in map_fields(senders, value))
            return _INT32.pack(len(oids)) + b"".join(map(bytes.__add__, oids, fields))

        return send

    def receiver(self, encoding: Encoding) -> Receiver:
        receivers = [
            checked_receiver(kind.receiver(encoding), pg_type_of(each).name)
            for kind, each in zip(self._kinds, self.members, strict=True)
        ]
        fits, oids = [each.postgres_fit() for each in self._kinds], list(map(member_oid, self.members))
        return lambda data: map_fields(fits, map_fields(receivers, _split_binary(data, oids)))


def _write_any(value: tuple[int, Value]) -> str:
    return str(value[1])


def member_oid(member: Typed) -> int:
    """Return the OID of a field's type, which may be a domain."""
    return pg_type_of(member, keeps_domain=True).oid


def _split_binary(data: bytes, oids: Sequence[int]) -> Iterator[bytes | None]:
    if (count := _INT32.unpack_from(data)[0]) != len(oids):
        raise SqlError("42804", f"wrong number of columns: {count}, expected {len(oids)}")
    position, fields = _INT32.size, list[bytes | None]()
    for expected in oids:
        oid, size = _FIELD_HEADER.unpack_from(data, position)
        if oid != expected:
            raise SqlError("42804", f"binary data has type {oid} instead of the expected {expected}")
        start = position + _FIELD_HEADER.size
        position = start + max(size, 0)
        fields.append(None if size < 0 else data[start:position])
    if position != len(data):
        raise ValueError
    return iter(fields)


def map_fields(functions: Sequence[Converter | None], fields: Iterable[Value]) -> RowValue:
    """Return a record in which each function, if there is one, has converted its field unless that is NULL."""
    pairs = zip(functions, fields, strict=False)
    return RowValue([each if each is None or convert is None else convert(each) for convert, each in pairs])


def record_type(fields: Iterable[tuple[str, Typed]], type_id: int = 0, name: str = "record") -> Composite:
    """Return the type with these names and types of fields. It is anonymous unless it has an id."""
    members = (
        Member(field, Type.TEXT if each.type in (Type.NULL, Type.UNKNOWN) else each.type, each.declared)
        for field, each in fields
    )
    return Composite(type_id, name, tuple(members))


def composite_of(typed: Typed) -> Composite | None:
    """Return the composite type of a value or of an array's elements, or None."""
    declared = typed.declared
    declared = declared.base_declared() if type(declared) is Domain else declared
    return declared if type(declared) is Composite else None


def has_regclass(declared: DataType | None) -> bool:
    """Return whether a type is regclass, or has such a field at any depth."""
    declared = declared.base_declared() if isinstance(declared, Domain) else declared
    if isinstance(declared, Composite):
        return any(has_regclass(each.declared) for each in declared.members)
    return declared is REGCLASS


def reshaper(old: Typed, new: Typed) -> Converter:
    """Return a function from the values of a type to those of its new definition. Fields are matched by name."""
    before = composite_of(old)
    after = composite_of(new)
    if before is None or after is None:
        return lambda value: value
    sources = [before.positions.get(each.name) for each in after.members]
    pairs = zip(sources, after.members, strict=True)
    functions = [None if at is None else reshaper(before.members[at], each) for at, each in pairs]
    return elementwise(lambda row: map_fields(functions, [None if at is None else row[at] for at in sources]), new.type)


def depends_on_zone(typed: Typed) -> bool:
    """Return whether the text format of a type depends on the session's time zone."""
    if (composite := composite_of(typed)) is not None:
        return composite.is_zoned
    return Type.TIMESTAMPTZ in (typed.type, typed.type.element)


@dataclass(frozen=True)
class Domain(UserType):
    """A domain over `base`. `default` is a stored text, and `checks` holds names and stored texts."""

    id: int
    name: str
    base: TypeInfo
    not_null: bool = False
    default: str = ""
    checks: tuple[tuple[str, str], ...] = ()

    def __post_init__(self) -> None:
        object.__setattr__(self, "storage", self.base.type)

    def __str__(self) -> str:
        return self.name

    def base_declared(self) -> DataType | None:
        inner = self.base.declared
        return inner.base_declared() if isinstance(inner, Domain) else inner


def domain_of(typed: Typed) -> Domain | None:
    """Return the domain of a column definition, a cast or a field, or of its elements."""
    return typed.declared if isinstance(typed.declared, Domain) else None


def is_pseudo_type(typed: Typed) -> bool:
    """Return whether a type is an anonymous record or an array of them, which nothing can store."""
    return RECORD in (typed.type, typed.type.element) and not getattr(typed.declared, "id", 0)


def base_type(typed: Typed) -> TypeInfo:
    """Return a type with the base type in place of a domain."""
    declared = typed.declared
    return TypeInfo(typed.type, True, declared.base_declared() if isinstance(declared, Domain) else declared)


@dataclass(frozen=True, slots=True)
class TypeDescriptor:
    """The descriptor of a composite type or a domain. That of a table's row type is never stored."""

    id: int
    name: str
    declared: DataType
    comment: str = ""
    is_row_type: bool = False


def nested_types(declared: DataType | None) -> Iterator[Enumeration | Composite | Domain]:
    """Yield a type if a user has defined it, and then those that its definition uses."""
    if isinstance(declared, (Enumeration, Composite, Domain)):
        yield declared
    if isinstance(declared, Domain):
        yield from nested_types(declared.base.declared)
    for each in declared.members if isinstance(declared, Composite) else ():
        yield from nested_types(each.declared)


def with_type(declared: DataType | None, change: Callable[[UserType], DataType | None]) -> DataType | None:
    """Return a type in which each user's type is replaced by the result of `change`, unless that is None."""
    if isinstance(declared, UserType) and (changed := change(declared)) is not None:
        return changed
    if isinstance(declared, Domain):
        return replace(declared, base=declared.base._replace(declared=with_type(declared.base.declared, change)))
    if isinstance(declared, Composite):
        members = (each._replace(declared=with_type(each.declared, change)) for each in declared.members)
        return replace(declared, members=tuple(members))
    return declared


def nesting_depth(declared: DataType | None) -> int:
    """Return the number of levels of composite types and domains in a type."""
    if isinstance(declared, Composite):
        return 1 + max((nesting_depth(each.declared) for each in declared.members), default=0)
    return 1 + nesting_depth(declared.base.declared) if isinstance(declared, Domain) else 0
