"""Two Raft groups do not make a transfer atomic. A transaction does.

Each account is in its own range, and each range is a Raft group. Raft keeps each write safe, but nothing ties the two
logs together. Here the client gives up at various moments of a transfer, as if it had crashed.
"""

from collections.abc import Awaitable, Callable

import trio

import argosy
import argosy.testing
from examples.consensus.claims import claim

MILLISECONDS = (0.1, 1, 2, 4, 8, 16, 32, 64, 1000)


async def two_puts(db: argosy.AsyncDatabase) -> None:
    """Move 10 from one account to the other, with one write to each group."""
    await db.put("checking", "90")
    await db.put("savings", "110")


async def transaction(db: argosy.AsyncDatabase) -> None:
    """Move 10 from one account to the other, in a transaction."""
    async with db.transaction() as tx:
        tx.put("checking", "90")
        tx.put("savings", "110")


async def outcomes(
    cluster: argosy.testing.AsyncSimulatedCluster, transfer: Callable[[argosy.AsyncDatabase], Awaitable[None]]
) -> set[tuple[int, ...]]:
    """Interrupt the transfer after each of the delays. Returns the pairs of balances that remain."""
    db, found = cluster.database, set()
    for milliseconds in MILLISECONDS:
        await db.batch([("checking", "100"), ("savings", "100")])
        with trio.move_on_after(milliseconds / 1000):
            await transfer(db)
        await trio.sleep(1)
        balances = tuple([int(value) async for _, value in db.scan()])
        print(f"  the client stops after {milliseconds:>6} ms: balances {balances}, total {sum(balances)}")
        found.add(balances)
    return found


async def main(cluster: argosy.testing.AsyncSimulatedCluster) -> None:
    """Compare the two ways to transfer."""
    await cluster.split("savings")
    print("Two puts:")
    claim("a client that stops between the puts loses money", (90, 100) in await outcomes(cluster, two_puts))
    print("One transaction:")
    claim(
        "a transaction applies both writes or neither", await outcomes(cluster, transaction) <= {(100, 100), (90, 110)}
    )


argosy.testing.run(main, seed=1)
