"""A help desk for several tenants, with typed mappings, an index by state and a queue of new tickets.

Run it without arguments for a database in memory, or with the address of a cluster.
"""

import sys
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum

import argosy


class State(StrEnum):
    """Whether a ticket still needs work."""

    OPEN = "open"
    CLOSED = "closed"


@dataclass(frozen=True)
class Ticket:
    """A request for help. Its number is unique within its tenant."""

    tenant: str
    number: int
    title: str
    created: datetime
    state: State = State.OPEN
    assignee: str | None = None

    @property
    def index_key(self) -> tuple[str, State, datetime, int]:
        """The ticket's place in the index, which lists the tickets of one tenant and state by age."""
        return self.tenant, self.state, self.created, self.number


def save(tx: argosy.Transaction, ticket: Ticket) -> None:
    """Store a ticket, and keep the index and the number of tickets in each state up to date."""
    tickets, index, counts = tx.mapping("tickets", Ticket), tx.mapping("by_state"), tx.mapping("counts", int)
    if old := tickets.get((ticket.tenant, ticket.number)):
        del index[old.index_key]
        counts.add((old.tenant, old.state), -1, minimum=0)
    tickets[ticket.tenant, ticket.number] = ticket
    index[ticket.index_key] = None
    counts.add((ticket.tenant, ticket.state))


@argosy.transactional
def create(tx: argosy.Transaction, tenant: str, title: str) -> Ticket:
    """Open a ticket, and queue it for assignment."""
    numbers = tx.mapping("numbers", int)
    numbers[tenant] = number = numbers.get(tenant, 0, for_update=True) + 1
    ticket = Ticket(tenant, number, title, datetime.now(UTC))
    save(tx, ticket)
    tx.queue("unassigned", tuple[str, int]).put((tenant, number))
    return ticket


@argosy.transactional
def assign_next(tx: argosy.Transaction, agent: str) -> None:
    """Give the oldest unassigned ticket to an agent, if there is one."""
    if item := tx.queue("unassigned", tuple[str, int]).pop():
        save(tx, replace(tx.mapping("tickets", Ticket)[item.value], assignee=agent))


@argosy.transactional
def close(tx: argosy.Transaction, tenant: str, number: int) -> None:
    """Close a ticket."""
    save(tx, replace(tx.mapping("tickets", Ticket)[tenant, number], state=State.CLOSED))


def page(db: argosy.Database, tenant: str, state: State, after: Ticket | None = None, size: int = 20) -> list[Ticket]:
    """Return the next tickets of a tenant in one state, newest first. This takes two reads of one snapshot."""
    with db.snapshot() as snapshot:
        last_key = after.index_key if after else None
        entries = snapshot.mapping("by_state").scan(prefix=(tenant, state), after=last_key, reverse=True, limit=size)
        found = snapshot.mapping("tickets", Ticket).get_many([(tenant, key[-1]) for key, _ in entries])
    return [ticket for ticket in found if ticket]


def main() -> None:
    """Open four tickets, assign and close some, and list the rest in pages of two."""
    with argosy.connect(sys.argv[1]) if sys.argv[1:] else argosy.open(":memory:") as db:
        first, *_ = [create(db, "acme", title) for title in ("No power", "No sound", "No network", "No paper")]
        for agent in "day shift", "night shift":
            assign_next(db, agent)
        close(db, "acme", first.number)
        print(db.mapping("counts", int)["acme", State.OPEN], "open tickets")
        tickets = page(db, "acme", State.OPEN, size=2)
        while tickets:
            print(", ".join(f"{each.title} ({each.assignee or 'unassigned'})" for each in tickets))
            tickets = page(db, "acme", State.OPEN, after=tickets[-1], size=2)


if __name__ == "__main__":
    main()
