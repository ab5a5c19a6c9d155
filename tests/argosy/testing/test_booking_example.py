"""An example to copy: a program that sells seats, and a test that injects faults into its cluster during the sale.

`book` is correct. `book_carelessly` reads outside the transaction that writes, so it sometimes sells a seat twice. A
seed that exposes the bug reproduces it every time.
"""

from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

import pytest
import trio

import argosy
import argosy.testing

SEATS = [f"seat {number}" for number in range(1, 6)]
BUYERS = ["ann", "bob", "cleo", "dan"]
Book = Callable[[Any, str, str], Awaitable[bool]]


@argosy.transactional
async def book(tx: argosy.AsyncTransaction, seat: str, buyer: str) -> bool:
    """Book the seat for the buyer. Returns False if it is already taken."""
    if await tx.get(seat) is not None:
        return False
    tx.put(seat, buyer)
    return True


async def book_carelessly(db: argosy.AsyncDatabase, seat: str, buyer: str) -> bool:
    """Book the seat without a transaction, so that the read may be stale by the time of the write."""
    if await db.get(seat) is not None:
        return False
    await db.put(seat, buyer)
    return True


async def sale(c: argosy.testing.AsyncSimulatedCluster, book: Book) -> list[str]:
    """Sell all seats while nodes fail. Returns the seats that were confirmed to a buyer who does not own them."""
    confirmed: dict[str, set[str]] = {seat: set() for seat in SEATS}

    async def buy(buyer: str) -> None:
        for seat in SEATS:
            await c.run_for(0.5)
            try:
                if await book(c.database, seat, buyer):
                    confirmed[seat].add(buyer)
            except argosy.OutcomeUnknown, argosy.Unavailable:
                pass  # The buyer gets no confirmation.

    async def inject_faults() -> None:
        rng = Random(c.seed)
        for _ in range(3):
            node = rng.choice(c.nodes)
            c.partition({node}, set(c.nodes) - {node})
            await c.run_for(rng.uniform(0.2, 2.0))
            c.heal()
            c.crash(node, silent=True)
            await c.run_for(rng.uniform(0.2, 2.0))
            c.restart(node)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(inject_faults)
        for buyer in BUYERS:
            nursery.start_soon(buy, buyer)
    owners = {seat: (await c.database.get(seat) or b"").decode() for seat in SEATS}
    assert any(owners.values()), "no seat was sold"
    return [seat for seat in SEATS if not confirmed[seat] <= {owners[seat]}]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("seed", range(5))
def test_no_seat_is_sold_twice(seed: int) -> None:
    assert argosy.testing.run(lambda c: sale(c, book), seed=seed, network="random") == []


def test_careless_booking_is_caught_and_its_seed_replays_it() -> None:
    def sold_twice(seed: int) -> list[str]:
        return argosy.testing.run(lambda c: sale(c, book_carelessly), seed=seed, network="random")

    seed = next(seed for seed in range(20) if sold_twice(seed))
    assert sold_twice(seed) == sold_twice(seed) != []
