"""The format of a program: the layout of the stored rows, and typed expressions over them. It holds no code.

The expressions are one list of nodes in postfix order, so decoding them needs no recursion. Values are not part of a
program. They are its *arguments*, so statements that differ only in their values share a compiled program.
"""

from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from argosy.sql.base.types import STORAGE_TYPES, Type
from argosy.sql.storage.row_encoding import OlderRows

# A node declines other versions. Add one when the meaning of an existing operation changes.
PROGRAM_VERSION: Final = 1
DECIMAL_PROGRAM_VERSION: Final = 3  # Versions 1 and 2 round each decimal result to 38 digits.
FORMULA_PROGRAM_VERSION: Final = 4  # Earlier versions round after each operator.
NODES_MAX: Final = 512  # divided by half the number of row layouts, if the table has more than two
DEPTH_MAX: Final = 32
LIST_VALUES_MAX: Final = 1_000  # of one IN list
PATTERN_CHARS_MAX: Final = 64  # of a LIKE pattern
TOP_ROWS_MAX: Final = 1_024  # the limit of a program with an order
GROUPS_MAX: Final = 2_048  # per reply

# The names of the leaves. The operand of a column is its position, and that of an argument is the number of its slot.
COLUMN: Final = "column"
NULLABLE_COLUMN: Final = "nullable column"
ARGUMENT: Final = "argument"
COUNT_ROWS: Final = "count rows"  # the only aggregate without an input
SINGLE: Final = -1


class Node(NamedTuple):
    """A leaf, or an operation on the `operand` expressions before it."""

    name: str
    operand: int
    type: Type


class Slot(NamedTuple):
    """The description of an argument. `length` is SINGLE, or the number of values in an IN list."""

    type: Type
    nullable: bool
    length: int = SINGLE


class Direction(NamedTuple):
    """The order of one sort key."""

    descending: bool
    nulls_first: bool


class Program(NamedTuple):
    """A filter with a projection or, if `aggregates` is not None, with a partial aggregation.

    `nodes` holds the condition, if there is one, and then the outputs. The outputs of an aggregation are the keys of
    its groups, followed by the input of each aggregate that has one.

    A projection with an `order` returns only the rows that come first in it, but still in the order of their keys. Its
    outputs are different columns, followed by the sort keys and by the argument that holds the number of rows.
    """

    version: int
    column_types: tuple[Type, ...]
    older: tuple[OlderRows, ...]
    slots: tuple[Slot, ...]
    nodes: tuple[Node, ...]
    has_condition: bool
    aggregates: tuple[str, ...] | None
    order: tuple[Direction, ...] = ()


# A type travels as its name.
encode_part = msgspec.msgpack.Encoder(enc_hook=attrgetter("value")).encode
decode_program = msgspec.msgpack.Decoder(Program, dec_hook=lambda _, name: STORAGE_TYPES[name]).decode


def encode_program(program: Program) -> bytes:
    """Encode a program."""
    return encode_part(program)
