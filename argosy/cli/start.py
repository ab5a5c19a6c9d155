"""The command `argosy start`, which runs one node until it receives a signal or has to stop.

This module handles the signals, the log and the shutdown sequence. `argosy/runtime/local_node.py` builds the node, and
`node/drivers/trio.py` runs its event loop. With `--cores`, `argosy/cli/cores/` runs this code in several processes.
"""

import os
import resource
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from itertools import cycle
from math import inf
from typing import Any

import click
import trio

from argosy.cli.cores.link import SupervisorLink
from argosy.cli.cores.supervisor import run_stores
from argosy.cli.node_log.event_log import EventLog
from argosy.cli.node_log.event_observer import EventObserver
from argosy.cli.node_log.monitors import MONITOR_INTERVAL_SECONDS, CertificateMonitor, HealthMonitor, PeerMonitor
from argosy.cli.support.backup_schedule import backup_options, backup_schedule
from argosy.cli.support.memory_option import choose_budget
from argosy.cli.support.options import ALLOW_USER_HELP, DEFAULT_ADDRESS, POSTGRES_DEFAULTS_HELP, ByteSize, TimeSpan
from argosy.cli.support.variables import VariableOption
from argosy.gateway.base.config import BackupSchedule, GatewayConfig
from argosy.gateway.base.log import node_log
from argosy.gateway.process.listeners import Listeners, bound_addresses, local_address, open_listeners
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.gateway.process.supervisor import Gateways
from argosy.node.base.config import TIGHT_SCALE, NodeSettings
from argosy.node.base.containment import containing
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.base.interrupts import defer_signals
from argosy.node.base.optional_calls import missing_features
from argosy.node.base.pinned_path import PinnedPath, for_child, pinned
from argosy.node.base.terminal import escape_control_chars
from argosy.node.drivers.gc_tuning import GcTuner, GrowthCollector, keep_no_large_blocks
from argosy.node.drivers.trio import TrioDriver
from argosy.node.raftstore.store import Store
from argosy.node.replica.leader_drain import drain_leaders_for_shutdown
from argosy.node.storage.disk.data_dir import CORES_MAX
from argosy.node.storage.disk.space import UNLIMITED_BYTES
from argosy.node.transport.accounts import account_ids
from argosy.node.transport.address import (
    format_address,
    is_ip_literal,
    is_loopback,
    is_wildcard,
    parse_address,
    parse_address_list,
)
from argosy.ranges.placement.protocol.admin import ListNodes, ListNodesResponse
from argosy.runtime.local_node import LocalNode, NodeOptions, require_cores, validate_options
from argosy.runtime.monitoring.endpoint import monitoring_of
from argosy.txn.protocol.config import MAX_HOLD_SECONDS, retention_for
from argosy.txn.protocol.errors import OPERATION_ERRORS
lazy from argosy.runtime.embedded import make_core
lazy from argosy.runtime.postgres_defaults import set_postgres_defaults

STOP_LINGER_SECONDS = 0.2  # Nodes that stop together need each other for their last writes.
DISCOVERY_INTERVAL_SECONDS = 2.0  # The time between attempts to reach a --join address.
EVENT_FLUSH_SECONDS = 1.0  # The time between two batches of cluster events in the log.
REPAIRS_MAX = 5  # The node exits if it finds corruption more often than this within the window.
MAX_DISK_MIN = 16 << 20
REPAIR_WINDOW_SECONDS = 3600.0
SETTING_RETRY_SECONDS = 10.0
ANY_NODE = 0  # The node id to dial when the peer's id is unknown.

RunGateway = Callable[[LocalNode], AbstractContextManager[None]]
option = partial(click.option, cls=VariableOption)


@click.command("start")
@option(
    "--data",
    required=True,
    type=click.Path(file_okay=False),
    help="Store the data in this directory. It is created if it is missing.",
)
@option("--listen", default=DEFAULT_ADDRESS, show_default=True, help="Listen for clients and nodes on this HOST:PORT.")
@option("--advertise", help="Tell others to reach this node at this HOST:PORT, if it differs from --listen.")
@option(
    "--join",
    refuses_empty=True,  # Otherwise a mistake in a template would let an empty node create a second cluster.
    help="Join the cluster of these nodes: HOST:PORT, separated by commas. The list may include this node. On later "
    "starts, use them to find the cluster if its addresses have changed.",
)
@option(
    "--label",
    "labels",
    multiple=True,
    help="Attach the label NAME=VALUE; can be repeated. The replicas of a range are spread over the labels `region`, "
    "`zone`, `rack` and `host`, in that order.",
)
@option(
    "--cores",
    default=1,
    show_default=True,
    type=click.IntRange(1, CORES_MAX),
    help="Run this many stores and SQL workers. Clients use the same addresses. Each further store also listens on "
    "one of the ports after that of --listen.",
)
@option(
    "--max-disk",
    type=ByteSize(),
    help="Treat the disk as if it held only this much data, such as 200G. The stores of --cores share it equally.",
)
@option(
    "--memory",
    metavar="SIZE",
    help="Size the buffers and caches of the node and its child processes to fit this, such as 512M, 4G or 50%. The "
    "default is 75% of the control group's limit, if there is one.",
)
@option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="Use the node certificate in this directory.")
@option(
    "--insecure",
    is_flag=True,
    help="Allow a non-loopback address without TLS. Anyone who can connect can then read and write.",
)
@option(
    "--gateway-only",
    is_flag=True,
    help="Serve without TLS although access control is on, which then applies only at the gateways. The cluster stores "
    "this choice.",
)
@option("--allow-user", "allow_users", metavar="ACCOUNT", multiple=True, help=ALLOW_USER_HELP)
@option(
    "--retention-seconds",
    type=TimeSpan(min=1.0),
    help="Keep old versions for this long. The cluster stores this for all nodes, and uses 1h until it is given.",
)
@option(
    "--max-hold-seconds",
    default=MAX_HOLD_SECONDS,
    show_default=True,
    type=TimeSpan(min=0.0),
    help="Let active transactions hold back garbage collection for this long. Use the same value on all nodes.",
)
@option("--http", metavar="HOST:PORT", help="Serve metrics, health checks and the web console at this address.")
@option(
    "--pg-listen",
    "pg",
    metavar="HOST:PORT",
    help="Serve PostgreSQL's protocol at this address. Unless it is loopback, clients need TLS and a password.",
)
@option("--etcd-listen", "etcd", metavar="HOST:PORT", help="Serve etcd's v3 API at this address.")
@option(
    "--etcd-advertise",
    metavar="HOST:PORT",
    help="Tell etcd's clients to reach this node at this address. The default is --etcd-listen, with the node's own "
    "host in place of a wildcard.",
)
@option("--postgres-defaults", is_flag=True, help=POSTGRES_DEFAULTS_HELP)
@backup_options
@option("--log-json", is_flag=True, help="Write the log as JSON lines.")
def start_command(**options: Any) -> None:
    """Run a node until SIGINT or SIGTERM.

    With an empty data directory and no --join, the node creates a new cluster. With --join, it waits until the cluster
    answers or `argosy init` creates it, and logs why it is waiting.

    Each option can also come from its environment variable. ARGOSY_LABEL and ARGOSY_ALLOW_USER separate their values by
    commas.

    On the first signal, the node transfers its leaderships and exits. A second signal stops it at once.
    """
    if options["max_disk"] is not None and options["max_disk"] < (least := MAX_DISK_MIN * options["cores"]):
        raise click.BadParameter(f"give the node at least {least >> 20}M", param_hint="--max-disk")
    options["store_bytes_max"] = min((options["max_disk"] or 0) // options["cores"], UNLIMITED_BYTES)
    with node_log(options["log_json"]) as log:
        options["memory_scale"] = _memory_scale(options, log)
    if options["cores"] == 1:
        run(**options)
        return
    node_options = _node_options(**options)
    validate_options(node_options)
    require_cores(node_options)
    backup_schedule(options)
    _raise_file_limit()
    addresses = {name: options[name] for name in PROTOCOLS}
    with node_log(options["log_json"]) as log, _open_listeners(node_options, addresses) as listeners:
        run_stores(options, listeners, log)


def _memory_scale(options: dict[str, Any], log: Any) -> float:
    """Return the scale of the memory budget. Raises `BadParameter` if --memory is invalid or too small."""
    protocols = [name for name in PROTOCOLS if options[name] is not None] + ["backups"] * bool(options["backup_to"])
    budget = choose_budget(options["memory"], options["cores"], protocols, log.warning)
    if budget is None:
        return 1.0
    log.info("using a memory budget", mib=budget.total >> 20, scale=round(budget.scale, 3))
    if budget.scale < TIGHT_SCALE:
        keep_no_large_blocks()
    return budget.scale


def run(
    log_json: bool,
    etcd_advertise: str | None = None,
    postgres_defaults: bool = False,
    link: SupervisorLink | None = None,
    memory_scale: float = 1.0,
    store_bytes_max: int = 0,
    **arguments: Any,
) -> bool:
    """Start the node and serve until it stops. Raises `NodeError` if it cannot start or has to stop.

    `arguments` has the other options of the command. A store of `--cores` has a `link` to its supervisor. Returns
    whether the node has been removed from its cluster.
    """
    options = _node_options(**arguments, etcd_advertise=etcd_advertise)
    seeds = [] if options.join is None else parse_address_list(options.join)
    addresses = {name: arguments.get(name) for name in PROTOCOLS}
    with (
        node_log(log_json, 0 if link is None else link.number) as log,
        _open_listeners(options, addresses) if link is None else nullcontext(link.listeners) as listeners,
        pinned(options.pinned_path()) as directory,  # The pin outlasts a restart after corruption.
    ):
        options = replace(options, data_dir=directory)
        backups = backup_schedule(arguments) if link is None or link.number == 1 else None
        run_gateway = partial(
            _run_gateway, options, listeners, addresses, etcd_advertise, log_json, postgres_defaults, backups, link, log
        )
        settings = NodeSettings(memory_scale=memory_scale, max_disk_bytes=store_bytes_max)
        return _run_node(options, settings, seeds, log, run_gateway, link)


def _node_options(
    data: str | PinnedPath,
    listen: str,
    advertise: str | None,
    join: str | None,
    labels: tuple[str, ...],
    tls_dir: str | None,
    insecure: bool,
    retention_seconds: float | None,
    cores: int = 1,
    etcd: str | None = None,
    etcd_advertise: str | None = None,
    max_hold_seconds: float = MAX_HOLD_SECONDS,
    allow_users: Sequence[str] = (),
    gateway_only: bool = False,
    **_others: object,
) -> NodeOptions:
    """Check the command's options, and return those of the node."""
    host, _ = parse_address(listen)
    if tls_dir is None and not insecure and is_ip_literal(host) and not is_loopback(host):
        raise AddressError(f"other machines can reach {listen}; pass --tls-dir, or --insecure to run without TLS")
    if gateway_only and tls_dir is not None:
        raise click.UsageError("--gateway-only is for a cluster without TLS; omit it, or omit --tls-dir")
    _check_etcd_advertise(etcd_advertise, etcd)
    if join is not None:
        parse_address_list(join)
    parsed_labels = tuple(map(_parse_label, labels))
    retention = retention_for(retention_seconds, max_hold_seconds)
    return NodeOptions(
        data, listen, advertise, join, parsed_labels, tls_dir, insecure, retention, join_seconds=inf, cores=cores,
        allowed_accounts=account_ids(allow_users), gateway_only=gateway_only,
    )  # fmt: skip


def _open_listeners(options: NodeOptions, addresses: dict[str, str | None]) -> AbstractContextManager[Listeners]:
    return open_listeners(addresses, options.tls_dir is not None, options.insecure)


def _check_etcd_advertise(advertise: str | None, listen: str | None) -> None:
    if advertise is None:
        return
    if listen is None:
        raise click.UsageError("--etcd-advertise needs --etcd-listen")
    host, port = parse_address(advertise)
    if is_wildcard(host) or not port or "/" in host:
        raise AddressError(f"clients cannot connect to --etcd-advertise {advertise}; give a real HOST:PORT")


def _etcd_url(options: NodeOptions, node: LocalNode, listen: str, port: int, advertise: str | None) -> str:
    """Return the URL that the member list gives for this node. `port` is the bound one."""
    host = parse_address(listen)[0]
    address = advertise or format_address(parse_address(node.address)[0] if is_wildcard(host) else host, port)
    return f"{'http' if options.tls_dir is None else 'https'}://{address}"


def _run_gateway(
    options: NodeOptions,
    listeners: Listeners,
    addresses: dict[str, str | None],
    etcd_advertise: str | None,
    log_json: bool,
    postgres_defaults: bool,
    backups: BackupSchedule | None,
    link: SupervisorLink | None,
    log: Any,
    node: LocalNode,
) -> AbstractContextManager[None]:
    """Return a context in which the node's gateways run."""
    if postgres_defaults and (link is None or link.number == 1):
        node.store.start_task(_turn_postgres_defaults_on(node, log.warning))
    if addresses["http"] is not None:
        monitoring_of(node.store).start()  # The first scrape then covers the node's whole life.
    if not listeners and backups is None:
        return nullcontext()
    log.info("starting the gateway", **bound_addresses(listeners))
    etcd = addresses["etcd"] if "etcd" in listeners else None
    etcd_url = _etcd_url(options, node, etcd, listeners["etcd"].getsockname()[1], etcd_advertise) if etcd else ""
    data_dir, data_descriptors = for_child(node.path)
    config = GatewayConfig(
        node=node.identity.node,
        node_address=local_address(node.listen_address),
        node_pid=os.getpid(),
        data_dir=data_dir,
        data_descriptors=data_descriptors,
        tls_dir=None if options.tls_dir is None else os.path.abspath(options.tls_dir),
        insecure=options.insecure,
        allowed_accounts=options.allowed_accounts,
        log_json=log_json,
        listeners={name: listener.fileno() for name, listener in listeners.items()},
        hosts=[parse_address(address)[0] for address in addresses.values() if address is not None],
        incarnation=node.identity.incarnation,
        cluster_id=int.from_bytes(node.identity.cluster[:8]) >> 1,
        etcd_url=etcd_url,
        postgres_defaults=postgres_defaults,
        store=0 if link is None else link.number,
        workers=None if link is None else link.workers,
        memory_scale=node.store.settings.memory_scale,
        backups=backups,
    )
    gateways = Gateways(config, log)
    node.store.gateway_problems, monitoring_of(node.store).gateway_metrics = gateways.problems, gateways.metrics
    return gateways.running()


def _turn_postgres_defaults_on(node: LocalNode, warn: Callable[[str], object]) -> Coro[None]:
    """Keep trying until the cluster has the setting."""
    while True:
        try:
            return (yield from set_postgres_defaults(make_core(node, False), True))
        except OPERATION_ERRORS as error:
            warn(f"--postgres-defaults is not in effect yet: {error}")
        yield Sleep(SETTING_RETRY_SECONDS)


def _report_predecessors(node: LocalNode, warn: Callable[[str], object]) -> Coro[None]:
    """Name the members that had the address of this new node. Usually, this node replaces their lost disk."""
    reply = yield from make_core(node, False).router.call_pd(ListNodes(), SETTING_RETRY_SECONDS)
    for each in reply.nodes if isinstance(reply, ListNodesResponse) else ():
        if each.address == node.address and each.node != node.identity.node and each.state != "removed":
            warn(
                f"node {each.node} had this address before; if its disk is lost, run `argosy decommission {each.node}` "
                "to rebuild its replicas at once"
            )


def _run_node(
    options: NodeOptions,
    settings: NodeSettings,
    seeds: list[str],
    log: Any,
    run_gateway: RunGateway,
    link: SupervisorLink | None,
) -> bool:
    """Open and run the node, and return whether it has been removed. After corruption, reopen and inspect it."""
    cert_monitor = None if options.tls_dir is None else CertificateMonitor(str(options.tls_dir), log)
    _raise_file_limit()
    peer_monitor = PeerMonitor(log)
    node = _open_node(options, settings, peer_monitor, log)
    restarts: list[float] = []
    while node is not None:
        try:
            with run_gateway(node):
                _serve_and_close(node, seeds, log, peer_monitor, cert_monitor, link)
            return node.store.removed_from_cluster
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
        node = _open_node(options, settings, peer_monitor, log, inspect_first=True)
    return False


def _serve_and_close(
    node: LocalNode,
    seeds: list[str],
    log: Any,
    peer_monitor: PeerMonitor,
    cert_monitor: CertificateMonitor | None,
    link: SupervisorLink | None,
) -> None:
    gc_tuner = GcTuner(node.event_loop.clock)
    try:
        gc_tuner.install()
        log.info("serving", node=node.identity.node, address=node.address, cluster=node.identity.cluster.hex()[:8])
        for warning in missing_features(node.path / "identity"):
            log.warning(warning)
        if node.has_joined:
            log.info("joined the cluster", node=node.identity.node)
            node.store.start_task(_report_predecessors(node, log.warning))
        elif seeds and node.is_new:
            log.info("created the cluster", node=node.identity.node)
        elif seeds and (link is None or link.number == 1):  # A further store gets its --join from the supervisor.
            log.info(
                f"this node already belongs to cluster {node.identity.cluster.hex()[:8]}; --join is used "
                "only to find the other nodes if all their addresses have changed"
            )
        with _logged_events(node, log) as events:
            trio.run(_serve, node, log, seeds, peer_monitor, cert_monitor, events, link)
        if node.store.removed_from_cluster:
            log.info(node.event_loop.stop_reason)
        elif node.event_loop.stop_reason is not None:
            raise NodeError(node.event_loop.stop_reason)
    finally:
        gc_tuner.uninstall()
        node.close()
    log.info("stopped")


@contextmanager
def _logged_events(node: LocalNode, log: Any) -> Iterator[EventLog]:
    """Collect the node's cluster events, and log the last ones when the block ends, even after a failure."""
    events = EventLog(log)
    events.on_event = monitoring_of(node.store).record_event
    node.store.observer = EventObserver(node.store.replicas.by_group, events)
    node.store.access.audit.write = log.info
    try:
        yield events
    finally:
        events.flush()


class _Terminated(BaseException):
    """SIGTERM arrived before the node was serving."""


def _open_node(
    options: NodeOptions, settings: NodeSettings, peer_monitor: PeerMonitor, log: Any, inspect_first: bool = False
) -> LocalNode | None:
    """Open the node, which may wait for its cluster indefinitely. Returns None if SIGTERM arrives first."""

    def terminate(*_: object) -> None:
        raise _Terminated

    previous = signal.signal(signal.SIGTERM, terminate)
    try:
        defer_signals()
        return LocalNode(options, settings, peer_monitor.on_transport_event, inspect_first)
    except _Terminated:
        log.info("stopped", signal="SIGTERM")
        return None
    except KeyboardInterrupt:
        log.info("stopped", signal="SIGINT")
        raise
    finally:
        signal.signal(signal.SIGTERM, previous)


def _raise_file_limit() -> None:
    """Raise the soft limit on open files. Each connection needs one, and the default is often only 1,024."""
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))


def _parse_label(text: str) -> tuple[str, str]:
    name, separator, value = text.partition("=")
    if not separator or not name or not value or not text.isprintable():
        raise click.BadParameter(
            f"{text!r} is not a valid label; use NAME=VALUE with printable characters", param_hint="--label"
        )
    return name, value


async def _serve(
    node: LocalNode,
    log: Any,
    seeds: list[str],
    peer_monitor: PeerMonitor,
    cert_monitor: CertificateMonitor | None,
    events: EventLog,
    link: SupervisorLink | None,
) -> None:
    """Run the event loop until the node stops.

    The first signal starts a leader drain and stops the loop when it is complete. A second signal stops the loop at
    once.
    """
    driver = TrioDriver(node.event_loop, exclusive=True)
    stopping = False
    # On exit, the receiver re-raises the signals that it has not delivered.
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with trio.open_nursery() as nursery:

            async def run_driver() -> None:
                await driver.run()
                nursery.cancel_scope.cancel()

            def on_drained(groups: int, _: BaseException | None) -> None:
                if groups:
                    log.info("transferred leaderships to other nodes", groups=groups)
                nursery.cancel_scope.cancel()

            nursery.start_soon(run_driver)
            nursery.start_soon(_discover_peers, node, log, seeds)
            nursery.start_soon(_run_monitors, node, log, peer_monitor, cert_monitor)
            nursery.start_soon(_flush_events, events)
            if link is not None:
                nursery.start_soon(link.send_heartbeats, node.identity.node, local_address(node.listen_address))
            async for number in signals:
                log.info("stopping", signal=signal.Signals(number).name)
                if stopping:
                    nursery.cancel_scope.cancel()
                stopping = monitoring_of(node.store).is_stopping = True
                node.store.start_task(_prepare_stop(node.store), on_drained)
                node.event_loop.transport.wake()


def _prepare_stop(store: Store) -> Coro[int]:
    """Make the node's last writes, and transfer its leaderships. Returns the number of those."""
    for task in store.hooks.before_stop:
        yield from task()
    if store.outbox.connection_by_node:
        yield Sleep(STOP_LINGER_SECONDS)
    return (yield from drain_leaders_for_shutdown(store, store.outbox))


async def _run_monitors(
    node: LocalNode, log: Any, peer_monitor: PeerMonitor, cert_monitor: CertificateMonitor | None
) -> None:
    """Poll the monitors, which log when a problem starts and when it ends."""
    health_monitor = HealthMonitor(
        log,
        node.store.write_stall_reason,
        node.store.liveness.unavailable_groups,
        lambda: node.event_loop.transport.foreign_hello,
    )
    collector = GrowthCollector(node.event_loop.clock)
    while True:
        await trio.sleep(MONITOR_INTERVAL_SECONDS)
        collector.poll()
        with containing("the monitors"):
            health_monitor.poll()
            peer_monitor.poll(node.store.outbox.connection_by_node)
        if cert_monitor is not None:
            cert_monitor.poll()


async def _flush_events(events: EventLog) -> None:
    while True:
        await trio.sleep(EVENT_FLUSH_SECONDS)
        with containing("the log of events"):
            events.flush()


async def _discover_peers(node: LocalNode, log: Any, seeds: list[str]) -> None:
    """Dial the --join addresses in turn until the placement driver answers. All stored addresses may be outdated."""
    transport, last_address, last_error = node.event_loop.transport, "", ""
    reached: set[str] = set()  # A further dial would replace a working connection.
    connection_by_seed: dict[str, int] = {}
    for address in cycle(seeds):
        await trio.sleep(DISCOVERY_INTERVAL_SECONDS)
        if node.store.hooks.versions.is_informed:
            return
        # A few nodes may have found each other, and still know no address of the rest.
        connected = node.store.outbox.connection_by_node
        reached.update(seed for seed, conn_id in connection_by_seed.items() if conn_id in connected.values())
        if address in reached or address in map(node.store.hooks.routes.address, connected):
            continue
        if last_address and not connected and transport.last_error != last_error:
            last_error = transport.last_error
            log.warning(
                f"no node of this cluster has been reached at --join {last_address} yet",
                why=escape_control_chars(last_error),
            )
        last_address = address
        connection_by_seed[address] = transport.dial(ANY_NODE, address, node.event_loop.clock.now())
        transport.wake()
