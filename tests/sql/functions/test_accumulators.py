"""The work of aggregates that keep their input must not depend on how that input is split into batches."""

import tracemalloc

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.functions.aggregate import accumulator_factory
from argosy.sql.functions.limits import TEXT_CHARS_MAX

PART = "1" * 500


@pytest.mark.parametrize(
    ("name", "separator", "value"),
    [
        ("string_agg", ",", PART),
        ("group_concat", None, (PART, ",")),
        ("array_agg", None, (PART,)),
        ("json_agg", None, PART),
        ("json_group_object", None, f'"k": {PART}'),
    ],
    ids=["string_agg", "group_concat", "array_agg", "json_agg", "json_group_object"],
)
def test_a_batch_does_not_copy_the_earlier_input(name, separator, value):
    state = accumulator_factory(name, False, separator)()
    state.update([value] * 1_000)
    tracemalloc.start()
    try:
        state.update([value])
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < 100 * len(PART)


def test_string_agg_counts_its_separators_towards_the_limit():
    state = accumulator_factory("string_agg", False, "--")()
    state.update(["a" * (TEXT_CHARS_MAX - 5), "b"])
    assert state.result().endswith("a--b")
    state.update([""])
    assert len(state.result()) == TEXT_CHARS_MAX
    with pytest.raises(SqlError, match="exceeds the limit"):
        state.update([""])
