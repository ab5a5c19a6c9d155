"""Random writes between the pages of surveys, on a leader and on a follower that restarts (rules GC1 and GC3)."""

from itertools import count
from random import Random

import pytest

from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.statistics import EMPTY_SUMMARY, RangeStatistics
from argosy.testing.sim.summaries import check_summary, exact_summary
from argosy.txn.gc import survey
from argosy.txn.requests.gc import BeginSurvey, EndSurvey, RemoveGarbage
from tests.txn.support.range_leader import TXN_1, make_leader

KEYS = [USER_SPACE + b"%d" % number for number in range(5)]


class Replicas:
    def __init__(self, seed):
        self.rng = Random(seed)
        self.machines = [make_leader(), make_leader()]
        self.clock = count(10)
        self.intents = {}

    def apply(self, command):
        return [command.apply(each, 0, 0, ()) for each in reversed(self.machines)][-1].reply

    def write(self, key):
        rng, ts = self.rng, next(self.clock)
        value = rng.choice((None, b"v" * rng.randrange(50)))
        if key in self.intents:
            call = "resolve_intent", key, self.intents.pop(key).txn_id, rng.choice((0, ts, ts))
        elif rng.random() < 0.6:
            start_ts = rng.choice([ts, *(each.start_ts for each in self.intents.values())])
            self.intents[key] = Intent(key, b"%016d" % start_ts, start_ts, 0, ts, key, (), False)
            call = "put_intent", self.intents[key], value
        elif rng.random() < 0.3:
            call = "put_rollback_record", key, b"%016d" % ts, ts
        else:
            call = "put_version", encode_key(key), ts, bytes(16), value
        for machine in self.machines:
            getattr(machine.mvcc, call[0])(*call[1:])

    def disturb(self):
        while self.rng.random() < 0.5:
            self.write(self.rng.choice(KEYS))
        if self.rng.random() < 0.1:
            follower = self.machines[1].mvcc
            follower.statistics = RangeStatistics(follower.statistics.summary())
        for machine in self.machines:
            check_summary("a replica", machine.mvcc.statistics.summary(), machine.mvcc.view.scan(*machine.span()))

    def survey(self, between_steps):
        now = next(self.clock)
        safe_point = min([now, *(each.start_ts for each in self.intents.values())]) - self.rng.randint(1, 5)
        scan = survey.Survey(self.machines[0], self.apply(BeginSurvey(now, safe_point)).newest_write)
        while not scan.is_done:
            between_steps()
            if keys := scan.next_page():
                between_steps()
                self.apply(RemoveGarbage(tuple(keys), 1_000))
        between_steps()
        self.apply(EndSurvey(now, scan.found.pack()))
        between_steps()
        assert self.machines[0].mvcc.statistics.summary().oldest_garbage > safe_point


def run_interleavings(seed):
    replicas = Replicas(seed)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(survey, "PAGE_BYTES", (1 + seed % 4) * survey.ROW_COST_BYTES)
        for _ in range(6):
            replicas.survey(replicas.disturb)
        for key in list(replicas.intents):
            replicas.write(key)
        for _ in range(2):
            replicas.survey(lambda: None)
    for machine in replicas.machines:
        summary, exact = machine.mvcc.statistics.summary(), exact_summary(machine.mvcc.view.scan(*machine.span()))
        assert summary._replace(newest_write=0) == exact._replace(newest_write=0)


@pytest.mark.extended
def test_summaries_stay_safe_and_become_exact():
    for seed in range(300):
        run_interleavings(seed)


def test_summary_covers_an_intent_that_is_written_behind_the_survey():
    statistics = RangeStatistics(EMPTY_SUMMARY._replace(oldest_intent=10))  # A restart leaves one intent uncounted.
    statistics.begin_survey(1)
    statistics.add_intents(TXN_1, start_ts=10, count=1)
    statistics.remove_intents(start_ts=10, count=1)  # The uncounted intent is resolved before the survey reaches it.
    statistics.end_survey(1, EMPTY_SUMMARY)
    assert statistics.summary().oldest_intent == 10


def test_summary_covers_a_value_whose_intent_commits_after_the_survey():
    replicas = Replicas(seed=0)
    mvcc, key = replicas.machines[0].mvcc, KEYS[0]
    mvcc.put_version(encode_key(key), 1, bytes(16), b"old")
    mvcc.put_intent(Intent(key, TXN_1, 20, 0, 20, key, (), False), b"new")
    replicas.survey(lambda: None)
    mvcc.resolve_intent(key, TXN_1, 20)
    assert mvcc.statistics.summary().oldest_garbage <= 20
