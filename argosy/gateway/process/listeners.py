"""The listening sockets of the gateways. The node binds them, so that they survive the restart of a gateway."""

import socket
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

from argosy.gateway.process.protocols import PROTOCOLS, GatewayProtocol
from argosy.node.base.child_process import private_descriptor
from argosy.node.base.errors import AddressError
from argosy.node.transport.address import format_address, is_wildcard, parse_address
from argosy.node.transport.sockets import REMOTE_ADVICE, open_listening_socket

Listeners = dict[str, socket.socket]


@contextmanager
def open_listeners(addresses: Mapping[str, str | None], has_tls: bool, insecure: bool) -> Iterator[Listeners]:
    """Listen at the address of each protocol that has one. Raises NodeError, also if an extra is not installed."""
    with ExitStack() as stack:
        listeners = {}
        for name, address in addresses.items():
            if address is not None:
                PROTOCOLS[name].require_installed()
                listeners[name] = stack.enter_context(_listen(PROTOCOLS[name], address, has_tls, insecure))
        yield listeners


def _listen(protocol: GatewayProtocol, address: str, has_tls: bool, insecure: bool) -> socket.socket:
    allow_remote = has_tls or (insecure and not protocol.requires_tls)
    try:
        return socket.socket(fileno=private_descriptor(open_listening_socket(address, allow_remote).detach()))
    except AddressError as error:
        advice = "pass --tls-dir, or --insecure to run without TLS"
        if protocol.requires_tls:
            advice = "pass --tls-dir and give each user a password, or listen on 127.0.0.1; --insecure does not apply"
        raise AddressError(f"{protocol.option}: {str(error).replace(REMOTE_ADVICE, advice)}") from error


def local_address(bound: str) -> str:
    """Return the address at which this machine reaches a listener. An advertised address may not lead back to it."""
    host, port = parse_address(bound)
    return format_address("::1" if ":" in host else "127.0.0.1", port) if is_wildcard(host) else bound


def bound_addresses(listeners: Listeners) -> dict[str, str]:
    """Return the address of each listener, with the port that the kernel has picked for port 0."""
    return {name: format_address(*listener.getsockname()[:2]) for name, listener in listeners.items()}
