"""The interface of a SQL type.

Callers ask a type for a function once, when they plan a statement, and call that function for each value. None of these
functions gets NULL. Where a class attribute is a function, a subclass can assign a `staticmethod` or define a method.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, tzinfo
from enum import IntEnum
from typing import Literal, NamedTuple

from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding, decode_text, encode_text
from argosy.sql.base.types import Type

Converter = Callable[[Value], Value]
Reader = Callable[[str], Value]
Writer = Callable[[Value], str]
Sender = Callable[[Value], bytes]
Receiver = Callable[[bytes], Value]
LENGTH_HEADER = 4  # PostgreSQL adds this to the modifiers of character types and NUMERIC.


class CatalogEntry(NamedTuple):
    """A type's entry in `pg_type`. `letters` holds its category, its alignment and its storage."""

    oid: int
    name: str
    array_oid: int
    length: int
    letters: str
    sql_name: str = ""  # the name in messages, if it differs


class Mode(IntEnum):
    """The context of a cast in PostgreSQL's dialect. Each one allows the casts of those before it."""

    IMPLICIT = 0
    ASSIGNMENT = 1
    EXPLICIT = 2


class Conversion(NamedTuple):
    """A cast. `function` is None if the value stays as it is. A `zoned` function first takes the session's zone."""

    mode: Mode
    function: Callable[..., Value] | None = None
    zoned: bool = False


Conversions = Mapping[tuple[str, str], Conversion]  # by the catalog names of the source and the target


class SortKey(NamedTuple):
    """A function whose results, of the type `storage`, sort as its arguments should. The names appear in plans."""

    name: str
    storage: Type
    function: Converter
    inverse_name: str = ""
    inverse: Converter | None = None


class DataType:
    """An immutable type with its modifiers. A subclass that has modifiers is a frozen dataclass.

    The first type that is registered for a storage type is its *plain* type, which decides how values are stored and
    how Argosy's dialect casts them. Other types derive from the plain one, and add limits, formats or an order.
    """

    storage: Type
    catalog: CatalogEntry
    names = ""  # its names in Argosy's dialect, separated by commas
    postgres_only = False  # Argosy's dialect reads its name as a wider type, and writes this one with `PG_` in front.
    since = FIRST_VERSION  # the cluster version from which a descriptor can mention the type, even in a cast

    # -- storage, which only a plain type defines
    value_class: type | None = None  # the Python class of its values, unless another type has it. They must be ordered.
    struct_code = ""  # the `struct` code of the stored form, which is empty if that is bytes of any length
    encode: Converter | None = None  # from a value to its stored form in a row, unless that is the value itself
    decode: Converter | None = None
    filler: Value = None  # any value, which is stored in place of a NULL
    key: Sender  # the encoding in a key, which sorts as the values do (keys.py)

    # -- Argosy's dialect, for a plain type
    parse: Reader  # the cast from text. It raises ValueError, LookupError or ArithmeticError for invalid text.
    show: Writer = staticmethod(str)  # the cast to text
    convert: Converter = staticmethod(lambda value: value)  # the cast from the types that list this one in `casts_to`
    casts_to: tuple[Type, ...] = ()  # Every type also casts to and from TEXT.
    format_hint = ""  # for text that `parse` refuses
    # What can stand for a value without a cast: a text literal or parameter, or any text (and then also the reverse).
    accepts: Literal["", "literal", "text"] = ""
    literal = "CAST('{text}' AS {type})"  # the SQL of a value, if the type `accepts` literals

    # -- PostgreSQL's formats
    read: Reader  # It raises SqlError.
    write: Writer = staticmethod(str)
    send: Sender | None = None  # The binary format is the text unless these two are set.
    receive: Receiver | None = None  # It raises ValueError, OverflowError or struct.error.

    def __str__(self) -> str:
        return self.catalog.name.upper()

    def encode_column(self, values: list[Value]) -> Iterable[Value]:
        """Return the stored form of each value. A common type does so without a Python call for each."""
        return values if self.encode is None else map(self.encode, values)

    def with_sizes(self, name: str, sizes: Sequence[int], location: int) -> "DataType":
        """Return the type that Argosy's dialect means by one of its `names` and the numbers in parentheses."""
        if sizes:
            raise SqlError("42601", f"type {name} does not take a length", location)
        return self

    def with_modifiers(self, modifiers: Sequence[int], location: int) -> "DataType":
        """Return the type with one or more modifiers, as PostgreSQL's grammar yields them."""
        raise SqlError("42601", f'type modifier is not allowed for type "{self.catalog.name}"', location)

    def typmod(self) -> int:
        """Return the modifiers in PostgreSQL's encoding, or -1 if there are none."""
        return -1

    def includes(self, other: "DataType") -> bool:
        """Return whether every value of another type with the same storage is a value of this one."""
        return self == other

    def fit(self, column: str | None) -> Converter | None:
        """Return the function, if any, that enforces the type's limits for `column` or, if that is None, for a cast."""
        return None

    def postgres_fit(self, explicit: bool = False) -> Converter | None:
        """Return `fit` with PostgreSQL's rules and errors, for an `explicit` cast or for any other conversion."""
        return self.fit(None)

    def normalizer(self) -> Converter | None:
        """Return the function that maps equal values of PostgreSQL's dialect to one, if Python tells them apart."""
        return None

    def sort_key(self) -> SortKey | None:
        """Return the order in PostgreSQL's dialect, unless that is the order of the values in Python."""
        return None

    def conversions(self) -> Conversions:
        """Return casts of PostgreSQL's dialect. Those to and from text need no entry, because they use the formats."""
        return {}

    def reader(self, zone: tzinfo = UTC) -> Reader:
        """Return the function that reads the text format and enforces the type's limits."""
        return self.fitted(self.read)

    def fitted(self, read: Reader) -> Reader:
        """Return `read`, followed by `postgres_fit`."""
        fit = self.postgres_fit()
        return read if fit is None else lambda text: fit(read(text))

    def writer(self, zone: tzinfo = UTC) -> Writer:
        """Return the function that writes the text format."""
        return self.write

    def sender(self, encoding: Encoding) -> Sender:
        """Return the function that writes the binary format. It raises 22P05 for text that `encoding` cannot hold."""
        write = self.writer()
        return self.send or (lambda value: encode_text(write(value), encoding))

    def receiver(self, encoding: Encoding) -> Receiver:
        """Return the function that reads the binary format."""
        read = self.reader()
        return self.receive or (lambda data: read(decode_text(data, encoding)))


class UserType(DataType):
    """A type that a user has defined. Its OID follows from its `id`, and `category` is that of `pg_type`."""

    id: int
    name: str
    category = ""  # A domain has that of its base type.

    def base_declared(self) -> DataType | None:
        """Return the declared type of its values, which only for a domain is another."""
        return self


def single_modifier(modifiers: Sequence[int], location: int) -> int:
    """Return the only modifier of a type in PostgreSQL's dialect. Raises 22023."""
    if len(modifiers) > 1 or modifiers[0] < 0:
        raise SqlError("22023", "invalid type modifier", location)
    return modifiers[0]


def single_size(name: str, sizes: Sequence[int], location: int) -> int:
    """Return the only size of a type in Argosy's dialect. Raises 42601."""
    if len(sizes) > 1:
        raise SqlError("42601", f"type {name} does not take two numbers", location)
    return sizes[0]
