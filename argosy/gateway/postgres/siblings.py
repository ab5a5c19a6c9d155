"""The cooperation of the SQL workers that share a port under `argosy start --cores`.

A backend's process id, modulo the number of workers, is the position of its worker. Any worker can therefore route a
cancel request without the help of a node.
"""

import os
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Final

import trio

from argosy.gateway.base.workers import ABSENT, WorkerSlot
from argosy.txn.activity.messages import IDS_PER_NODE, first_process_id

PID_BYTES: Final = 4
KEY_BYTES: Final = 8  # the process id and a secret
DEFER_SECONDS: Final = 0.002
DEFERRALS_MAX: Final = 10  # After these, the idlest worker is presumably stuck.


class Siblings:
    """One worker's view of the others. Without a slot, the worker is the only one."""

    def __init__(self, slot: WorkerSlot | None) -> None:
        self.count, self._position = (1, 0) if slot is None else (len(slot.senders), slot.position)
        self._slot, self._connections = slot, 0
        self.count_connections(0)

    def count_connections(self, change: int) -> None:
        """Record that this worker has accepted or closed connections."""
        self._connections += change
        if self._slot is not None:
            self._slot.publish(self._connections)

    async def defer_to_idler(self) -> None:
        """Give a worker with fewer connections a moment to accept the waiting one."""
        for _ in range(DEFERRALS_MAX):
            if self._slot is None or self._connections <= min(self._slot.counts()):
                return
            await trio.sleep(DEFER_SECONDS)

    def random_pid(self, node: int) -> bytes:
        """Return a positive process id of this worker, among those of its node."""
        offset = int.from_bytes(os.urandom(PID_BYTES)) % (IDS_PER_NODE // self.count - 2)
        multiple = first_process_id(node) // self.count + 1 + offset
        return (multiple * self.count + self._position).to_bytes(PID_BYTES)

    async def forward_cancel(self, key: bytes) -> bool:
        """Pass a cancel request to its worker if that is another one. Returns whether that has carried it out.

        The client goes on when its request's connection closes, so a late cancel could hit its next statement. The
        request therefore carries one end of a socket pair, which the other worker closes when it is done. It first
        writes a byte if it has the connection.
        """
        owner = int.from_bytes(key[:PID_BYTES]) % self.count
        if self._slot is None or owner == self._position or self._slot.counts()[owner] == ABSENT:
            return False
        with suppress(OSError), socket.socket(fileno=os.dup(self._slot.senders[owner])) as sender:
            sender.setblocking(False)  # If the mailbox is full, the request is dropped.
            done, receipt = socket.socketpair()
            with done:
                with receipt:
                    socket.send_fds(sender, [key[: KEY_BYTES + 1]], [receipt.fileno()])
                await trio.lowlevel.wait_readable(done)
                return bool(done.recv(1))
        return False

    async def receive_cancels(self, cancel: Callable[[bytes], bool]) -> None:
        """Carry out the requests from other workers, until cancelled."""
        if self._slot is None:
            await trio.sleep_forever()
        with socket.socket(fileno=os.dup(self._slot.mailbox)) as mailbox:
            mailbox.setblocking(False)
            while True:
                await trio.lowlevel.wait_readable(mailbox)
                with suppress(BlockingIOError, ConnectionError):
                    key, receipts, _, _ = socket.recv_fds(mailbox, KEY_BYTES + 1, 1)
                    try:
                        if cancel(key) and receipts:
                            os.write(receipts[0], b".")
                    finally:
                        for receipt in receipts:
                            os.close(receipt)
