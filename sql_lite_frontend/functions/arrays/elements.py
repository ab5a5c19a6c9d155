"""The functions that compare the elements of arrays: searching, containment, ANY and ALL."""

from collections.abc import Callable, Iterator

from argosy.sql.base.arrays import SUBSCRIPT_MAX, Array
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.functions.arrays.shapes import with_items


def equals_any(value: Value, array: Array | None) -> bool | None:
    """Evaluate `value = ANY (array)`."""
    if array is None:
        return None
    if value is None:
        return None if array.items else False
    members = array.members
    return value in members or (None if None in members else False)


def quantify(
    test: Callable[..., bool | None], deciding: bool, value: Value, array: Array | None, *rest: Value
) -> Value:
    """Evaluate ANY, which a true result of `test(value, element, *rest)` decides, or ALL, which a false one decides."""
    if array is None:
        return None
    result: bool | None = not deciding
    for each in paced(array.items):
        outcome = test(value, each, *rest)
        if outcome is None:
            result = None
        elif bool(outcome) is deciding:
            return deciding
    return result


def contains(outer: Array, inner: Array) -> bool:
    """Evaluate `@>`. A NULL element is contained in nothing."""
    members = outer.members
    return all(each is not None and each in members for each in paced(inner.members))


def is_contained(inner: Array, outer: Array) -> bool:
    """Evaluate `<@`."""
    return contains(outer, inner)


def overlaps(left: Array, right: Array) -> bool:
    """Evaluate `&&`."""
    fewer, more = sorted((left.members, right.members), key=len)
    return any(each is not None and each in more for each in paced(fewer))


def _subscripts_of(array: Array, value: Value, normalize: Converter | None) -> Iterator[int]:
    if len(array.shape) > 1:
        raise SqlError("0A000", "searching for elements in multidimensional arrays is not supported")
    first = array.shape[0][0] if array.shape else 1
    return (at for at, (_, is_equal) in enumerate(_matches(array, value, normalize), first) if is_equal)


def position(
    array: Array | None, value: Value, start: int | None = -SUBSCRIPT_MAX - 1, *, normalize: Converter | None
) -> int | None:
    """Return the first subscript from `start` whose element is `value`, which may be NULL."""
    if array is None or not array.items:
        return None
    if start is None:
        raise SqlError("22004", "initial position must not be null")
    return next((each for each in _subscripts_of(array, value, normalize) if each >= start), None)


def positions(array: Array | None, value: Value, normalize: Converter | None) -> Array | None:
    """Return all subscripts whose element is `value`."""
    return None if array is None else Array(_subscripts_of(array, value, normalize))


def _matches(array: Array, value: Value, normalize: Converter | None) -> Iterator[tuple[Value, bool]]:
    """Yield each element with whether it is `value`."""
    keys = array
    if normalize is not None and value is not None:
        keys = array.map(normalize)
        value = normalize(value)
    return ((each, key == value) for each, key in paced(zip(array.items, keys.items, strict=True)))


def remove(array: Array | None, value: Value, normalize: Converter | None) -> Array | None:
    """Return the array without the elements that are `value`."""
    if array is None:
        return None
    if len(array.shape) > 1:
        raise SqlError("0A000", "removing elements from multidimensional arrays is not supported")
    return with_items(array, [each for each, is_equal in _matches(array, value, normalize) if not is_equal])


def replace(array: Array | None, old: Value, new: Value, normalize: Converter | None) -> Array | None:
    """Return the array with `new` in the place of each element that is `old`."""
    if array is None:
        return None
    return Array([new if is_equal else each for each, is_equal in _matches(array, old, normalize)], array.shape)
