"""The files that the SQL workers of `argosy start --cores` share, besides their listening socket.

A table holds each worker's number of connections, so that the idlest worker accepts the next one. Each worker also has
a mailbox, a pair of datagram sockets, through which the others pass it the cancel requests for its connections.
"""

import os
import socket
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final, NamedTuple

from argosy.node.base.child_process import private_descriptor

ABSENT: Final = 0xFFFF  # the table's entry for a worker that is not running
_ENTRY_BYTES: Final = 2


class WorkerSlot(NamedTuple):
    """A worker's position, and its descriptors: the table, its own mailbox, and the sending ends of all mailboxes."""

    position: int
    table: int
    mailbox: int
    senders: list[int]

    @property
    def descriptors(self) -> list[int]:
        """The descriptors that the worker must inherit."""
        return [self.table, self.mailbox, *self.senders]

    def publish(self, connections: int) -> None:
        """Write the worker's number of connections, or ABSENT, to the table."""
        with suppress(OSError):  # On a full disk, the connections are merely spread less evenly.
            os.pwrite(self.table, connections.to_bytes(_ENTRY_BYTES), self.position * _ENTRY_BYTES)

    def counts(self) -> list[int]:
        """Return the table's entries."""
        table = os.pread(self.table, len(self.senders) * _ENTRY_BYTES, 0)
        return [int.from_bytes(table[at : at + _ENTRY_BYTES]) for at in range(0, len(table), _ENTRY_BYTES)]


@contextmanager
def open_worker_slots(count: int) -> Iterator[list[WorkerSlot]]:
    """Create the files for `count` workers, all of which are absent at first. Raises OSError."""
    with ExitStack() as stack:

        def keep(descriptor: int) -> int:
            descriptor = private_descriptor(descriptor)
            stack.callback(os.close, descriptor)
            return descriptor

        with tempfile.TemporaryFile() as file:
            table = keep(os.dup(file.fileno()))
        os.write(table, ABSENT.to_bytes(_ENTRY_BYTES) * count)
        pairs = [[keep(end.detach()) for end in socket.socketpair(type=socket.SOCK_DGRAM)] for _ in range(count)]
        senders = [sender for _, sender in pairs]
        yield [WorkerSlot(position, table, mailbox, senders) for position, (mailbox, _) in enumerate(pairs)]
