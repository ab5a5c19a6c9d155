"""The result rows of `argosy bench cost`."""

from collections.abc import Iterator, Sequence
from statistics import median_low

from argosy.bench.results.console import ProgressFn
from argosy.bench.results.environment import IS_COMPILED
from argosy.bench.results.statistics import ResultRow
from argosy.bench.scenarios.cost.bulk import measure_bulk
from argosy.bench.scenarios.cost.embedded import measure_operations, measure_start
from argosy.bench.scenarios.cost.load import LoadMeter, SpreadMeter
from argosy.bench.scenarios.cost.meter import Cost, CostMeter
from argosy.bench.scenarios.cost.operations import Operations
from argosy.bench.scenarios.cost.sharded import ShardedMeter
from argosy.bench.scenarios.cost.sql_client import SqlClient
from argosy.gateway.base.log import node_log

WARM_UP_RUNS = range(1, 3)
MEASURED_RUNS = range(3, 8)  # Their median leaves out the node's periodic work, which falls into only some of them.
FIELDS = [each for each in Cost._fields if not (IS_COMPILED and each.endswith("_calls"))]


def run(progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the counts of each operation."""
    progress("loading the tables")
    meter = CostMeter()
    with node_log(as_json=False) as log:
        yield from _measure(meter, Operations(meter.database, SqlClient(meter.database, log)))
        progress("indexing and deleting rows")
        meter = CostMeter()
        for name, cost in measure_bulk(meter, SqlClient(meter.database, log)).items():
            yield {"operation": name} | {field: getattr(cost, field) for field in FIELDS}
        if not IS_COMPILED:
            progress("sharding the tables over three nodes")
            sharded = ShardedMeter()
            costs = sharded.measure_all(Operations(sharded.database, SqlClient(sharded.database, log)))
            yield from ({"operation": f"{name}-sharded", **each._asdict()} for name, each in costs.items())
    if not IS_COMPILED:
        progress("running concurrent clients on three nodes")
        yield {"operation": "put-1-range", **LoadMeter(ranges=1).measure_puts()._asdict()}
        yield {"operation": "put-100-ranges", **LoadMeter(ranges=100).measure_puts()._asdict()}
        yield {"operation": "transfer-2-ranges", **LoadMeter(ranges=2).measure_transfers()._asdict()}
        progress("running an embedded database")
        for name, calls in measure_operations():
            yield {"operation": name, **calls._asdict()}
        yield {"operation": "open-put-close", **measure_start()._asdict()}


def run_sizes(sizes: Sequence[int], progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield the counts of a put and a transfer on clusters of these sizes."""
    for name, measure in (("put", SpreadMeter.measure_puts), ("transfer", SpreadMeter.measure_transfers)):
        for nodes in sizes:
            progress(f"placing the ranges of {nodes} nodes")
            meter = SpreadMeter(nodes)
            progress(f"running {name}s on {nodes} nodes")
            cost = measure(meter)._asdict()
            counts = {field: count for field, count in cost.items() if not (IS_COMPILED and field.endswith("_calls"))}
            yield {"operation": f"{name}-{nodes}-nodes", **counts}


def _measure(meter: CostMeter, operations: Operations) -> Iterator[ResultRow]:
    meter.run(operations.load())
    for name, operation in operations.by_name.items():
        for number in WARM_UP_RUNS:
            meter.run(operation(number))
        costs = [meter.measure(operation(number)) for number in MEASURED_RUNS]
        yield {"operation": name} | {field: median_low(getattr(each, field) for each in costs) for field in FIELDS}
