"""Equal values become one object, and what nobody holds any more is not kept for ever."""

from argosy.node.base.intern import INTERNED_MAX, Interner


def test_equal_values_are_one_object() -> None:
    shared = Interner[tuple[int, ...]]()
    first, second = tuple(range(2)), tuple(range(2))
    assert first is not second
    assert shared.intern(first) is first
    assert shared.intern(second) is first


def test_so_many_are_remembered_and_no_more() -> None:
    shared = Interner[int]()
    for value in range(3 * INTERNED_MAX):
        assert shared.intern(value) == value
        assert len(shared._values) <= INTERNED_MAX
