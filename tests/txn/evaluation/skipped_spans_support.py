"""The helpers that test_skipped_spans.py shares with other tests."""

from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.evaluation import read
from argosy.txn.evaluation.blocks import count_span

FIRST, LAST, TXN = USER_SPACE, USER_SPACE + b"z", b"t" * 16


def key(number):
    return USER_SPACE + b"%05d" % number


def scan(machine, read_ts, reverse=False, limit=0, first=FIRST, last=LAST):
    return read.scan_span(machine, first, last, read_ts, limit, 0, reverse)


def count_whole_spans(machine, first, last, read_ts):
    """Return the number of values or the intent in the way, and the number of steps."""
    total = steps = 0
    while first is not None:
        found, page = count_span(machine, first, last, read_ts)
        first, total, steps = page.resume_key, total + found, steps + 1
        if page.intent is not None:
            return page.intent, steps
    return total, steps
