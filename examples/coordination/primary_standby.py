"""A primary and a standby that elect a leader, which then serves requests from its own memory.

The service hands out ticket numbers. Consensus is needed only to choose the primary and to reserve a block of numbers.
A request costs a look at the local clock, and no message.
"""

import sys
from concurrent.futures import ThreadPoolExecutor

import argosy

BLOCK = 1_000


class NotPrimary(Exception):
    """This server may not answer. The client must ask the election who leads."""


def reserve_block(tx: argosy.Transaction, term: argosy.Term) -> int:
    """Reserve the next numbers, and return the last used one. The guard stops a former primary."""
    tx.guard(term)
    reserved = int(tx.get("tickets/reserved", b"0"))
    tx["tickets/reserved"] = str(reserved + BLOCK)
    return reserved


class TicketServer:
    """One server, with its own lease, as if it were a process of its own."""

    def __init__(self, db: argosy.Database, name: str) -> None:
        self.db, self.name = db, name
        self.lease = db.lease(ttl=10)
        self.term: argosy.Term | None = None
        self.last_ticket = self.block_end = 0

    def take_over(self) -> None:
        """Wait to become the primary. A standby spends its life in this call."""
        self.term = self.db.election("tickets", lease=self.lease).campaign(self.name)

    def ticket(self) -> int:
        """Serve one request."""
        if self.term is None or not self.term.held:  # This becomes false before the lease can expire.
            raise NotPrimary(self.name)
        if self.last_ticket == self.block_end:
            self.last_ticket = self.db.run(reserve_block, self.term)
            self.block_end = self.last_ticket + BLOCK
        self.last_ticket += 1
        return self.last_ticket


def main(db: argosy.Database) -> None:
    """Serve from one server, let it fail, and serve from the other."""
    first, second = TicketServer(db, "server-a"), TicketServer(db, "server-b")
    first.take_over()
    with ThreadPoolExecutor() as pool:
        standby = pool.submit(second.take_over)
        leaders = db.election("tickets").observe()
        print("primary:", next(filter(None, leaders)).value.decode())
        tickets = [first.ticket() for _ in range(3)]
        print("tickets:", tickets)

        first.lease.revoke()  # A crash has the same effect once the TTL has passed.
        standby.result()
    print("primary:", next(filter(None, leaders)).value.decode())
    try:
        first.ticket()
    except NotPrimary:
        print("server-a refuses to serve")
    later = [second.ticket() for _ in range(3)]
    print("tickets:", later)
    assert min(later) > max(tickets), "a ticket was handed out twice"
    second.lease.revoke()


if __name__ == "__main__":
    with argosy.connect(sys.argv[1]) if sys.argv[1:] else argosy.open(":memory:") as database:
        main(database)
