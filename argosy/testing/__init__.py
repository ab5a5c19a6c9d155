"""Deterministic simulation of a whole cluster in one process, under a virtual clock.

Programs that use Argosy get a cluster that fails on command (tests/argosy/testing/test_booking_example.py is a complete
example):

    with argosy.testing.cluster(nodes=3, seed=7) as c:            # under trio, `async with` gives the async API
        c.database[b"k"] = b"v"
        c.partition({1}, {2, 3})
        c.crash(c.leader(b"k"))
        c.run_for(5.0)                                            # simulated seconds, so nothing sleeps
        assert c.database[b"k"] == b"v"

    argosy.testing.run(main, nodes=3, seed=7)                     # `await main(c)`; trio.sleep is simulated too
    argosy.testing.run(main, library="asyncio")                   # the same for an asyncio program

The stores, state machines and clients are the production code, which does no I/O and runs here unchanged. Only the
clocks, the network and the disks are simulated.

    controls.py       the fault commands of the public API, and the bootstrapped cluster behind them
    sync_cluster.py   `SimulatedCluster`, the sync API
    async_cluster.py  `AsyncSimulatedCluster`, the async API
    trio_cluster.py   the driver of trio programs
    asyncio_*.py      the driver of asyncio programs, and their event loop
    sim/              simulated time, network, disks and nodes, their checks, and the builder of a cluster
    workloads/        the base class of client programs that check themselves
    checkers/         the records of their histories, and `Violation`

Argosy's own workloads, fault schedules and checkers are in tests/simulator, and are not installed.

The simulator guarantees the following:

1. The same seed gives the same history, even in another process or under another PYTHONHASHSEED.
2. Nothing sleeps or reads a real clock. Time advances from one queued event to the next.

On a simulated disk, a log record is written completely or not at all.

Client crashes are not simulated. A transaction's coordinator runs on a node, and nodes do crash.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Literal

from argosy.runtime.aio.host import running_library
from argosy.runtime.entry import DatabaseContext
from argosy.testing.async_cluster import AsyncSimulatedCluster
from argosy.testing.checkers.history import Violation
from argosy.testing.controls import Network, NodeLabels
from argosy.testing.sync_cluster import SimulatedCluster, open_sync_cluster
lazy from argosy.testing.asyncio_cluster import run_under_asyncio
lazy from argosy.testing.controls import ReadyCluster
lazy from argosy.testing.trio_cluster import open_async_cluster, run_with_virtual_clock

__all__ = ["AsyncSimulatedCluster", "SimulatedCluster", "Violation", "cluster", "run"]


def cluster(
    nodes: int = 3, seed: int = 0, *, labels: NodeLabels | None = None, network: Network = "calm"
) -> "DatabaseContext[SimulatedCluster, AsyncSimulatedCluster]":
    """Return a simulated in-process cluster. Enter it with `with` or, under trio, with `async with`.

    The same seed and the same program give the same history. Simulated time passes only while a call waits: in
    `run_for`, or until the database responds. Under an ordinary `trio.run`, `trio.sleep` and timeouts take real time,
    during which the cluster is frozen. Use `run` to simulate them too.

    `labels` gives nodes the labels that placement rules refer to, as in `{1: {"region": "eu"}}`. A calm `network`
    delivers a message in about 1 ms, and rarely in up to 80 ms. With "random", the seed may choose a slower one.

    Raises `Violation` at the end of the block if the database broke a guarantee, unless the block itself raised.
    `async with` raises RuntimeError under asyncio, whose running loop the simulator cannot control; use `run` there.
    """

    def asynchronous() -> "AbstractAsyncContextManager[AsyncSimulatedCluster]":
        if running_library() != "trio":
            raise RuntimeError(
                "`async with` on a simulated cluster works only under trio, because asyncio needs a simulated event "
                'loop; call argosy.testing.run(main, library="asyncio") from a function that is not async'
            )
        return open_async_cluster(ReadyCluster(nodes, seed, labels, network))

    return DatabaseContext(lambda: open_sync_cluster(nodes, seed, labels, network), asynchronous)


def run[T](
    main: Callable[[AsyncSimulatedCluster], Awaitable[T]],
    *,
    nodes: int = 3,
    seed: int = 0,
    library: Literal["trio", "asyncio"] = "trio",
    labels: NodeLabels | None = None,
    network: Network = "calm",
) -> T:
    """Run `main(cluster)` under trio or asyncio, entirely in simulated time, and return its result.

    Sleeps, timeouts and the order in which tasks run depend only on the seed.

    Under asyncio, the program's own `async with argosy.connect(...)` or `argosy.open(...)` leads to the simulated
    cluster. Sockets, subprocesses and calls from other threads raise RuntimeError, as does a deadlock. Under trio,
    waits for threads or sockets are not deterministic, because simulated time keeps advancing during them.
    """
    if library not in ("trio", "asyncio"):
        raise ValueError(f"library must be 'trio' or 'asyncio', not {library!r}")
    if running_library() is not None:
        raise RuntimeError("argosy.testing.run starts its own event loop; call it from a function that is not async")
    if library == "asyncio":
        return run_under_asyncio(main, nodes, seed, labels, network)
    try:
        return run_with_virtual_clock(main, nodes, seed, labels, network)
    except RuntimeError as error:
        if "no running event loop" in str(error):
            error.add_note('To run an asyncio program, pass library="asyncio" to argosy.testing.run.')
        raise
