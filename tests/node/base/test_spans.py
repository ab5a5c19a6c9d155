"""Tests of `SpanSet` against a plain set of keys."""

from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.spans import SpanSet

KEYS = [bytes([number]) for number in range(12)]
SPANS = st.tuples(st.sampled_from(KEYS), st.sampled_from(KEYS))


def keys_of(spans):
    return {key for key in KEYS for start, end in spans if start <= key < end}


@given(st.lists(SPANS), SPANS.filter(lambda span: span[0] < span[1]))
def test_span_set_holds_exactly_the_added_keys(added, window):
    spans = SpanSet()
    for span in added:
        spans.add(*span)
    bounds = [bound for span in spans.spans() for bound in span]
    assert bounds == sorted(set(bounds))
    assert keys_of(spans.spans()) == keys_of(added) == {key for key in KEYS if spans.containing(key)}
    assert keys_of(spans.intersection(*window)) == keys_of(added) & keys_of([window])
    assert all(start < end for start, end in spans.intersection(*window))
