"""The kinds of faults. Each one injects itself, lasts for a given time, and is repaired before it returns."""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from random import Random

from tests.chaos.cluster import Cluster
from tests.chaos.network import CLIENTS, Link

FLAP_SECONDS = (0.3, 2.5)  # bounds of one phase; they lie on both sides of the election timeout
CLIENT_KILLS = 5
CLIENT_LIFE_SECONDS = (0.2, 1.0)


@dataclass
class Injection:
    """The setting of one fault: its victim, a second node for faults of one link, and its duration."""

    cluster: Cluster
    random: Random
    victim: int
    peer: int
    seconds: float
    announce: Callable[[str], None]
    measured_from: float = field(default_factory=time.monotonic)

    @property
    def others(self) -> list[int]:
        return [node for node in self.cluster.slots if node != self.victim]

    @property
    def zone_nodes(self) -> list[int]:
        return [node for node, zone in self.cluster.zones.items() if zone == self.cluster.zones[self.victim]]

    def both_ways(self, hosts: Iterable[int]) -> list[Link]:
        return [link for host in hosts for link in ((self.victim, host), (host, self.victim))]

    def drop(self, links: list[Link], seconds: float) -> None:
        self.cluster.network.drop(links)
        self.cluster.run_for(seconds)
        self.cluster.network.drop(())


def kill(at: Injection) -> None:
    at.announce(f"node {at.victim} gets SIGKILL")
    at.cluster.kill_nodes(at.victim)
    at.cluster.run_for(at.seconds)
    at.cluster.start_node(at.victim)


def pause(at: Injection) -> None:
    at.announce(f"node {at.victim} gets SIGSTOP")
    at.cluster.pause_node(at.victim)
    at.cluster.run_for(at.seconds)
    at.cluster.resume_node(at.victim)


def kill_client(at: Injection) -> None:
    slot = at.random.choice(sorted(at.cluster.clients))
    at.announce(f"client {slot} gets SIGKILL and is replaced, repeatedly")
    for _ in range(CLIENT_KILLS):
        at.cluster.kill_client(slot)
        at.cluster.start_client(slot)
        at.cluster.wait_for_progress()
        at.cluster.run_for(at.random.uniform(*CLIENT_LIFE_SECONDS))


def partition(at: Injection) -> None:
    at.announce(f"node {at.victim} is cut off from the other nodes, but not from clients")
    at.drop(at.both_ways(at.others), at.seconds)


def isolate(at: Injection) -> None:
    at.announce(f"node {at.victim} is cut off from the other nodes and from clients")
    at.drop(at.both_ways([*at.others, CLIENTS]), at.seconds)


def one_way(at: Injection) -> None:
    peers = at.random.choice([at.others, [at.peer]])
    named = "the other nodes" if len(peers) > 1 else f"node {at.peer}"
    if at.random.random() < 0.5:
        at.announce(f"packets from node {at.victim} to {named} are dropped")
        at.drop([(at.victim, peer) for peer in peers], at.seconds)
    else:
        at.announce(f"packets from {named} to node {at.victim} are dropped")
        at.drop([(peer, at.victim) for peer in peers], at.seconds)


def partial(at: Injection) -> None:
    at.announce(f"only the link between nodes {at.victim} and {at.peer} is cut")
    at.drop(at.both_ways([at.peer]), at.seconds)


def flapping(at: Injection) -> None:
    choices = {
        f"node {at.peer}": [at.peer],
        "the other nodes": at.others,
        "the other nodes and clients": [*at.others, CLIENTS],
    }
    named = at.random.choice(list(choices))
    at.announce(f"node {at.victim} repeatedly loses and regains {named}")
    deadline = time.monotonic() + at.seconds
    while time.monotonic() < deadline:
        at.drop(at.both_ways(choices[named]), at.random.uniform(*FLAP_SECONDS))
        at.cluster.run_for(at.random.uniform(*FLAP_SECONDS))


def power_cut(at: Injection) -> None:
    at.announce(f"node {at.victim} loses power")
    _cut_power(at.cluster, [at.victim], at.seconds)


def blackout(at: Injection) -> None:
    at.announce("all nodes lose power; the outage counts from their restart")
    _cut_power(at.cluster, at.cluster.slots, 0.0)
    at.measured_from = time.monotonic()


def _cut_power(cluster: Cluster, nodes: list[int], seconds: float) -> None:
    """Stop the nodes before their disks, so that no node sees an I/O error that a real power cut would not show it.

    A machine without power does not close its connections. Where there are namespaces, its packets are dropped too.
    """
    if cluster.network:
        cluster.network.drop([(node, host) for node in nodes for host in (CLIENTS, *cluster.slots)])
    for node in nodes:
        cluster.pause_node(node)
    for node in nodes:
        cluster.disks[node].cut_power()
    cluster.kill_nodes(*nodes)
    cluster.run_for(seconds)
    for node in nodes:
        cluster.disks[node].restore_power()
    if cluster.network:
        cluster.network.drop(())
    for node in nodes:
        cluster.start_node(node)


def kill_zone(at: Injection) -> None:
    at.announce(f"nodes {at.zone_nodes} get SIGKILL")
    at.cluster.kill_nodes(*at.zone_nodes)
    _require_service(at)
    for node in at.zone_nodes:
        at.cluster.start_node(node)


def isolate_zone(at: Injection) -> None:
    at.announce(f"nodes {at.zone_nodes} are cut off from the other zones and from clients")
    outside = [host for host in (CLIENTS, *at.cluster.slots) if host not in at.zone_nodes]
    at.cluster.network.drop(
        [link for node in at.zone_nodes for host in outside for link in ((node, host), (host, node))]
    )
    _require_service(at)
    at.cluster.network.drop(())


def _require_service(at: Injection) -> None:
    """Let the fault last, and end it only after every client has used every range."""
    at.cluster.run_for(at.seconds)
    at.cluster.wait_for_progress()


PROCESS_FAULTS = {"kill": kill, "pause": pause, "kill-client": kill_client}
NETWORK_FAULTS = {
    "partition": partition,
    "isolate": isolate,
    "one-way": one_way,
    "partial": partial,
    "flapping": flapping,
}
DISK_FAULTS = {"power-cut": power_cut, "blackout": blackout}
FAULTS = PROCESS_FAULTS | NETWORK_FAULTS | DISK_FAULTS
ZONE_FAULTS = {"kill-zone": kill_zone, "isolate-zone": isolate_zone}  # These need a cluster of their own.
