"""The checks and the summary of the endurance run."""

from contextlib import closing
from random import Random

import pytest

import argosy
from argosy import dbapi
from argosy.bench.results.errors import BenchFailed
from tests.perf.endurance.clients import QueueWorker, Updater, initial_rows, scan_pairs
from tests.perf.endurance.samples import SUMMARIZED, summarize_fifths


def test_a_lost_write_is_noticed():
    with argosy.open(":memory:") as db:
        db.batch(initial_rows(1))
        updater = Updater(db, range(1), Random(1))
        checks = (updater.step, updater.verify, lambda: scan_pairs(db, 1))
        for check in checks:
            check()
        db.put(*next(initial_rows(1)))
        for check in checks:
            with pytest.raises(BenchFailed):
                check()


def test_a_lost_job_is_noticed():
    with closing(dbapi.connect(":memory:")) as connection:
        queue = QueueWorker(connection)
        queue.step()
        queue.verify()
        connection.execute("DELETE FROM jobs WHERE id = 7")
        connection.commit()
        with pytest.raises(BenchFailed, match="from 1 on"):
            queue.verify()


def test_fifths_weigh_samples_by_their_length_and_skip_unknown_figures():
    rows = [(1, 1, 40), (4, 3, 0), (8, 4, None), (16, 8, 5), (20, 4, 7)]
    samples = [{"at": at, "seconds": seconds} | dict.fromkeys(SUMMARIZED, value) for at, seconds, value in rows]
    assert [each["per_second"] for each in summarize_fifths(samples)] == [10, None, None, 5, 7]
