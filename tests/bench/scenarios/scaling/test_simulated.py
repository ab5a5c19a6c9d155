"""Tests that the simulated cluster reproduces its calibration, and that costs slow it down."""

from dataclasses import replace

import pytest

from argosy.bench.scenarios.simulated import run as simulated
from argosy.bench.scenarios.simulated.calibration import RealCosts
from argosy.bench.scenarios.simulated.cluster import CostModel, MeteredCluster

PARAMS = simulated.SimulatedParams(inflight=16)


@pytest.fixture(autouse=True)
def short_windows(monkeypatch):
    monkeypatch.setattr(simulated, "PUTS_MIN", 800)


def test_three_simulated_nodes_have_the_real_cost():
    costs = simulated.fit_costs(RealCosts(put_us=150.0, timestamp_us=20.0), PARAMS)
    row = simulated.simulate(3, costs, PARAMS, lambda text: None)
    assert row["simulated"] is True
    assert row["cpu_us_per_request_all"] == pytest.approx(150, rel=0.1)


def test_nodes_cannot_do_more_work_than_their_cores_allow():
    row = simulated.simulate(5, CostModel(frame_us=100.0, byte_us=2.0), PARAMS, lambda text: None)
    assert 0.5 < row["per_second_per_node"] * row["cpu_us_per_request_all"] / 1e6 <= 1.05
    assert 0 < row["placement_driver_share"] < 0.2


def test_node_of_the_oracle_does_nothing_else_in_a_large_cluster():
    row = simulated.simulate(5, CostModel(100.0, 2.0), replace(PARAMS, apart_from=5), lambda text: None)
    assert row["shape"]["oracle_apart"]
    assert row["cores_of_placement_node"] < row["cores_of_median_node"] / 4


def test_timestamp_request_costs_two_frames_and_no_bytes():
    cluster = MeteredCluster(4, 1, lambda text: None, oracle_apart=True)
    cluster.start(4)
    oracle = cluster.measure(CostModel(10.0, 0.1), 200).work[0]
    assert oracle["further_bytes"] < oracle["bytes"] / 20


def test_limit_is_where_timestamp_requests_fill_a_core():
    row = {"shape": {"nodes": 11, "inflight": 1}, "timestamp_requests_per_second": 5_000}
    assert simulated.limit_row(row, RealCosts(100.0, 20.0))["limit_nodes"] == 100
