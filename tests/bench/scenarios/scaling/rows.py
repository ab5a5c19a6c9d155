"""Canned result rows of the scaling benchmarks."""

from argosy.bench.harness.steady.load import LoadSample
from argosy.bench.harness.steady.sources import LoadSpec
from argosy.bench.scenarios.elasticity import summarize
from argosy.bench.scenarios.scaling.measurement import result_row
from argosy.bench.scenarios.scaling.throughput import ratio_rows


def measured_row(client: str, workload: str, nodes: int, rates: list[float]) -> dict:
    samples = [LoadSample(1.0, rate, [100.0, 200.0], 0, [0.1] * nodes, [0.2], 0.0) for rate in rates]
    return result_row(LoadSpec(client, workload, "", 8 * nodes, 2 * nodes), nodes, 0.1, samples)


def realistic_row(nodes: int, rate: float) -> dict:
    row = measured_row("library", "put", nodes, [rate, rate])
    row["shape"] |= {"realistic": True, "ranges": 32 * nodes}
    row |= {"half_load_per_second": 500, "half_load_p50_us": 30_000, "half_load_p99_us": 90_000}
    row |= {"half_load_limited_by_load": False, "uncapped_limited_by_load": False}
    return row | {"uncapped_p50_us": 4_000, "uncapped_p99_us": 9_000, "retries": 7, "elections": 1}


def scaling_rows() -> list[dict]:
    rows = [
        measured_row("library", workload, nodes, [900.0 * nodes, 1_100.0 * nodes])
        for nodes in (1, 3, 7, 9)
        for workload in ("put", "transfer")
    ]
    rows += [measured_row("etcd", "put", members, [1_500.0, 1_300.0]) for members in (3, 7)]
    return rows + ratio_rows(rows)


def timeline(*points: tuple[int, int]) -> list[dict]:
    """Return one point per second from (throughput, moved leaders) pairs."""
    return [
        {
            "at": float(at),
            "per_second": rate,
            "failed": 0,
            "machine_fraction": 0.5,
            "leaders_moved": moved,
            "replicas_moved": 3 * moved,
        }
        for at, (rate, moved) in enumerate(points, 1)
    ]


def elasticity_row() -> dict:
    points = timeline((90, 0), (110, 0), (70, 0), (150, 1), (180, 2), (190, 2), (210, 2))
    shape = {"nodes": 3, "added": 3, "ranges": 4, "share": 0.1}
    return {"peer": "argosy", "operation": "elasticity", "shape": shape, "timeline": points, **summarize(points, 2)}


def simulated_rows() -> list[dict]:
    figures = {"per_second_per_node": 6_000, "cores_of_placement_driver": 0.1, "cores_of_placement_node": 0.9}
    return [{"operation": "simulated-put", "shape": {"nodes": nodes}, **figures} for nodes in (16, 64)]
