"""Tests of the span index and the change buffer against simple models."""

from hypothesis import given
from hypothesis import strategies as st

from argosy.txn.watch.buffer import ChangeBuffer, Reply
from argosy.txn.watch.messages import ChangesResponse
from argosy.txn.watch.span_index import SpanIndex

KEYS = [b"\x10%d" % number for number in range(6)]
SPANS = st.lists(st.sampled_from(KEYS), min_size=2, max_size=2, unique=True).map(sorted).map(tuple)
INTERVALS = st.lists(st.integers(0, 6), min_size=2, max_size=2, unique=True).map(sorted)
ROWS = [(timestamp, key, b"v", None, b"t") for timestamp in range(1, 7) for key in KEYS[:-1]]


@given(st.lists(SPANS, max_size=25))
def test_span_index_finds_the_spans_of_a_key(toggled):
    index, spans = SpanIndex(), set()
    for span in toggled:
        if span in spans:
            index.remove(*span)
        else:
            index.add(*span, span)
        spans ^= {span}
        for key in KEYS:
            assert sorted(index.containing(key)) == sorted(each for each in spans if each[0] <= key < each[1])


@given(st.lists(st.tuples(SPANS, INTERVALS), max_size=25), st.sampled_from((0, 1_000, 1_000_000)))
def test_buffer_delivers_each_change_once_whatever_the_replies(replies, bytes_max):
    buffer = ChangeBuffer(KEYS[0], KEYS[-1], 0, bytes_max)
    for (start, end), (after, resolved) in [*replies, ((KEYS[0], KEYS[-1]), (0, 6))]:
        rows = tuple(row for row in ROWS if start <= row[1] < end and after < row[0] <= resolved)
        buffer.accept(Reply(ChangesResponse(start, end, after, resolved, rows)))
        buffer.release()
        assert buffer.pending_bytes <= bytes_max or len(buffer._pending) == 1
    delivered = [(batch.timestamp, each.key) for run, _ in buffer.ready for batch in run for each in batch.changes]
    assert delivered == [(row[0], row[1][1:]) for row in ROWS] and buffer.pending_bytes == 0
