"""Tests of `Interner`: equal values become one object, and the table stays bounded."""

from argosy.node.base.intern import INTERNED_MAX, Interner


def test_equal_values_share_one_object() -> None:
    interner = Interner[tuple[int, ...]]()
    first, second = tuple(range(2)), tuple(range(2))
    assert first is not second
    assert interner.intern(first) is first
    assert interner.intern(second) is first


def test_interner_size_is_bounded() -> None:
    interner = Interner[int]()
    for value in range(3 * INTERNED_MAX):
        assert interner.intern(value) == value
        assert len(interner._values) <= INTERNED_MAX
