"""READ COMMITTED on a healthy cluster whose ranges split, merge and move."""

import pytest

from argosy.testing.sim import builder
from argosy.txn.client.context import DEFAULT_LIMITS
from argosy.txn.client.locks.held import HeldLocks
from argosy.txn.contention import service
from argosy.txn.contention.room import LOCKS_MAX
from tests.simulator.injectors.schedule import generate_schedule
from tests.simulator.runner import simulation
from tests.simulator.workloads.sql.row_locks import CONSTRAINT_STATES, UNRELATED_CHANGES, RowLockWorkload

BALANCING = dict.fromkeys(("split", "merge", "move leader", "move replica"), 1)


class HealthyWorkload(RowLockWorkload):
    """The workload without the four things that may cause a 40001, which therefore fails the run."""

    serializable_probability = loss_probability = 0.0
    lock_rooms = (LOCKS_MAX,)
    schema_changes = UNRELATED_CHANGES
    expected_states = ("40P01", "55P03", *CONSTRAINT_STATES)

    def _alter(self, session):
        # With a limit of one key, the read set becomes a span over the catalog, which includes the counter of ids.
        # CREATE TABLE then conflicts with its own allocation. The real limit keeps those keys apart.
        if session.database.limits == DEFAULT_LIMITS:
            yield from super()._alter(session)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(12))
def test_no_transaction_fails_to_serialize(seed, calm_network, monkeypatch):
    monkeypatch.setattr(simulation, "generate_schedule", lambda *given: generate_schedule(*given, BALANCING))
    monkeypatch.setattr(simulation, "SHORT_RETENTION_PROBABILITY", 0.0)
    monkeypatch.setattr(builder, "DEADLINE_SECONDS", (10.0,))
    totals = simulation.Simulation(seed, HealthyWorkload, nodes=4, ranges=4, seconds=40.0).run().totals()
    assert totals["committed"] > 100
    assert sum(totals.get(each, 0) for each in ("AdminSplit", "AdminMerge", "MoveLeader", "MoveReplica")) > 5


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("large", [False, True], ids=["recorded", "logged"])
def test_the_rules_hold_with_little_room_for_locks(large, monkeypatch):
    monkeypatch.setattr(RowLockWorkload, "lock_rooms", (4,))
    answers, has_room = [], service.has_room
    monkeypatch.setattr(service, "has_room", lambda *given: answers.append(has_room(*given)) or answers[-1])
    assert simulation.Simulation(0, RowLockWorkload, seconds=10.0, large=large).run().totals()["committed"]
    assert set(answers) == {False, True}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_the_rules_hold_with_barriers(seed, monkeypatch):
    monkeypatch.setattr(RowLockWorkload, "serializable_probability", 0.5)
    raised, want_barrier = [], HeldLocks.want_barrier
    monkeypatch.setattr(HeldLocks, "want_barrier", lambda *given: raised.append(want_barrier(*given)))
    for seconds in (15.0, 45.0, 135.0):  # On a slow network, a short run has few transactions.
        if not raised:
            assert simulation.Simulation(seed, RowLockWorkload, seconds=seconds, large=True).run().totals()["committed"]
    assert raised
