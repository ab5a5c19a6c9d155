"""The functions that depend on the shape of an array: bounds, subscripts, slices and concatenation."""

from collections.abc import Sequence
from itertools import product, zip_longest
from math import prod

from argosy.sql.base.arrays import ELEMENTS_MAX, Array, Shape, format_bounds, too_many_elements
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value

EMPTY = Array()


def lower(array: Array, dimension: int) -> int | None:
    """Return the first subscript of a dimension, or None if there is no such dimension."""
    return array.shape[dimension - 1][0] if 1 <= dimension <= len(array.shape) else None


def length(array: Array, dimension: int) -> int | None:
    """Return the length of a dimension, or None if there is no such dimension."""
    return array.shape[dimension - 1][1] if 1 <= dimension <= len(array.shape) else None


def upper(array: Array, dimension: int) -> int | None:
    """Return the last subscript of a dimension, or None if there is no such dimension."""
    return sum(array.shape[dimension - 1]) - 1 if 1 <= dimension <= len(array.shape) else None


def dimensions(array: Array) -> int | None:
    """Return the number of dimensions, or None for an empty array."""
    return len(array.shape) or None


def bounds(array: Array) -> str | None:
    """Return the bounds as text, or None for an empty array."""
    return format_bounds(array) or None


def cardinality(array: Array) -> int:
    """Return the number of elements."""
    return len(array.items)


def _offset(shape: Shape, subscripts: Sequence[int]) -> int | None:
    if len(subscripts) != len(shape):
        return None
    offset = 0
    for each, (first, count) in zip(subscripts, shape, strict=True):
        if not first <= each < first + count:
            return None
        offset = offset * count + each - first
    return offset


def subscript(array: Array, *subscripts: int) -> Value:
    """Return an element, or None if the array has no such element."""
    offset = _offset(array.shape, subscripts)
    return None if offset is None else array.items[offset]


def take_slice(array: Array, *limits: int) -> Array:
    """Return a slice. `limits` has the first and last subscript of each dimension, with True for an omitted one."""
    if len(limits) > 2 * len(array.shape):
        return EMPTY
    offsets, stride = [], len(array.items)
    limits += (True,) * (2 * len(array.shape) - len(limits))
    for (first, count), low, high in zip(array.shape, limits[::2], limits[1::2], strict=True):
        start = 0 if low is True else max(0, low - first)
        stop = count if high is True else min(count, high - first + 1)
        stride //= count
        offsets.append(range(start * stride, stop * stride, stride))
    items = [array.items[sum(each)] for each in paced(product(*offsets))]
    return Array(items, tuple((1, len(each)) for each in offsets))


def set_elements(array: Array | None, *changes: Value) -> Array | None:
    """Return the array with elements replaced. `changes` alternates arrays of subscripts and values."""
    for subscripts, value in paced(zip(changes[::2], changes[1::2], strict=True)):
        array = _set_element(array, subscripts.items, value)
    return array


def _set_element(array: Array | None, subscripts: Sequence[Value], value: Value) -> Array:
    """Return the array with one element replaced. An array of one dimension grows, with NULLs in any gap."""
    if None in subscripts:
        raise SqlError("22004", "array subscript in assignment must not be null")
    if array is None or not array.items:
        return Array((value,), tuple((each, 1) for each in subscripts))
    if len(subscripts) != len(array.shape):
        raise SqlError("2202E", "wrong number of array subscripts")
    items, shape = list(array.items), array.shape
    if len(shape) == 1:
        ((first, count),), (wanted,) = shape, subscripts
        before, after = max(0, first - wanted), max(0, wanted - first - count + 1)
        if before + count + after > ELEMENTS_MAX:
            raise too_many_elements()
        items, shape = [None] * before + items + [None] * after, ((first - before, before + count + after),)
    if (offset := _offset(shape, subscripts)) is None:
        raise SqlError("2202E", "array subscript out of range")
    items[offset] = value
    return Array(items, shape)


def with_items(array: Array, items: Sequence[Value]) -> Array:
    """Return an array of one dimension that starts at the same subscript as `array`."""
    return Array(items, ((array.shape[0][0] if array.shape else 1, len(items)),))


def _one_dimensional(array: Array | None) -> Array:
    if array is not None and len(array.shape) > 1:
        raise SqlError("22000", "argument must be empty or one-dimensional array")
    return array or EMPTY


def append(array: Array | None, value: Value) -> Array:
    """Add an element at the end. NULL counts as an empty array."""
    array = _one_dimensional(array)
    return with_items(array, (*array.items, value))


def prepend(value: Value, array: Array | None) -> Array:
    """Add an element at the start. NULL counts as an empty array."""
    array = _one_dimensional(array)
    return with_items(array, (value, *array.items))


def concatenate(left: Array | None, right: Array | None) -> Array | None:
    """Join two arrays along the first dimension. One with a dimension less is a single row, and NULL is ignored."""
    if left is None or right is None:
        return left or right
    if not left.items or not right.items:
        return left if left.items else right
    outer, inner = (right, left) if len(right.shape) > len(left.shape) else (left, right)
    (first, count), *row_shape = outer.shape
    added, *other_shape = inner.shape if len(inner.shape) == len(outer.shape) else ((1, 1), *inner.shape)
    if other_shape != row_shape:
        raise SqlError("2202E", "cannot concatenate incompatible arrays")
    return Array(left.items + right.items, ((first, count + added[1]), *row_shape))


def fill(value: Value, lengths: Array | None, lowers: Array | None = EMPTY) -> Array:
    """Return an array of the given dimensions in which every element is `value`."""
    if lengths is None or lowers is None or None in lengths.items + lowers.items:
        raise SqlError("22004", "the dimensions and lower bounds of an array cannot be null")
    if max(len(lengths.shape), len(lowers.shape)) > 1 or (lowers is not EMPTY and lowers.shape != lengths.shape):
        raise SqlError("2202E", "wrong number of array subscripts")
    count = min(ELEMENTS_MAX + 1, prod(lengths.items[:64]))
    if count > ELEMENTS_MAX or any(each < 0 for each in lengths.items):
        raise too_many_elements()
    return (
        Array([value] * count, tuple(zip_longest(lowers.items, lengths.items, fillvalue=1))) if lengths.items else EMPTY
    )


def trim(array: Array, count: int) -> Array:
    """Remove the last `count` rows of the first dimension."""
    first, size = array.shape[0] if array.shape else (1, 0)
    if not 0 <= count <= size:
        raise SqlError("2202E", f"number of elements to trim must be between 0 and {size}")
    return take_slice(array, True, first + size - count - 1)
