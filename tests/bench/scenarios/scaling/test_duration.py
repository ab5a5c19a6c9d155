"""Tests of the scaling benchmark's estimate of its duration, and of the intervals in its plot."""

import pytest

from argosy.bench.scenarios.scaling.duration import Countdown, Stage, stages
from argosy.bench.scenarios.scaling.measurement import ScalingParams
from tests.bench.scenarios.scaling.rows import measured_row


def test_stages_follow_the_runs_and_the_rounds_that_may_be_added():
    params = ScalingParams((3, 9), workloads=("put", "tpcc", "transfer", "tpcc-auto"), etcd_sizes=(), realistic=True)
    _, put, transfer, tpcc = stages(params)
    assert put == Stage((3 + 2) * 2 * (1 + 1 + 3))
    assert transfer.seconds > 3 * put.seconds
    assert tpcc.seconds > 3 * params.settle
    _, put = stages(ScalingParams((3, 9), workloads=("put",), etcd_sizes=(), extra_seconds=25))
    assert put == Stage(30, 30)


def test_remaining_time_falls_within_a_stage_and_is_corrected_at_its_end():
    now = 0.0
    countdown = Countdown([Stage(60), Stage(120, 120)], lambda: now)
    assert countdown.remaining() == "3 min to 5 min"
    now = 500.0
    assert countdown.remaining() == "2 min to 4 min"
    countdown.end_stage()
    now += 200.0
    assert countdown.remaining() == "10 s to 40 s"
    countdown.end_stage()
    assert countdown.remaining() == "about 10 s"


@pytest.mark.extended
def test_plot_shows_linear_growth_and_the_interval_of_each_point():
    from argosy.bench.suite.plots.scaling import plot_throughput

    rates = {1: [100.0], 4: [90.0, 100.0, 110.0], 8: [140.0, 160.0, 180.0]}
    (axes,) = plot_throughput([measured_row("library", "put", nodes, runs) for nodes, runs in rates.items()]).axes
    (line,) = [each for each in axes.lines if each.get_label() == "linear growth from 4 nodes"]
    assert line.get_xydata().tolist() == [[4, 100], [8, 200]]
    bars = [each.lines[2][0].get_segments()[0][:, 1].round().tolist() for each in axes.containers]
    assert bars == [[75, 125], [110, 210]]


def test_unlimited_extra_seconds_give_only_a_lower_bound():
    limited, unlimited = (ScalingParams(sizes=(3, 9), extra_seconds=each) for each in (0.0, float("inf")))
    least = Countdown(stages(limited), lambda: 0.0).remaining().removeprefix("about ")
    assert Countdown(stages(unlimited), lambda: 0.0).remaining() == f"at least {least}"
