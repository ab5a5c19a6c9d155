"""`argosy start`: run one node until a signal comes, or until it must stop.

Owns the signals, the log and the order of the end. Does not own the node (argosy/runtime/local_node.py) nor its turns
(node/drivers/trio.py). Read next: argosy/runtime/local_node.py.
"""

import resource
import signal
from contextlib import suppress
from itertools import cycle
from math import inf
from typing import TYPE_CHECKING, Any

import click
import trio

from argosy.cli.support.log import node_log
from argosy.cli.support.monitors import MONITOR_INTERVAL_SECONDS, HealthMonitor, PeerMonitor
from argosy.cli.support.options import (
    DEFAULT_ADDRESS,
    StrictFloatRange,
)
from argosy.node.base.config import NodeSettings
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.base.interrupts import defer_signals
from argosy.node.base.terminal import escape_control_chars
from argosy.node.drivers.gc_tuning import GcTuner
from argosy.node.drivers.trio import TrioDriver
from argosy.node.replica.leader_drain import drain_leaders_for_shutdown
from argosy.node.transport.address import is_ip_literal, is_loopback, parse_address, parse_address_list
from argosy.runtime.local_node import LocalNode, NodeOptions
from argosy.txn.protocol.config import retention_for

if TYPE_CHECKING:
    from argosy.cli.support.monitors import CertificateMonitor

DISCOVERY_INTERVAL_SECONDS = 2.0  # between two looks for other nodes
REPAIRS_MAX = 5  # The node ends if it finds corruption more often than this within the window.
REPAIR_WINDOW_SECONDS = 3600.0
ANY_NODE = 0  # as the node of a dial


@click.command("start")
@click.option("--data", required=True, type=click.Path(file_okay=False), help="The node's directory; made if absent.")
@click.option("--listen", default=DEFAULT_ADDRESS, show_default=True, help="HOST:PORT to listen on.")
@click.option("--advertise", help="HOST:PORT that others reach this node by, if it is not --listen.")
@click.option("--join", help="HOST:PORT of any node of the cluster to join; later, of one to find it by.")
@click.option("--label", "labels", multiple=True, help="NAME=VALUE, such as host=a; replicas of a range never share.")
@click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key of this node.")
@click.option("--insecure", is_flag=True, help="Listen beyond loopback without TLS. Anybody can read and write.")
@click.option(
    "--retention-seconds",
    default=3_600.0,
    show_default=True,
    type=StrictFloatRange(min=1.0),
    help="For so long old versions are kept for transactions and scans; the same for all nodes.",
)
@click.option("--log-json", is_flag=True, help="Log lines as JSON.")
def start_command(**options: Any) -> None:
    """Run one node until SIGINT or SIGTERM.

    On an empty directory without --join this makes a new cluster of one node. With --join it waits until that cluster
    answers, and logs why it waits. The first signal lets others lead what this node leads, and ends it then; a second
    one ends it at once.
    """
    run(**options)


def run(
    data: str,
    listen: str,
    advertise: str | None,
    join: str | None,
    labels: tuple[str, ...],
    tls_dir: str | None,
    insecure: bool,
    retention_seconds: float,
    log_json: bool,
) -> None:
    """Start, serve, stop. Raises `NodeError` with one line that says why it cannot."""
    host, _ = parse_address(listen)
    if tls_dir is None and not insecure and is_ip_literal(host) and not is_loopback(host):
        raise AddressError(f"other machines can reach {listen}: give --tls-dir, or say --insecure")
    seeds = [] if join is None else parse_address_list(join)
    named = tuple(map(_parse_label, labels))
    options = NodeOptions(
        data, listen, advertise, join, named, tls_dir, insecure, retention_for(retention_seconds), join_seconds=inf
    )
    with node_log(log_json) as log:
        _run_node(options, seeds, log)


def _run_node(options: NodeOptions, seeds: list[str], log: Any) -> None:
    cert_monitor = None
    if options.tls_dir is not None:
        from argosy.cli.support.monitors import CertificateMonitor

        cert_monitor = CertificateMonitor(str(options.tls_dir), log)
    _raise_file_limit()
    peer_monitor = PeerMonitor(log)
    node = _open_node(options, peer_monitor, log)
    restarts: list[float] = []
    while node is not None:
        try:
            _serve_and_close(node, seeds, log, peer_monitor, cert_monitor)
            return
        except Exception:
            if not node.corrupt:
                raise
        now = node.event_loop.clock.now()
        restarts = [each for each in restarts if now - each < REPAIR_WINDOW_SECONDS]
        if len(restarts) >= REPAIRS_MAX:
            raise NodeError(
                f"{node.event_loop.stop_reason}. This keeps happening, so check this machine's disk and memory"
            )
        restarts.append(now)
        log.error("found corrupt data; restarting to inspect the data directory", reason=node.event_loop.stop_reason)
        node = _open_node(options, peer_monitor, log, inspect_first=True)


def _serve_and_close(
    node: LocalNode, seeds: list[str], log: Any, peer_monitor: PeerMonitor, cert_monitor: "CertificateMonitor | None"
) -> None:
    gc_tuner = GcTuner(node.event_loop.clock)
    try:
        gc_tuner.install()
        log.info("serving", node=node.identity.node, address=node.address, cluster=node.identity.cluster.hex()[:8])
        if seeds and not node.is_new:
            log.info(
                f"this directory is a node of cluster {node.identity.cluster.hex()[:8]} already: --join only helps "
                "it to find the others, if all have moved"
            )
        trio.run(_serve, node, log, seeds, peer_monitor, cert_monitor)
        if node.store.removed_from_cluster:
            log.info(node.event_loop.stop_reason)
        elif node.event_loop.stop_reason is not None:
            raise NodeError(node.event_loop.stop_reason)
    finally:
        gc_tuner.uninstall()
        node.close()
    log.info("stopped")


class _Terminated(BaseException):
    """SIGTERM arrived before the node was serving."""


def _open_node(
    options: NodeOptions, peer_monitor: PeerMonitor, log: Any, inspect_first: bool = False
) -> LocalNode | None:
    """Open the node, which may wait for its cluster indefinitely. Returns None if SIGTERM arrives first."""

    def terminate(*_: object) -> None:
        raise _Terminated

    previous = signal.signal(signal.SIGTERM, terminate)
    try:
        defer_signals()
        return LocalNode(options, NodeSettings(), peer_monitor.on_transport_event, inspect_first)
    except _Terminated:
        log.info("stopped", signal="SIGTERM")
        return None
    except KeyboardInterrupt:
        log.info("stopped", signal="SIGINT")
        raise
    finally:
        signal.signal(signal.SIGTERM, previous)


def _raise_file_limit() -> None:
    """Each link needs one, and many systems let a process have 1,024 unless it asks for more."""
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))


def _parse_label(text: str) -> tuple[str, str]:
    name, found, value = text.partition("=")
    if not found or not name or not value or not text.isprintable():
        raise click.BadParameter(f"{text!r} is not NAME=VALUE, in printable text", param_hint="--label")
    return name, value


async def _serve(
    node: LocalNode, log: Any, seeds: list[str], peer_monitor: PeerMonitor, cert_monitor: "CertificateMonitor | None"
) -> None:
    """Turn the node until it stops; after a signal, until others lead what it led; after a second one, no longer."""
    driver = TrioDriver(node.event_loop, exclusive=True)
    stopping = False
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:  # raises what it has not given out
        async with trio.open_nursery() as nursery:

            async def turn() -> None:
                await driver.run()
                nursery.cancel_scope.cancel()

            def retired(groups: int, _: BaseException | None) -> None:
                if groups:
                    log.info("handed on what this node led", groups=groups)
                nursery.cancel_scope.cancel()

            nursery.start_soon(turn)
            nursery.start_soon(_discover_peers, node, log, seeds)
            nursery.start_soon(_run_monitors, node, log, peer_monitor, cert_monitor)
            async for number in signals:
                log.info("stopping", signal=signal.Signals(number).name)
                if stopping:
                    nursery.cancel_scope.cancel()
                stopping = True
                node.store.start_task(drain_leaders_for_shutdown(node.store, node.store.outbox), retired)
                node.event_loop.transport.wake()


async def _run_monitors(
    node: LocalNode, log: Any, peer_monitor: PeerMonitor, cert_monitor: "CertificateMonitor | None"
) -> None:
    """Log what an operator must know of the node, and when it is over."""
    health_monitor = HealthMonitor(
        log,
        node.store.write_stall_reason,
        node.store.liveness.unavailable_groups,
        lambda: node.event_loop.transport.foreign_hello,
    )
    while True:
        await trio.sleep(MONITOR_INTERVAL_SECONDS)
        health_monitor.poll()
        peer_monitor.poll(node.store.outbox.connection_by_node)
        if cert_monitor is not None:
            cert_monitor.poll()


async def _discover_peers(node: LocalNode, log: Any, seeds: list[str]) -> None:
    """Dial those whom --join names until there is a link: all nodes may have other addresses than this one knows."""
    links, tried, last_error = node.event_loop.transport, "", ""
    for address in cycle(seeds):
        await trio.sleep(DISCOVERY_INTERVAL_SECONDS)
        if node.store.outbox.connection_by_node:
            return
        if tried and links.last_error != last_error:
            last_error = links.last_error
            log.warning(f"--join {tried} leads to no node of this cluster yet", why=escape_control_chars(last_error))
        tried = address
        links.dial(ANY_NODE, address, node.event_loop.clock.now())
        links.wake()
