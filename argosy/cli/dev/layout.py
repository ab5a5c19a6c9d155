"""The directory and port of each node of a local cluster."""

import errno
import socket
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import click

from argosy.gateway.process.protocols import PROTOCOLS
from argosy.node.base.files import exists
from argosy.node.transport.address import format_address, parse_address

HOST = "127.0.0.1"
DEFAULT_NODES = 3
NODES_MAX = 9
PORT_MAX = 65_535
# The protocols that a node serves without being asked, this far above its own port if that port is free.
DEFAULT_PORT_OFFSETS = {"http": 100, "pg": 200}


@dataclass(frozen=True, slots=True)
class NodePlan:
    """One node to start. In a new cluster, `number` becomes its node id. `gateways` has an address by protocol."""

    number: int
    directory: Path
    listen: str
    gateways: Mapping[str, str]


def plan_nodes(root: Path, count: int | None, first_port: int, gateway_ports: Mapping[str, int] = {}) -> list[NodePlan]:
    """Return the nodes in the order in which they must start. Raises `ClickException` if they cannot run.

    Nodes that already belong to the cluster come first. A new node needs their quorum to join, and would create a
    second cluster if it were the first to start.
    """
    try:
        if exists(root / "identity"):
            raise click.ClickException(
                f"{root} is the data directory of a single node; run it with `argosy start`, or use another directory"
            )
        members = [number for number in range(1, NODES_MAX + 1) if exists(_directory(root, number) / "journal")]
    except OSError as error:
        raise click.ClickException(f"{root} cannot be read: {error.strerror}; use another directory") from error
    if count is None:
        count = len(members) or DEFAULT_NODES
    if count < len(members):
        raise click.ClickException(
            f"{root} holds a cluster of {len(members)} nodes; omit --nodes, or use another directory"
        )
    numbers = [*members, *(number for number in range(1, NODES_MAX + 1) if number not in members)][:count]
    listen = _addresses(numbers, first_port, "--port")
    gateways = {name: _addresses(numbers, first, f"--{name}-port") for name, first in gateway_ports.items()}
    return [
        NodePlan(number, _directory(root, number), listen[number], {name: gateways[name][number] for name in gateways})
        for number in numbers
    ]


def _addresses(numbers: list[int], first_port: int, option: str) -> dict[int, str]:
    """Return consecutive addresses by node number. Raises `ClickException` unless they are free."""
    ports = {number: first_port and first_port + index for index, number in enumerate(sorted(numbers))}
    for port in ports.values():
        _require_free(port, option)
    return {number: format_address(HOST, port) for number, port in ports.items()}


def gateway_options(plan: NodePlan) -> list[str]:
    """Return the options of a node for the protocols that were asked for, and for the installed default ones."""
    defaults = {
        name: _default_address(plan, offset)
        for name, offset in DEFAULT_PORT_OFFSETS.items()
        if PROTOCOLS[name].is_installed
    }
    return [f"{PROTOCOLS[name].option}={address}" for name, address in {**defaults, **plan.gateways}.items()]


def _default_address(plan: NodePlan, offset: int) -> str:
    """Return an address for a node's gateway. The cluster should start even if the usual port is taken."""
    port = parse_address(plan.listen)[1]
    port = port and port + offset
    try:
        _require_free(port)
    except click.ClickException:
        port = 0
    return format_address(HOST, port)


def _directory(root: Path, number: int) -> Path:
    return root / f"node{number}"


def _require_free(port: int, option: str = "--port") -> None:
    """Raise `ClickException` if a node could not listen on the port, so that no node starts in vain."""
    if port > PORT_MAX:
        raise click.ClickException(f"the nodes would need ports above {PORT_MAX}; pass a lower {option}")
    try:
        socket.create_server((HOST, port)).close()
    except OSError as error:
        problem = (
            "is in use, perhaps by another `argosy dev`; stop that program, or"
            if error.errno == errno.EADDRINUSE
            else f"cannot be used: {error.strerror};"
        )
        raise click.ClickException(f"port {port} {problem} pass another {option} (0 picks free ports)") from error
