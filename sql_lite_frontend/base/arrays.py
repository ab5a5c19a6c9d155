"""Array values and their text format.

As in PostgreSQL, an array is a flat sequence of elements with a shape, and the number of dimensions is not part of its
type. This module knows nothing about the types of elements: callers pass the functions that read and write them.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from math import prod

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type

DIMENSIONS_MAX = 6
ELEMENTS_MAX = 1 << 20
CONTENT_MAX = 64 << 20  # characters or bytes in all elements, which may be many references to one long value
SUBSCRIPT_MAX = (1 << 31) - 1

Shape = tuple[tuple[int, int], ...]  # the lower bound and the length of each dimension


class Array:
    """An immutable array. `items` holds the elements in row-major order, with None for NULL.

    An empty array has no dimensions. In comparisons, NULL elements are equal to each other and follow all others.
    """

    __slots__ = ("_members", "items", "shape")

    def __init__(self, items: Iterable[Value] = (), shape: Shape | None = None) -> None:
        """Make an array, by default of one dimension that starts at 1. Raises 54000 if it exceeds a limit."""
        self.items: tuple[Value, ...] = tuple(items)
        if len(self.items) > ELEMENTS_MAX:
            raise too_many_elements()
        if (
            type(next(filter(None, self.items), None)) in (str, bytes)
            and sum(map(len, filter(None, self.items))) > CONTENT_MAX
        ):
            raise SqlError("54000", f"array size exceeds the maximum allowed ({CONTENT_MAX >> 20} MiB)")
        self.shape: Shape = () if not self.items else ((1, len(self.items)),) if shape is None else _check_shape(shape)
        self._members: frozenset[Value] | None = None

    @property
    def members(self) -> frozenset[Value]:
        """The distinct elements. The set is kept, because a parameter is searched once for each row."""
        if self._members is None:
            self._members = frozenset(
                each for each in paced(self.items)
            )  # Colliding hashes must not make one long call.
        return self._members

    def map(self, convert: Callable[[Value], Value]) -> "Array":
        """Return an array of the same shape with each non-NULL element converted."""
        return Array([None if each is None else convert(each) for each in paced(self.items)], self.shape)

    def to_lists(self) -> list[Value]:
        """Return the elements as a list, with a level of nesting for each further dimension."""
        return _nest(list(self.items), self.shape, list)

    def sort_key(self) -> tuple[Value, ...]:
        """Return a tuple that orders as the array does."""
        elements = [(1,) if each is None else (0, each) for each in paced(self.items)]
        return elements, len(self.shape), [length for _, length in self.shape], self.shape

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Array) and self.items == other.items and self.shape == other.shape

    def __hash__(self) -> int:
        return hash(self.items)

    def __lt__(self, other: "Array") -> bool:
        if self.items != other.items and None not in self.items and None not in other.items:
            return self.items < other.items
        return self.sort_key() < other.sort_key()

    def __gt__(self, other: "Array") -> bool:
        return other < self

    def __le__(self, other: "Array") -> bool:
        return not other < self

    def __ge__(self, other: "Array") -> bool:
        return not self < other

    def __repr__(self) -> str:
        return f"ARRAY{self.to_lists()!r}"


def elementwise(function: Callable[[Value], Value], kind: Type) -> Callable[[Value], Value]:
    """Return a function of scalars as one of values of `kind`. On an array, it is applied to each element."""
    return (lambda array: array.map(function)) if kind.element else function


def too_many_elements() -> SqlError:
    """Return the error for an array that exceeds `ELEMENTS_MAX`."""
    return SqlError("54000", f"array size exceeds the maximum allowed ({ELEMENTS_MAX} elements)")


def _too_many_dimensions() -> SqlError:
    return SqlError("54000", f"number of array dimensions exceeds the maximum allowed ({DIMENSIONS_MAX})")


def _check_shape(shape: Shape) -> Shape:
    if len(shape) > DIMENSIONS_MAX:
        raise _too_many_dimensions()
    for lower, length in shape:
        if lower < -SUBSCRIPT_MAX - 1 or lower + length > SUBSCRIPT_MAX:
            raise SqlError("54000", f"array lower bound is out of range: {lower}")
    return shape


def _nest(items: list[Value], shape: Shape, group: Callable[[list[Value]], Value]) -> list[Value]:
    """Apply `group` to the rows of each dimension but the first, from the innermost outwards."""
    for _, length in shape[:0:-1]:
        items = [group(items[start : start + length]) for start in range(0, len(items), length)]
    return items


def vector(items: Sequence[Value]) -> Array:
    """Return an array that starts at subscript 0, as int2vector and oidvector do."""
    return Array(items, ((0, len(items)),))


def stack(rows: Sequence[Array | None]) -> Array:
    """Return the array whose first dimension consists of `rows`. Raises 2202E unless they have one shape."""
    shapes = {() if row is None else row.shape for row in rows}
    if len(shapes) > 1:
        raise SqlError("2202E", "multidimensional arrays must have array expressions with matching dimensions")
    shape = ((1, len(rows)), *next(iter(shapes), ()))
    if len(shape) > 1 and prod(length for _, length in shape) > ELEMENTS_MAX:
        raise too_many_elements()
    return Array([each for row in rows if row is not None for each in row.items], shape)


def accumulate(values: Sequence[Value], are_arrays: bool) -> Array:
    """Return the result of `array_agg` or `ARRAY(subquery)`. Arrays become the rows of a new first dimension."""
    if not are_arrays:
        return Array(values)
    if None in values:
        raise SqlError("22004", "cannot accumulate null arrays")
    if not all(each.items for each in values):
        raise SqlError("2202E", "cannot accumulate empty arrays")
    return stack(values)


# -- text format ---------------------------------------------------------------------------------------------------

_SPACE = " \t\n\r\v\f"
_NEEDS_QUOTES = re.compile(rf'[{{}},"\\{_SPACE}]|\A(?:null)?\Z', re.IGNORECASE)
_BOUNDS = re.compile(r"\s*\[([+-]?[0-9]{1,10})(?::([+-]?[0-9]{1,10}))?\]", re.ASCII)
_TOKEN = re.compile(
    r'\s*+(?:([{},])|"((?>[^"\\]++|\\.)*+)"|((?>[^{},"\\\s]++|\\.|\s++(?=[^{},"]))++))', re.ASCII | re.DOTALL
)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)


def quote_element(text: str) -> str:
    """Return the text of a non-NULL element as it appears in the text of an array."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' if _NEEDS_QUOTES.search(text) else text


def _in_braces(parts: list[str]) -> str:
    return "{" + ",".join(parts) + "}"


def format_bounds(array: Array) -> str:
    """Return the bounds of each dimension, as in `[1:2][0:3]`."""
    return "".join(f"[{lower}:{lower + length - 1}]" for lower, length in array.shape)


def format_array(array: Array, write: Callable[[Value], str]) -> str:
    """Return an array as `{1,NULL,"a b"}`. `write` returns the text of a non-NULL element."""
    parts = ["NULL" if each is None else quote_element(write(each)) for each in paced(array.items)]
    text = _in_braces(_nest(parts, array.shape, _in_braces))
    return text if all(lower == 1 for lower, _ in array.shape) else f"{format_bounds(array)}={text}"


def format_json(array: Array, write: Callable[[Value], str]) -> str:
    """Return an array as `[1,null]`. `write` returns the JSON text of a non-NULL element."""

    def in_brackets(parts: list[str]) -> str:
        return "[" + ",".join(parts) + "]"

    return in_brackets(
        _nest(["null" if each is None else write(each) for each in paced(array.items)], array.shape, in_brackets)
    )


def _malformed(text: str, reason: str) -> SqlError:
    return SqlError("22P02", f'malformed array literal: "{text[:80]}"', hint=reason)


def parse_array(text: str, read: Callable[[str], Value]) -> Array:
    """Read the text of an array. `read` returns the value of an element's text. Raises 22P02, 2202E or 54000."""
    shape, start = _read_bounds(text)
    items, lengths = _read_elements(text, _tokens(text, start))
    if shape and [length for _, length in shape] != lengths:
        raise _malformed(text, "the specified dimensions do not match the contents")
    return Array(items, shape or tuple((1, length) for length in lengths)).map(read)


def _read_bounds(text: str) -> tuple[Shape, int]:
    """Read a prefix such as `[0:2]=`, if there is one. Returns the shape and the offset of the rest."""
    shape: list[tuple[int, int]] = []
    offset = 0
    while match := _BOUNDS.match(text, offset):
        lower, upper = (1, int(match[1])) if match[2] is None else (int(match[1]), int(match[2]))
        if upper < lower:
            raise SqlError("2202E", "upper bound cannot be less than lower bound")
        if len(shape) == DIMENSIONS_MAX:
            raise _too_many_dimensions()
        shape.append((lower, upper - lower + 1))
        offset = match.end()
    if shape and not text[offset:].lstrip(_SPACE).startswith("="):
        raise _malformed(text, 'write "=" after the dimensions')
    return tuple(shape), text.index("=", offset) + 1 if shape else 0


def _tokens(text: str, offset: int) -> Iterator[tuple[str, str | None]]:
    """Yield each brace and comma with None, and "element" with the text of each element or None for NULL."""
    while match := _TOKEN.match(text, offset):
        offset = match.end()
        mark, quoted, bare = match.groups()
        if mark or (bare and len(bare) == len("null") and bare.lower() == "null"):
            yield mark or "element", None
        else:
            element = bare or quoted
            yield "element", _ESCAPE.sub(r"\1", element) if "\\" in element else element
    if text[offset:].strip(_SPACE):
        raise _malformed(text, "a quoted element or an escape is not complete")


def _read_elements(text: str, tokens: Iterator[tuple[str, str | None]]) -> tuple[list[str | None], list[int]]:
    """Check the nesting of the tokens. Returns the elements and the length of each dimension."""
    items: list[str | None] = []
    counts: list[int] = []  # the members so far of each open brace
    lengths: dict[int, int] = {}
    element_depths: set[int] = set()
    previous = ""
    for kind, element in paced(tokens):
        if not counts and (previous or kind != "{"):
            raise _malformed(text, 'an array starts with "{" and ends with the matching "}"')
        follows_member = previous in ("}", "element")
        if follows_member != (kind in (",", "}")) and (previous, kind) != ("{", "}"):
            raise _malformed(text, f"unexpected {kind}; put double quotes around an element with special characters")
        if counts and kind in ("{", "element"):
            counts[-1] += 1
        if kind == "{":
            counts.append(0)
            if len(counts) > DIMENSIONS_MAX:
                raise _too_many_dimensions()
        elif kind == "}":
            count = counts.pop()
            if lengths.setdefault(len(counts), count) != count:
                raise _malformed(text, "sub-arrays must have matching dimensions")
        elif kind == "element":
            element_depths.add(len(counts))
            items.append(element)
            if len(items) > ELEMENTS_MAX:
                raise too_many_elements()
        previous = kind
    if counts or not previous:
        raise _malformed(text, "unexpected end of input")
    if element_depths - {len(lengths)}:
        raise _malformed(text, "sub-arrays must have matching dimensions")
    return items, [lengths[depth] for depth in sorted(lengths)]
