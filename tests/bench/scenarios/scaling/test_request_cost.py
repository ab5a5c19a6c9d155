"""Tests of the scale benchmark: its bottleneck diagnosis, and the comparison of two cluster sizes."""

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.results.statistics import RunResult
from argosy.bench.scenarios.scaling.request_cost import BOTTLENECKS, ScaleParams, _result_row, bottleneck, scaling_ratio


@pytest.mark.parametrize(
    ("nodes", "load", "others", "expected"),
    [(1.6, 0.3, 0.05, "cores"), (1.0, 0.3, 0.6, "others"), (0.5, 0.2, 0.1, "waiting"), (0.5, 0.2, 0.9, "waiting")],
)
def test_bottleneck_is_derived_from_core_usage(nodes, load, others, expected):
    assert bottleneck(nodes, load, others, cores=2) == expected
    assert expected in BOTTLENECKS


def test_row_reports_core_usage_and_requests_per_cpu_second():
    runs = [RunResult(1_000, 1.0, [100.0] * 1_000, [500.0, 500.0], 0.2, others) for others in (0.1, 0.2, 0.7)]
    result = _result_row(ScaleParams(), 2, runs, [2, 2])
    assert (result["per_cpu_second"], result["runs"]["per_cpu_second"]) == (1_000, [1_000] * 3)
    assert (result["cores_of_nodes"], result["cores_of_load"], result["cores_of_others"]) == (1.0, 0.2, 0.2)
    assert (result["shape"]["nodes"], result["leaders_per_node"]) == (2, [2, 2])


def test_load_per_node_is_equal_for_every_size():
    params = ScaleParams(connections=8, inflight=4, ranges=2)
    assert [(params.for_size(nodes).connections, params.for_size(nodes).ranges) for nodes in (1, 3, 9)] == [
        (8, 2),
        (24, 6),
        (72, 18),
    ]


def row(nodes, per_cpu_second):
    shape, runs = {"nodes": nodes, "inflight": 4}, {"per_cpu_second": per_cpu_second}
    return {"operation": "scale-put", "shape": shape, "per_cpu_second": per_cpu_second[1], "runs": runs}


def test_sizes_are_compared_by_requests_per_cpu_second():
    result = scaling_ratio(row(9, [80, 90, 100]), row(3, [90, 100, 120]))
    assert (result["ratio"], result["shape"]) == ("9/3 nodes", {"inflight": 4})
    assert (result["per_cpu_second"], result["per_cpu_second_min"], result["per_cpu_second_max"]) == (0.9, 0.67, 1.11)


@pytest.mark.parametrize("sizes", ["", "0", "3,,5", "three", "3,10"])
def test_invalid_sizes_are_a_usage_error(sizes):
    assert CliRunner().invoke(main, ["scale", "--nodes", sizes]).exit_code == 2
