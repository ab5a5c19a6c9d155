"""The result rows of `python -m tests.perf cost`."""

from collections.abc import Iterator, Sequence
from statistics import median_low

import click

from argosy.bench.command.options import (
    json_option,
)
from argosy.bench.command.output import run_and_print
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.environment import IS_COMPILED
from argosy.bench.results.statistics import ResultRow
from argosy.gateway.base.log import node_log
from tests.perf.cost.bulk import measure_bulk
from tests.perf.cost.embedded import measure_operations, measure_start
from tests.perf.cost.load import LoadMeter, SpreadMeter
from tests.perf.cost.meter import Cost, CostMeter
from tests.perf.cost.operations import Operations
from tests.perf.cost.sharded import ShardedMeter
from tests.perf.cost.sql_client import SqlClient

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


@click.command("cost", short_help="Count the calls, requests and syncs of operations.")
@click.option(
    "--nodes",
    "sizes",
    multiple=True,
    type=click.IntRange(3, 64),
    help="Instead, count puts and transfers on a saturated cluster of this size. May be repeated.",
)
@json_option
def cost_command(sizes: tuple[int, ...], as_json: bool) -> None:
    """Count the Python calls, requests, log entries, frames and syncs of common operations, on simulated nodes.

    The counts do not depend on the machine or its load. Each is the median of five runs with warm caches, and includes
    the work that follows the reply. The compiled build cannot count calls.

    \b
    client_calls  Python calls in the client, which for SQL is the gateway
    node_calls    Python calls in all nodes, without those for sockets and files
    calls         Python calls in an embedded database, which uses real files
    modules       Argosy's modules that a whole program has loaded
    requests      requests from the client to the nodes
    log_entries   entries in the Raft logs
    syncs         synced writes of those logs
    round_trips   consecutive round trips until the client has its answer
    steps         wake-ups of the nodes' event loops

    The rows that end in -sharded use three nodes, with a range for each table and index, and give the least of several
    runs. The rows that end in a number of ranges are means over 64 concurrent clients. They show what batching saves,
    and also count the `frames` and `socket_writes` of all processes.
    """
    run_and_print(as_json, lambda progress: run_sizes(sizes, progress) if sizes else run(progress))
