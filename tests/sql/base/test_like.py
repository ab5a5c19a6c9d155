"""Tests of LIKE against a backtracking reference matcher, and with patterns that make backtracking slow."""

from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.values import like


def reference_like(value: str, pattern: str) -> bool:
    if not pattern:
        return not value
    if pattern[0] == "%":
        return any(reference_like(value[start:], pattern[1:]) for start in range(len(value) + 1))
    return bool(value) and pattern[0] in ("_", value[0]) and reference_like(value[1:], pattern[1:])


@given(st.text("ab\n", max_size=8), st.text("ab\n%_", max_size=6))
def test_like_matches_the_reference_matcher(value, pattern):
    assert like(value, pattern) == reference_like(value, pattern)


def test_pathological_patterns_finish_quickly():
    assert not like("a" * 5_000, "%a" * 40 + "%b")
    assert not like("a" * 5_000, "%a_" * 40 + "b_%c")


def test_escaped_wildcard_matches_literally():
    assert like("100%", "%0!%", "!")
    assert not like("1000", "%0!%", "!")
