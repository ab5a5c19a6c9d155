"""Private network namespaces whose packets a router can drop.

Each node has a namespace, and the clients share another one. This process moves into a further namespace that routes
between them, so one atomic nftables update changes all links, and a sender gets no error for a dropped packet. The
namespaces have no names and no link to the machine's network. They disappear with the processes that use them.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.chaos import system

CLIENTS = 0  # the host number of the clients; nodes are numbered from 1

Link = tuple[int, int]  # the source host and the destination host of packets


def host_address(host: int) -> str:
    return f"10.77.{host}.2"


def ruleset(dropped: Iterable[Link]) -> str:
    """Return the nftables script that drops the packets of exactly these directed links."""
    lines = [
        "add table ip chaos",
        "add chain ip chaos cuts { type filter hook forward priority 0; }",
        "flush chain ip chaos cuts",
    ]
    for source, target in sorted(dropped):
        lines.append(f"add rule ip chaos cuts ip saddr {host_address(source)} ip daddr {host_address(target)} drop")
    return "\n".join(lines) + "\n"


class Network:
    """The router and its hosts. Raises `Unsupported`, and then leaves this process in its original namespace."""

    def __init__(self, nodes: int) -> None:
        system.require_root({"ip": "iproute2", "nft": "nftables"})
        original = _current_namespace()
        self._hosts: dict[int, int] = {}
        try:
            os.unshare(os.CLONE_NEWNET)
        except OSError as error:
            raise system.Unsupported(f"cannot create a network namespace: {error}") from error
        try:
            self._router = _current_namespace()
            system.run("ip", "link", "set", "dev", "lo", "up")
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            for host in range(nodes + 1):
                self._add_host(host)
            self.drop(())
        except OSError as error:
            os.setns(original, os.CLONE_NEWNET)
            raise system.Unsupported(f"cannot set up network namespaces: {error}") from error

    def _add_host(self, host: int) -> None:
        gateway, device = f"10.77.{host}.1", f"host{host}"
        os.unshare(os.CLONE_NEWNET)
        self._hosts[host] = _current_namespace()
        os.setns(self._router, os.CLONE_NEWNET)
        namespace = f"/proc/{os.getpid()}/fd/{self._hosts[host]}"
        system.run("ip", "link", "add", "name", device, "type", "veth", "peer", "name", "eth0", "netns", namespace)
        system.run("ip", "-batch", "-", stdin=f"address add {gateway}/24 dev {device}\nlink set dev {device} up\n")
        commands = (
            f"address add {host_address(host)}/24 dev eth0",
            "link set dev lo up",
            "link set dev eth0 up",
            f"route add default via {gateway}",
        )
        with self.inside(host):
            system.run("ip", "-batch", "-", stdin="\n".join(commands) + "\n")

    @contextmanager
    def inside(self, host: int) -> Iterator[None]:
        """Run the block in a host's namespace. Processes that the block starts stay there."""
        try:
            os.setns(self._hosts[host], os.CLONE_NEWNET)
            yield
        finally:
            os.setns(self._router, os.CLONE_NEWNET)

    def drop(self, links: Iterable[Link]) -> None:
        """Drop all packets on these links, and restore all other links."""
        system.run("nft", "-f", "-", stdin=ruleset(links))


def _current_namespace() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)
