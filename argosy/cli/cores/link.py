"""A store's side of its supervisor: the inherited sockets, and the heartbeats."""

import os
import socket
import threading
from contextlib import suppress
from typing import Final

import trio

from argosy.gateway.base.workers import WorkerSlot
from argosy.gateway.process.watchdog import HEARTBEAT_SECONDS

EXIT_REMOVED: Final = 4  # the exit status of a store that has been decommissioned


class SupervisorLink:
    """The connection of store `number` to its supervisor.

    A heartbeat is a line. It is empty while the store opens its directory, and then has the node's id and address.
    """

    def __init__(self, number: int, listeners: dict[str, int], workers: WorkerSlot, heartbeats: int) -> None:
        self.number, self.workers = number, workers
        self.listeners = {name: socket.socket(fileno=descriptor) for name, descriptor in listeners.items()}
        # The descriptor stays open to the end, so that the supervisor also notices a hung exit.
        self._socket = socket.socket(fileno=os.dup(heartbeats))
        self._socket.settimeout(HEARTBEAT_SECONDS)
        self._is_serving = False
        threading.Thread(target=self._follow_supervisor, name="argosy-supervisor", daemon=True).start()

    async def send_heartbeats(self, node: int, address: str) -> None:
        """Send the heartbeats from the event loop until cancelled, so that they stop if the loop is stuck."""
        self._is_serving = True
        try:
            while True:
                self._send(f"{node} {address}")
                await trio.sleep(HEARTBEAT_SECONDS)
        finally:
            self._is_serving = False

    def _send(self, line: str) -> None:
        with suppress(OSError):  # The supervisor is paused or gone. The descriptor itself does not block.
            os.write(self._socket.fileno(), f"{line}\n".encode())

    def _follow_supervisor(self) -> None:
        """Exit when the supervisor does. Joining, repairing and flushing may take any time, so they are no hang."""
        while True:
            try:
                with suppress(ConnectionError):
                    self._socket.recv(1)
                os._exit(1)  # Every acknowledged write is durable, so this loses nothing.
            except TimeoutError:
                if not self._is_serving:
                    self._send("")
