"""Putting a node together: which machine a group replicates, which services the node offers, what runs behind.

Owns the wiring of the floors, and nothing that decides: embedded nodes, `argosy start` and the simulator all build
their host here. Does not own the directory on disk, links or drivers. Read next: node/host.py, argosy/embedded.py.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

import ranges.renewal  # noqa: F401  (registers what a recovery puts at the end of a range's log)
from node.config import CONTROL_GROUP, Settings
from node.flow import Behind, Flow
from node.host import Host
from node.machine import Machine
from node.ports import Assembly, Identity, JournalPort, StatePort
from node.raft.messages import Configuration, Member
from node.replicas import first_mark
from ranges.directory import Directory
from ranges.keys import FIRST_KEY, LAST_KEY
from ranges.machine import RangeMachine
from ranges.marks import Mark
from ranges.placement.catalog import Catalog, Drive
from ranges.placement.config import COLD_SECONDS
from ranges.placement.driver import Driver
from ranges.placement.holdings import Holdings
from ranges.placement.messages import Rules
from ranges.placement.reporter import Reporter
from ranges.placement.rows import Row, bootstrap_rows
from ranges.router import Router
from txn.aging import Aging
from txn.collection import Collection
from txn.config import PATIENCE_SECONDS, USUALLY_KEPT, Retention
from txn.coordinator import Coordinator
from txn.settling import Settling

FIRST_NODE = 1
FIRST_RANGE = 1


@dataclass(frozen=True, slots=True)
class Beginning:
    """What stands on the disk of a fresh cluster's first node: rows, and each group's (applied index, mark)."""

    rows: tuple[Row, ...]
    marks: dict[int, tuple[int, bytes]]


def beginning(
    cluster: bytes, address: str, rules: Rules | None = None, labels: tuple[tuple[str, str], ...] = ()
) -> Beginning:
    """Group 0 with the catalog, group 1 over all keys, each with one voter on node 1, which has these labels."""
    alone = Configuration(1, 2, (Member(1, FIRST_NODE),))
    marks = {
        CONTROL_GROUP: (1, first_mark(alone, b"")),
        FIRST_RANGE: (1, first_mark(alone, Mark(FIRST_KEY, LAST_KEY).packed())),
    }
    return Beginning(tuple(bootstrap_rows(cluster, address, labels, rules)), marks)


def assemble(
    identity: Identity,
    journal: JournalPort,
    state: StatePort,
    chance: Callable[[], float],
    settings: Settings,
    now: float,
    calendar: Callable[[], float],
    control: Sequence[tuple[int, str]],
    learned: Callable[[tuple[tuple[int, str], ...]], None] = lambda _: None,
    retention: Retention = USUALLY_KEPT,
    patience: float = PATIENCE_SECONDS,
    cold_seconds: float = COLD_SECONDS,
    make: type[Host] = Host,
) -> Host:
    """A host over these ports, with everything that runs on a node.

    `control` are the last known (node, address) of group 0's members; `learned` is told when they change, so that the
    disk may keep them. `calendar` is the time of day in seconds, for `retention`; `patience` is X3's (txn/settling.py).
    Small neighbours merge that were left alone for `cold_seconds`. `make` is `Host`, or a kind of it."""
    router = Router(_known(identity, control), chance, lambda: host.now)
    silent: dict[int, float] = {}  # nodes, and for how many seconds
    directory, settling, driver = router.directory, Settling(router, patience), Driver(router)
    drive = _drive(driver, Aging(router, Collection(router, settling), retention, calendar, identity.cluster))
    settle, ticks = settling.settle, router.ticks  # bound once: each range keeps them

    def machine(number: int, mark: bytes, view: StatePort) -> Machine:
        if number == CONTROL_GROUP:
            catalog = Catalog(view, mark, drive, identity.node)
            catalog.stale, catalog.kept, catalog.silent = retention.stale_seconds, retention.seconds, silent
            catalog.picture.cold_seconds = cold_seconds
            catalog.linked = lambda node: node == identity.node or node in host.outbox.link_of
            _learn_members(directory, catalog)
            return catalog
        return RangeMachine(number, view, mark, settle, ticks)

    services = {**Coordinator(router, settling).services(), **driver.services}
    assembly = Assembly(machine, services, ticks, lambda: _tick(host, router), directory)
    host = make(identity, journal, state, assembly, chance, settings, now)

    def learn(addresses: tuple[tuple[int, str], ...], routes: tuple[tuple[int, str], ...]) -> None:
        nonlocal control
        directory.learn_nodes(addresses)
        directory.learn_control(routes)
        if routes and routes != control:  # the directory may have heard of it before, from another node
            control = routes
            learned(routes)

    _start_tasks(host, Reporter(Holdings(host, learn, silent), router.control))
    return host


def _start_tasks(host: Host, reporter: Reporter) -> None:
    """Start the background tasks that every node runs."""
    for task in (reporter.run(), host.scrubber.verify_forever(), host.scrubber.compare_forever()):
        host.start(task)


def _known(identity: Identity, control: Sequence[tuple[int, str]]) -> Directory:
    """What a node knows of others when it starts."""
    directory = Directory()
    directory.learn_control(control)
    directory.learn_addresses([(identity.node, identity.address)])  # last: it may have moved since
    return directory


def _learn_members(directory: Directory, catalog: Catalog) -> None:
    """All of group 0 may have begun anew, before any of them was told where the others are."""
    living = [row for row in catalog.nodes.values() if row.state != "removed"]
    unknown = [row for row in living if directory.address(row.node) is None]
    directory.learn_addresses((row.node, row.address) for row in unknown)


def _drive(driver: Driver, aging: Aging) -> Drive:
    """What runs where group 0 is led: the collecting beside the moves."""

    def drive(catalog: Catalog, term: int) -> Flow[None]:
        yield Behind(aging.run(lambda: catalog.leads(term)))
        yield from driver.run(catalog, term)

    return drive


def _tick(host: Host, router: Router) -> int | None:
    """A tick at once, where this node leads group 0."""
    catalog = host.here.led(CONTROL_GROUP)
    found = catalog.take_tick(host.now) if isinstance(catalog, Catalog) else None
    if found is not None:
        router.hear(found)
    return found
