"""Whole clusters on real files: what they hold after each crash, read and tell is just what it was to be."""

from contextlib import closing, nullcontext
from random import Random

import pytest

from argosy.node.protocol.events import GroupRecord, LogRecord, StateFlushed
from argosy.node.storage.log import wal
from argosy.node.storage.log.index import GroupLog, LogIndex
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore
from argosy.testing.checkers.history import Violation
from argosy.testing.runner.simulation import Simulation
from argosy.testing.sim.cluster import SYNC_SECONDS
from argosy.testing.sim.disk import SimDisk
from argosy.testing.sim.raft_safety import RaftSafetyChecker
from argosy.testing.sim.real_log_store import RealLogStore
from argosy.testing.sim.real_state_store import RealFileStats

SECONDS = 8.0
SEED, WORKLOAD = 2, "bank"
SILENT_SEED = 3  # a journal that lacks something opens here, and only what it gives back tells
TEARS = 6


@pytest.mark.parametrize(("seed", "workload"), [(1, "lists"), (2, "registers"), (SEED, WORKLOAD)])
def test_real_files_agree_with_what_is_durable(seed, workload, record_totals):
    simulation = Simulation(seed, workload, SECONDS, files=True)
    simulation.run()
    totals = simulation.totals()
    assert totals["recovered"] >= totals["starts"] >= totals["nodes"]
    assert totals["commits"] > 10
    assert totals["dumps"] > 0
    record_totals(totals)


def crashes(simulation):
    """Every node is killed once the clients are at work, and starts again."""

    def kill(node):
        if node.up:
            node.crash()
            node.restart()

    def begin():
        for place, node in enumerate(simulation.cluster.nodes):
            simulation.world.call_later(1.0 + place, lambda node=node: kill(node))

    simulation.world.call_later(5.0, begin)
    return simulation


def small(seed=SEED):
    return crashes(Simulation(seed, WORKLOAD, 4.0, nodes=3, faults=(), files=True))


def test_a_seed_has_one_history_whatever_the_files_take():
    totals = [small().run().totals() for _ in range(2)]
    assert totals[0] == totals[1]
    assert totals[0]["starts"] > 3


def test_a_journal_that_drops_the_last_piece_of_a_record_is_noticed(monkeypatch):
    plan = LogIndex._plan_record

    def forgetful(self, number, records):
        planned = plan(self, number, records)
        if planned.runs:
            planned.runs.pop()
        return planned

    monkeypatch.setattr(LogIndex, "_plan_record", forgetful)
    with pytest.raises(Violation, match=r"the journal of node|are torn"):
        small(SILENT_SEED).run()


def test_a_journal_that_cuts_too_much_is_noticed(monkeypatch):
    header = GroupLog.header

    def generous(self, origin):
        made = header(self, origin)
        return made._replace(base_index=made.base_index + 1) if self.segments and made.base_index else made

    monkeypatch.setattr(GroupLog, "header", generous)
    with pytest.raises(Violation, match=r"which nobody cut off|the journal of node"):
        small().run()


@pytest.mark.parametrize("outlives", [False, True])
def test_a_cut_that_outlives_its_log_is_noticed(outlives, monkeypatch, tmp_path):
    journal = RealLogStore(
        1, RaftSafetyChecker(), SimDisk(), lambda *_: None, lambda: 0.0, tmp_path, {}, Random(1), RealFileStats()
    )
    journal.recover()
    planned = LogStore._prepare_write

    def planted(self, record):
        cuts, work = dict(self._compactions), planned(self, record)
        self._compactions.update(cuts if outlives else {})
        return work

    monkeypatch.setattr(LogStore, "_prepare_write", planted)
    journal.compact(7, 5)
    journal.submit(LogRecord(1, [GroupRecord(7, destroyed=True)]))
    noticed = pytest.raises(Violation, match="would cut a later log of group 7 at 5") if outlives else nullcontext()
    with closing(journal._real), noticed:
        journal._finish_sync()


def test_a_state_that_forgets_a_deletion_is_noticed(monkeypatch):
    monkeypatch.setattr(StateStore, "delete", lambda self, head, tail: None)
    with pytest.raises(Violation, match="the state of node"):
        small().run()


def test_a_state_that_tells_more_than_it_has_committed_is_noticed(monkeypatch):
    on_durable = StateStore._on_durable

    def boastful(self, sequence, events):
        on_durable(self, sequence, events)
        for place, event in enumerate(events):
            if type(event) is StateFlushed:
                events[place] = StateFlushed(tuple((group, index + 1) for group, index in event.applied_indexes))

    monkeypatch.setattr(StateStore, "_on_durable", boastful)
    with pytest.raises(Violation, match=r"the state of node \d says Flushed"):
        small().run()


def torn(seed=SEED):
    """A node is killed again and again, each time with a record on its way to the disk."""
    simulation = Simulation(seed, WORKLOAD, 4.0, nodes=3, faults=(), ranges=1, files=True)
    node, world = simulation.cluster.nodes[0], simulation.world

    def kill():
        if simulation.workload.outcomes and node.log_store._syncing:
            node.crash()
            node.restart()
        if simulation.cluster.files.counts.torn < TEARS and node.start_count < 10 * TEARS:
            world.call_later(SYNC_SECONDS[0], kill)

    world.call_later(0.0, kill)
    return simulation


def test_a_write_that_a_crash_tore_is_dropped():
    assert torn().run().totals()["torn"] == TEARS


def test_a_journal_that_believes_a_torn_write_is_noticed(monkeypatch):
    monkeypatch.setattr(wal, "crc32", lambda _: 0)
    with pytest.raises(Violation, match=r"the journal of node|is torn"):
        torn().run()


def test_a_changed_bit_is_found_at_the_next_start():
    simulation = small()
    seen = []

    def rot():
        node = simulation.cluster.nodes[-1]
        hit = node.corrupt_disk(simulation.world.rng.randrange)
        node.has_latent_corruption = bool(hit)
        node.restart()
        seen.append((hit, node.dead))

    simulation.world.call_later(9.0, rot)
    simulation.run()
    assert seen == [(seen[0][0], True)]
