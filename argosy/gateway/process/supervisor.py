"""The node's side of the gateway process. A thread waits for the child, so the node's event loop is not involved."""

import socket
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.process.protocols import PROTOCOLS, GatewayProtocol
from argosy.node.base.child_process import private_descriptor, start_child, stop_child
from argosy.node.base.clock import Clock
from argosy.node.base.errors import AddressError
from argosy.node.transport.address import format_address, is_wildcard, parse_address
from argosy.node.transport.sockets import REMOTE_ADVICE, open_listening_socket

CHILD_MODULE = "argosy.gateway.process.child"
RESTART_SECONDS_MIN = 0.1
RESTART_SECONDS_MAX = 10.0  # A child that has run for this long resets the backoff.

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


@contextmanager
def running_gateway(config: GatewayConfig, log: Any) -> Iterator[None]:
    """Keep a gateway running during the block."""
    supervisor = _Supervisor(config, log)
    thread = threading.Thread(target=supervisor.run, name="argosy-gateway", daemon=True)
    thread.start()
    try:
        yield
    finally:
        supervisor.stop()
        thread.join()


class _Supervisor:
    """The current child. `_lock` makes sure that none starts after `stop`."""

    def __init__(self, config: GatewayConfig, log: Any) -> None:
        self._config, self._log = config, log
        self._lock, self._stopping = threading.Lock(), threading.Event()
        self._child: subprocess.Popen[bytes] | None = None

    def run(self) -> None:
        """Start the child again whenever it exits, until `stop`."""
        clock, pause = Clock(), 0.0
        while not self._stopping.wait(pause):
            started = clock.now()
            why = self._run_child()
            pause = 0.0 if clock.now() - started >= RESTART_SECONDS_MAX else pause
            pause = min(max(2 * pause, RESTART_SECONDS_MIN), RESTART_SECONDS_MAX)
            if not self._stopping.is_set():
                self._log.error("the gateway has stopped and will be restarted", why=why, after_seconds=pause)

    def _run_child(self) -> str:
        """Run one child to its end, and return how it ended."""
        with self._lock:
            if self._stopping.is_set():
                return ""
            try:
                child = start_child(CHILD_MODULE, [self._config.to_json()], list(self._config.listeners.values()))
            except OSError as error:
                return str(error)
            self._child = child
        status = child.wait()
        return f"exit status {status}" if status >= 0 else f"signal {-status}"

    def stop(self) -> None:
        """Stop the child, and start no other."""
        with self._lock:
            self._stopping.set()
        if self._child is not None:
            self._child.terminate()
            stop_child(self._child)
