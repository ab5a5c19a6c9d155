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


def test_an_overdue_stage_says_how_late_it_is_and_promises_no_end():
    now, lines = 0.0, []
    countdown = Countdown([Stage(60), Stage(120)], lambda: now)
    for now in (30.0, 360.0):  # noqa: B007
        countdown.added_to(lines.append)("run")
    countdown.end_stage()
    now += 420.0
    countdown.added_to(lines.append)("run")
    assert lines == [
        "run (about 2 min left)",
        "run (5 min behind the estimate; over 2 min left)",
        "run (5 min behind the estimate)",
    ]


@pytest.mark.extended
def test_no_line_of_the_plot_crosses_a_label():
    from argosy.bench.plots.scaling import plot_throughput

    rates = {3: [900.0, 1100.0], 6: [1700.0, 1750.0], 9: [2000.0, 2400.0]}
    rows = [measured_row("library", "put", nodes, runs) for nodes, runs in rates.items()]
    figure = plot_throughput([*rows, *(measured_row("etcd", "put", nodes, [1200.0, 1250.0]) for nodes in (3, 7))])
    figure.draw_without_rendering()
    (axes,) = figure.axes
    paths = [each.get_path() for each in axes.lines]
    paths += [path for each in axes.containers for path in each.lines[2][0].get_paths()]
    assert len(axes.texts) == 5
    for label in axes.texts:
        box = label.get_window_extent().transformed(axes.transData.inverted())
        assert not [each for each in paths if each.intersects_bbox(box, filled=False)], label


@pytest.mark.extended
def test_plot_shows_linear_growth_and_the_interval_of_each_point():
    from argosy.bench.plots.scaling import plot_throughput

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
