"""`argosy start`: run one node until a signal comes, or until it must stop.

Owns the signals, the log and the order of the end. Does not own the node (argosy/local.py) nor its turns
(node/drivers/trio.py). Read next: argosy/local.py.
"""

import resource
import signal
from contextlib import suppress
from itertools import cycle
from math import inf
from typing import TYPE_CHECKING, Any

import click
import trio

from argosy.cli.log import node_log
from argosy.cli.reach import Reach
from argosy.cli.watch import LOOK_SECONDS, Watch
from argosy.local import LocalNode, Place
from node.address import is_literal, is_loopback, parse, several
from node.config import Settings
from node.drivers.collector import Collector
from node.drivers.interrupts import hold
from node.drivers.trio import TrioDriver
from node.errors import AddressError, NodeError
from node.relief import retire
from node.terminal import harmless
from txn.config import keep

if TYPE_CHECKING:
    from argosy.cli.renewal import Renewal

FIND_SECONDS = 2.0  # between two looks for other nodes
REPAIRS_MAX = 5  # The node ends if it finds corruption more often than this within the window.
REPAIR_WINDOW_SECONDS = 3600.0
ANYBODY = 0  # as the node of a dial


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
    host, _ = parse(listen)
    if tls_dir is None and not insecure and is_literal(host) and not is_loopback(host):
        raise AddressError(f"other machines can reach {listen}: give --tls-dir, or say --insecure")
    others = [] if join is None else several(join)
    named = tuple(map(_label, labels))
    place = Place(data, listen, advertise, join, named, tls_dir, insecure, keep(retention_seconds), join_seconds=inf)
    with node_log(log_json) as log:
        _run_node(place, others, log)


def _run_node(place: Place, others: list[str], log: Any) -> None:
    renewal = None
    if place.tls_dir is not None:
        from argosy.cli.renewal import Renewal

        renewal = Renewal(str(place.tls_dir), log)
    _take_descriptors()
    reach = Reach(log)
    node = _open_node(place, reach, log)
    restarts: list[float] = []
    while node is not None:
        try:
            _serve_and_close(node, others, log, reach, renewal)
            return
        except Exception:
            if not node.corrupt:
                raise
        now = node.engine.clock.now()
        restarts = [each for each in restarts if now - each < REPAIR_WINDOW_SECONDS]
        if len(restarts) >= REPAIRS_MAX:
            raise NodeError(f"{node.engine.stopped}. This keeps happening, so check this machine's disk and memory")
        restarts.append(now)
        log.error("found corrupt data; restarting to inspect the data directory", reason=node.engine.stopped)
        node = _open_node(place, reach, log, inspect_first=True)


def _serve_and_close(node: LocalNode, others: list[str], log: Any, reach: Reach, renewal: "Renewal | None") -> None:
    collector = Collector(node.engine.clock)
    try:
        collector.settle()
        log.info("serving", node=node.identity.node, address=node.address, cluster=node.identity.cluster.hex()[:8])
        if others and not node.fresh:
            log.info(
                f"this directory is a node of cluster {node.identity.cluster.hex()[:8]} already: --join only helps "
                "it to find the others, if all have moved"
            )
        trio.run(_serve, node, log, others, reach, renewal)
        if node.host.left:
            log.info(node.engine.stopped)
        elif node.engine.stopped is not None:
            raise NodeError(node.engine.stopped)
    finally:
        collector.release()
        node.close()
    log.info("stopped")


class _Terminated(BaseException):
    """SIGTERM arrived before the node was serving."""


def _open_node(place: Place, reach: Reach, log: Any, inspect_first: bool = False) -> LocalNode | None:
    """Open the node, which may wait for its cluster indefinitely. Returns None if SIGTERM arrives first."""

    def terminate(*_: object) -> None:
        raise _Terminated

    previous = signal.signal(signal.SIGTERM, terminate)
    try:
        hold()
        return LocalNode(place, Settings(), reach.note, inspect_first)
    except _Terminated:
        log.info("stopped", signal="SIGTERM")
        return None
    except KeyboardInterrupt:
        log.info("stopped", signal="SIGINT")
        raise
    finally:
        signal.signal(signal.SIGTERM, previous)


def _take_descriptors() -> None:
    """Each link needs one, and many systems let a process have 1,024 unless it asks for more."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def _label(text: str) -> tuple[str, str]:
    name, found, value = text.partition("=")
    if not found or not name or not value or not text.isprintable():
        raise click.BadParameter(f"{text!r} is not NAME=VALUE, in printable text", param_hint="--label")
    return name, value


async def _serve(node: LocalNode, log: Any, others: list[str], reach: Reach, renewal: "Renewal | None") -> None:
    """Turn the node until it stops; after a signal, until others lead what it led; after a second one, no longer."""
    driver = TrioDriver(node.engine, alone=True)
    retires = False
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
            nursery.start_soon(_find, node, log, others)
            nursery.start_soon(_look, node, log, reach, renewal)
            async for number in signals:
                log.info("stopping", signal=signal.Signals(number).name)
                if retires:
                    nursery.cancel_scope.cancel()
                retires = True
                node.host.start(retire(node.host, node.host.outbox), retired)
                node.engine.links.wake()


async def _look(node: LocalNode, log: Any, reach: Reach, renewal: "Renewal | None") -> None:
    """Log what an operator must know of the node, and when it is over."""
    watch = Watch(log, node.host.short, node.host.liveness.stranded, lambda: node.engine.links.stranger)
    while True:
        await trio.sleep(LOOK_SECONDS)
        watch.look()
        reach.look(node.host.outbox.link_of)
        if renewal is not None:
            renewal.look()


async def _find(node: LocalNode, log: Any, others: list[str]) -> None:
    """Dial those whom --join names until there is a link: all nodes may have other addresses than this one knows."""
    links, tried, told = node.engine.links, "", ""
    for address in cycle(others):
        await trio.sleep(FIND_SECONDS)
        if node.host.outbox.link_of:
            return
        if tried and links.trouble != told:
            told = links.trouble
            log.warning(f"--join {tried} leads to no node of this cluster yet", why=harmless(told))
        tried = address
        links.dial(ANYBODY, address, node.engine.clock.now())
        links.wake()
