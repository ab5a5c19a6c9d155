"""The columns that a program reads, their decoders for the block cache, and batches of them."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import repeat
from sys import getsizeof
from typing import cast

from argosy.ranges.state.blocks import Column
from argosy.sql.base.datatypes.builtin.uuid import Uuid
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_over_columns
from argosy.sql.expression.nodes import Expression, Field, Operation, Parameter
from argosy.sql.pushdown.operations import TRUNCATION
from argosy.sql.pushdown.program import Program, encode_part
from argosy.sql.pushdown.values import STRING_TYPES
from argosy.sql.storage.row_decoder import KeyValues, RowDecoder, compile_decoder
from argosy.sql.storage.row_encoding import FIXED_WIDTH_CODES, RowLayout
from argosy.txn.protocol.programs import declining

Values = Sequence[Value]
POINTER_BYTES = 8
OBJECT_BYTES = 256  # an upper bound for a value of a fixed width
_VALUE_BYTES = {Type.INTEGER: 40, Type.REAL: 32, Type.NUMERIC: 112, **dict.fromkeys(TEMPORAL_TYPES, 48)}
# Equal values of these types cannot be told apart, unlike 1.0 and 1.00, so they can be one object.
_SHARED_TYPES = frozenset((Type.TEXT, Type.BLOB, Type.INTEGER, Type.BOOLEAN, *TEMPORAL_TYPES))
# These operations are costly, and their other operands rarely change, so a block holds their results.
_CONVERSIONS = ("decimal", "date_trunc", "date_part", TRUNCATION)


def is_source(expression: Expression) -> bool:
    """Return whether an expression is a stored column, or a conversion of one with arguments that are not NULL."""
    if not isinstance(expression, Operation):
        return isinstance(expression, Field)
    *leading, last = expression.arguments
    are_given = all(isinstance(each, Parameter) and not each.nullable for each in leading)
    return expression.name in _CONVERSIONS and isinstance(last, Field) and are_given


def as_pairs(values: list[bytes]) -> KeyValues:
    """Return stored values as the input of a row decoder."""
    return cast(KeyValues, zip(repeat(b""), values))


class Source:
    """An expression that `is_source`. `identity` holds all that its values depend on, apart from the arguments."""

    def __init__(self, program: Program, layout: RowLayout, expression: Expression) -> None:
        self.expression = expression
        (self.stored,) = nodes.referenced_fields(expression)
        self.slots = [each.position for each in nodes.walk(expression) if isinstance(each, Parameter)]
        self.has_known_size = self.stored.type in (
            *FIXED_WIDTH_CODES,
            *STRING_TYPES,
            Uuid.storage,
            Type.INTERVAL,
        )
        self._layout = layout
        position = self.stored.position
        older = [(each.types, each.sources[position], each.missing[position]) for each in program.older]
        name = expression.name if isinstance(expression, Operation) else ""
        parts = [(each.type, each.nullable) for each in nodes.walk(expression)]
        self.identity = encode_part((program.column_types, older, position, name, parts))

    @cached_property
    def read(self) -> RowDecoder:
        """The decoder of the stored column alone."""
        return compile_decoder(self._layout, (self.stored,), None)


@dataclass(frozen=True, slots=True)
class BoundSource:
    """A source with its arguments, which are texts and integers. It is a `ColumnDecoder`."""

    identity: bytes
    arguments: Row
    source: Source = field(compare=False)

    def convert(self, stored: Values) -> Values:
        """Return the values for those of the stored column."""
        expression = self.source.expression
        if not isinstance(expression, Operation) or expression.function is None:
            return stored
        function = partial(expression.function, *self.arguments) if self.arguments else expression.function
        return [None if each is None else function(each) for each in stored]

    @declining
    def decode(self, values: list[bytes]) -> Column:
        """Return the column of stored rows, in which repeated values are one object. Raises Declined."""
        kind = self.source.expression.type
        stored = [each for (each,) in self.source.read(as_pairs(values), ())]
        if self.source.stored.type in _SHARED_TYPES:
            distinct = list(dict.fromkeys(stored))
            objects = self.convert(distinct)
            if objects is not distinct and kind in _SHARED_TYPES:
                objects = list(map(dict[Value, Value]().setdefault, objects, objects))
            column = tuple(map(dict(zip(distinct, objects, strict=True)).__getitem__, stored))
        else:
            objects = column = tuple(self.convert(stored))
        size = POINTER_BYTES * len(column)
        if kind not in STRING_TYPES:
            return Column(column, size + len(objects) * _VALUE_BYTES.get(kind, OBJECT_BYTES), 0)
        # A text outside ASCII also keeps its UTF-8 form once a reply has held it.
        size += sum([getsizeof(each) * (1 if each.isascii() else 3) + POINTER_BYTES for each in objects if each])
        return Column(column, size, sum(map(len, filter(None, column))))


class Batch(dict[int, Values]):
    """The columns of `row_count` rows, by the number of their source. `load` supplies each at its first use.

    `rows` has the decoded rows that the columns come from, if there are any.
    """

    def __init__(self, row_count: int, load: Callable[[int], Values], rows: Rows | None = None) -> None:
        self.row_count = row_count
        self.rows = rows
        self._load = load

    def __missing__(self, number: int) -> Values:
        self[number] = self._load(number)
        return self[number]


class ColumnExpression:
    """An expression over batches. `sources` has a field for each source, whose position is its number, and grows."""

    def __init__(self, expression: Expression, sources: dict[Expression, Field], is_condition: bool = False) -> None:
        def as_field(part: Expression) -> Field | None:
            if not is_source(part):
                return None
            return sources.setdefault(part, Field("", part.type, part.nullable, position=len(sources)))

        self._expression = nodes.substitute(expression, as_field)
        self._fields = tuple(nodes.referenced_fields(self._expression))
        self._is_condition = is_condition
        self.nullable = expression.nullable

    @cached_property
    def _function(self) -> Callable[..., Values]:
        return compile_over_columns(self._expression, self._fields, self._is_condition)

    def evaluate(self, batch: Batch, arguments: Values) -> Values:
        """Return the value for each row. That of a condition is 1 or 0."""
        if isinstance(self._expression, Field) and not self._is_condition:
            return batch[self._expression.position]
        columns = [batch[each.position] for each in self._fields] or [range(batch.row_count)]
        return self._function(columns[0] if len(columns) == 1 else zip(*columns, strict=True), arguments)
