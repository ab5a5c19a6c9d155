"""Sections on throughput and cost by cluster size."""

from argosy.bench.results.console import ProgressFn
from argosy.bench.scenarios.scaling import request_cost
from argosy.bench.suite.section import LATENCY_COLUMNS, RUN_SECONDS, RUNS, RowBatches, Section, single_row_batches


def _run_scale(seed: int, progress: ProgressFn) -> RowBatches:
    yield from single_row_batches(
        request_cost.run(request_cost.ScaleParams(seconds=RUN_SECONDS, runs=RUNS, seed=seed), progress)
    )


SECTIONS = (
    Section(
        "scale",
        "Scaling with cluster size",
        (
            "Clusters of 1, 3, 5, 7 and 9 node processes have two ranges per node. Every range has three "
            "replicas (one in the single-node cluster), and the leaders are spread over all nodes. The load "
            "is single-key puts of 100 bytes. Each node adds 16 connections with 16 requests in flight on "
            "each, so the load per node is constant.",
            "All nodes and the load generator share the cores of one machine, so throughput cannot grow "
            "with the cluster here: nine nodes have as many cores as one. The main metric is therefore "
            "requests per CPU second of all nodes together, which shows whether a request costs more in a "
            "larger cluster. With a core or machine per node, throughput would follow this metric. The "
            "single node is not comparable with the other sizes, because it writes each put once instead of "
            "three times.",
        ),
        {
            "ratio": "ratio",
            "nodes": "nodes",
            "per_cpu_second": "requests per CPU second of the nodes",
            "per_second": "per second, median",
            **LATENCY_COLUMNS,
            "cpu_us_per_request": "CPU µs per request, by node",
            "cores_of_nodes": "cores: nodes",
            "cores_of_load": "cores: load",
            "cores_of_others": "cores: others",
            "leaders_per_node": "leaders per node",
            "limit": "bottleneck",
        },
        60.0,
        _run_scale,
        "scale",
    ),
)
