"""The scenarios that a mutant can name in place of a workload. Each is a function of the seed."""

import hypothesis

from tests.ranges.support import goal_checks
from tests.simulator import (
    deadline_scenarios,
    goal_scenarios,
    load_scenarios,
    loss_scenarios,
    outage_scenarios,
    rule_scenarios,
    test_counts,
    test_gets,
    test_large_transactions,
    test_lock_order,
    test_pins,
    upgrade_scenario,
    zone_scenarios,
)
from tests.simulator.faults import test_grants, test_relays
from tests.simulator.replication import test_steady, test_waves
from tests.simulator.runner.simulation import Simulation
from tests.simulator.storage import test_collection, test_ownership, test_sampling, test_slow_reads
from tests.txn.etcd.lock_workload import FreeLockWorkload
from tests.txn.evaluation import test_blocks
from tests.txn.gc import test_survey
from tests.txn.sequences.workload import SequenceWorkload
from tests.txn.watch.test_structures import test_buffer_delivers_each_change_once_whatever_the_replies as run_replies

SCENARIOS = {**load_scenarios.SCENARIOS, "upgrade": upgrade_scenario.rolling_upgrade, "pins": test_pins.run_pins}
SCENARIOS |= test_large_transactions.SCENARIOS | zone_scenarios.SCENARIOS | rule_scenarios.SCENARIOS
SCENARIOS |= goal_scenarios.SCENARIOS | goal_checks.SCENARIOS
SCENARIOS |= test_slow_reads.SCENARIOS | test_sampling.SCENARIOS | test_waves.SCENARIOS | test_steady.SCENARIOS
SCENARIOS |= test_ownership.SCENARIOS | outage_scenarios.SCENARIOS | deadline_scenarios.SCENARIOS
SCENARIOS |= test_lock_order.SCENARIOS | loss_scenarios.SCENARIOS
SCENARIOS["sequences"] = lambda seed: Simulation(seed, SequenceWorkload, 10.0).run()
SCENARIOS["free-locks"] = lambda seed: Simulation(seed, FreeLockWorkload, 10.0, large=False).run()
SCENARIOS["counts"] = lambda seed: Simulation(seed, test_counts.CountWorkload).run()
SCENARIOS["blocks"] = test_blocks.test_blocks_agree_with_scans_that_skip_nothing
SCENARIOS["gets"] = test_gets.run_gets
SCENARIOS["grants"] = test_grants.run_grants
SCENARIOS["relays"] = test_relays.run_with_relays
SCENARIOS["surveys"] = test_collection.run_with_slow_surveys
SCENARIOS["survey-pages"] = test_survey.run_interleavings
SCENARIOS["watch-replies"] = lambda seed: hypothesis.seed(seed)(run_replies)()
