"""Simulated clusters on real files, whose contents, reads and events must agree with the simulated disk."""

from contextlib import closing, nullcontext
from dataclasses import replace
from random import Random

import pytest

from argosy.node.protocol.events import GroupRecord, LogRecord, StateFlushed
from argosy.node.storage.log import wal
from argosy.node.storage.log.index import GroupLog
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore
from argosy.testing.checkers.history import Violation
from argosy.testing.sim import cluster
from argosy.testing.sim.cluster import SYNC_SECONDS
from argosy.testing.sim.disk import SimDisk
from argosy.testing.sim.raft_safety import RaftSafetyChecker
from tests.simulator.real_files.log_store import RealLogStore
from tests.simulator.real_files.state_store import RealFileStats
from tests.simulator.runner.simulation import Simulation

SECONDS = 8.0
SEED, WORKLOAD = 2, "bank"
TORN_WRITES = 6
LOG_MISMATCH = "the log store of node|the recovered log of group"


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("seed", "workload"), [(1, "lists"), (2, "registers"), (SEED, WORKLOAD)])
def test_real_files_agree_with_the_simulated_disk(seed, workload, record_totals):
    simulation = Simulation(seed, workload, SECONDS, files=True)
    simulation.run()
    totals = simulation.totals()
    assert totals["recovered"] >= totals["starts"] >= totals["nodes"]
    assert totals["commits"] > 10
    assert totals["dumps"] > 0
    record_totals(totals)


@pytest.mark.longest
def test_large_values_are_flushed_when_the_simulation_decides():
    totals = Simulation(1002, "blobs", 3.0, faults=(), files=True).run().totals()
    assert totals["commits"] > 0


def with_crashes(simulation):
    """Schedule one kill and restart of every node, after the clients have started."""

    def kill(node):
        if node.up:
            node.crash()
            node.restart()

    def begin():
        for position, node in enumerate(simulation.cluster.nodes):
            simulation.world.call_later(1.0 + position, lambda node=node: kill(node))

    simulation.world.call_later(5.0, begin)
    return simulation


def short_run():
    return with_crashes(Simulation(SEED, WORKLOAD, 4.0, nodes=3, faults=(), files=True))


@pytest.mark.long
def test_history_does_not_depend_on_real_io_timing():
    totals = [short_run().run().totals() for _ in range(2)]
    assert totals[0] == totals[1]
    assert totals[0]["starts"] > 3


@pytest.mark.long
def test_log_store_that_loses_an_entry_is_detected(monkeypatch):
    recover = LogStore.recover

    def drop_last_entries(self):
        return {group_id: replace(log, entries=log.entries[:-1]) for group_id, log in recover(self).items()}

    monkeypatch.setattr(LogStore, "recover", drop_last_entries)
    monkeypatch.setattr(cluster, "MEMTABLE_FLUSH_SECONDS", (60.0,))  # No log is compacted before its node is killed.
    with pytest.raises(Violation, match=r"the recovered log of group .* continues after"):
        short_run().run()


@pytest.mark.long
def test_log_store_that_compacts_too_much_is_detected(monkeypatch):
    header = GroupLog.header

    def overcompact(self, sequence):
        original = header(self, sequence)
        return (
            original._replace(base_index=original.base_index + 1) if self.segments and original.base_index else original
        )

    monkeypatch.setattr(GroupLog, "header", overcompact)
    with pytest.raises(Violation, match=f"which was never requested|{LOG_MISMATCH}"):
        short_run().run()


@pytest.mark.parametrize("outlives", [False, True])
def test_compaction_that_outlives_its_log_is_detected(outlives, monkeypatch, tmp_path):
    log_store = RealLogStore(
        1, RaftSafetyChecker(), SimDisk(), lambda *_: None, lambda: 0.0, tmp_path, {}, Random(1), RealFileStats()
    )
    log_store.recover()
    planned = LogStore._prepare_write

    def keep_compactions(self, record):
        compactions, work = dict(self._compactions), planned(self, record)
        self._compactions.update(compactions if outlives else {})
        return work

    monkeypatch.setattr(LogStore, "_prepare_write", keep_compactions)
    log_store.compact(7, 5)
    log_store.submit(LogRecord(1, [GroupRecord(7, destroyed=True)]))
    expectation = (
        pytest.raises(Violation, match="would compact a later log of group 7 up to 5") if outlives else nullcontext()
    )
    with closing(log_store._real), expectation:
        log_store._finish_sync()


def test_state_store_that_ignores_a_delete_is_detected(monkeypatch):
    monkeypatch.setattr(StateStore, "delete", lambda self, prefix, suffix: None)
    with pytest.raises(Violation, match="the state store of node"):
        short_run().run()


def test_state_store_that_overstates_its_durable_index_is_detected(monkeypatch):
    on_durable = StateStore._on_durable

    def overstate(self, sequence, events):
        on_durable(self, sequence, events)
        for position, event in enumerate(events):
            if type(event) is StateFlushed:
                events[position] = StateFlushed(tuple((group, index + 1) for group, index in event.applied_indexes))

    monkeypatch.setattr(StateStore, "_on_durable", overstate)
    with pytest.raises(Violation, match=r"the state store of node \d reported StateFlushed"):
        short_run().run()


def torn(seed=SEED):
    """Return a simulation that kills one node repeatedly, each time during the sync of a log record."""
    simulation = Simulation(seed, WORKLOAD, 4.0, nodes=3, faults=(), ranges=1, files=True)
    node, world = simulation.cluster.nodes[0], simulation.world

    def kill():
        if simulation.workload.outcomes and node.log_store._syncing:
            node.crash()
            node.restart()
        if simulation.cluster.files.counts.torn < TORN_WRITES and node.start_count < 10 * TORN_WRITES:
            world.call_later(SYNC_SECONDS[0], kill)

    world.call_later(0.0, kill)
    return simulation


@pytest.mark.long
def test_torn_write_is_discarded():
    assert torn().run().totals()["torn"] == TORN_WRITES


@pytest.mark.long
def test_log_store_that_accepts_a_torn_write_is_detected(monkeypatch):
    monkeypatch.setattr(wal, "crc32", lambda _: 0)
    with pytest.raises(Violation, match=f"{LOG_MISMATCH}|was reported corrupt"):
        torn().run()


@pytest.mark.long
def test_flipped_bit_is_detected_at_the_next_start():
    simulation = short_run()
    outcomes = []

    def corrupt():
        node = simulation.cluster.nodes[-1]
        location = node.corrupt_disk(simulation.world.rng.randrange)
        node.has_latent_corruption = bool(location)
        node.restart()
        outcomes.append((location, node.dead))

    simulation.world.call_later(9.0, corrupt)
    simulation.run()
    assert outcomes == [(outcomes[0][0], True)]
