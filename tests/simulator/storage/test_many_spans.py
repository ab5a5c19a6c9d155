"""Scans of many spans under faults, splits and merges, checked against plain scans and by the MVCC model (rule R6)."""

from collections import Counter
from itertools import pairwise

import pytest

from argosy.testing.checkers.history import Violation
from argosy.txn.client.reads.spans import scan_pages
from tests.simulator.counts_support import CountWorkload
from tests.simulator.runner.simulation import Simulation


class SpansWorkload(CountWorkload):
    """The workload of counts, with the keys counted by their pages."""

    name = "many-spans"

    def _count(self, transaction):
        spans = list(pairwise([*self.keys[::4], b"l"]))
        count = 0
        while spans:
            pages = yield from scan_pages(transaction, spans, None, reverse=False)
            count += sum(len(each.rows) for each in pages)
            spans = [(page.resume_key, end) for page, (_, end) in zip(pages, spans, strict=True) if page.resume_key]
        return count

    def _compare(self, transaction, start, end):
        spans = [(start, end), *(tuple(self.rng.choices(self.keys, k=2)) for _ in range(8))]
        reverse = self.rng.random() < 0.5
        pages = yield from scan_pages(transaction, spans, self.rng.choice((None, 1, 3)), reverse)
        rows = yield from transaction.scan(b"k", b"l", reverse=reverse)
        for span, page in zip(spans, pages, strict=True):
            first, last = (page.resume_key or span[0], span[1]) if reverse else (span[0], page.resume_key or span[1])
            if page.rows != [row for row in rows if first <= row[0] < last]:
                raise Violation(f"the first page of {span} is {page}, but a scan returned {rows}")


def run_spans(seed):
    return Simulation(seed, SpansWorkload, 20.0).run()


@pytest.mark.long
def test_pages_agree_with_scans_under_faults():
    totals = Counter()
    for seed in range(4):
        totals.update(run_spans(seed).totals())
    assert totals["committed"] and totals["aborted"] and totals["faults"]
    assert totals["AdminSplit"] and totals["AdminMerge"]
