"""The `sql-shards` workload: a hash-sharded table and its indexes, whose numbers of buckets keep changing.

Each snapshot must give the same events through every key, in order and in both directions (rules H1 and H2). The
sessions have PostgreSQL's defaults, so the values of a sequence must rise in the order of the calls (rule H4).
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix
from argosy.txn.client.database import KvDatabase
from tests.simulator.workloads.sql.connections import SessionWorkload, SimulatedSession, query

SCHEMA = """
CREATE TABLE IF NOT EXISTS events (id serial PRIMARY KEY, token int NOT NULL, slot int UNIQUE WITH (bucket_count = 2))
    WITH (bucket_count = 3);
CREATE INDEX IF NOT EXISTS by_token ON events (token) WITH (bucket_count = 4);
CREATE SEQUENCE IF NOT EXISTS tickets
"""
SLOTS = 60
EVENTS_BEFORE_REWRITE = 100  # A rewrite moves the rows away from the keys at which ranges are split.


class SqlShardsWorkload(SessionWorkload):
    """Inserts, deletes, ordered scans and conversions of one table."""

    name = "sql-shards"
    concurrency = 3
    has_defaults = True

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        prefixes = [index_prefix(FIRST_TABLE_ID, PRIMARY_INDEX_ID + each) for each in range(3)]
        self.keys = [
            Buckets(each, 3).stored_key(each + encode_value(key)) for each in prefixes for key in range(3, 40, 4)
        ]
        self._kept: set[int] = set()  # the ids of the acknowledged events that are never deleted
        self._tickets = {0}

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the table."""
        yield from self.retry_until_ok(lambda: self._run(database, self._create))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one random statement or transaction."""
        choices = (self._insert, self._delete, self._draw_ticket, self._check_snapshot, self._convert)
        (work,) = self.rng.choices(choices, (20, 6, 30, 8, 1))
        yield from self.run_operation(client, self._run(database, work))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check the final state."""
        yield from self.retry_until_ok(lambda: self._run(database, self._check_snapshot))

    def _create(self, session: SimulatedSession) -> Coro[None]:
        yield from query(session, SCHEMA)

    def _insert(self, session: SimulatedSession) -> Coro[None]:
        token = self.next_unique_id()
        values = f"({token}, NULL), ({token}, {self.rng.randrange(SLOTS)})"
        text = f"INSERT INTO events (token, slot) VALUES {values} ON CONFLICT (slot) DO NOTHING RETURNING id"
        self._kept.add((yield from query(session, text))[0][0])

    def _delete(self, session: SimulatedSession) -> Coro[None]:
        first = self.rng.randrange(SLOTS)
        yield from query(session, f"DELETE FROM events WHERE slot BETWEEN {first} AND {first + 3}")

    def _draw_ticket(self, session: SimulatedSession) -> Coro[None]:
        highest = max(self._tickets)
        ((ticket,),) = yield from query(session, "SELECT nextval('tickets')")
        if ticket <= highest or ticket in self._tickets:
            self._errors.append(f"ticket {ticket} was drawn twice, or after ticket {highest}")
        self._tickets.add(ticket)

    def _convert(self, session: SimulatedSession) -> Coro[None]:
        may_rewrite = len(self._kept) > EVENTS_BEFORE_REWRITE
        index = self.rng.choice(("events_slot_key", "by_token", *["events_pkey"] * may_rewrite))
        action = self.rng.choice(("RESET (bucket_count)", "SET (bucket_count = 3)", "SET (bucket_count = 7)"))
        yield from query(session, f"ALTER INDEX {index} {action}")

    def _check_snapshot(self, session: SimulatedSession) -> Coro[None]:
        kept = set(self._kept)
        yield from query(session, "BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
        events = yield from query(session, "SELECT id, token, slot FROM events ORDER BY id")
        ids = sorted({key for key, _, _ in events} | kept)
        expected: dict[str, Rows] = {
            "count(*) FROM events": [(len(events),)],
            "id FROM events WHERE token + 1 > 0 ORDER BY id": list(zip(ids)),
            "id FROM events ORDER BY id LIMIT 40": list(zip(ids[:40])),
            "id FROM events ORDER BY id DESC LIMIT 20": list(zip(ids[::-1][:20])),
            "token, id FROM events WHERE token >= 0 ORDER BY 1, 2": sorted((token, key) for key, token, _ in events),
            "slot FROM events WHERE slot >= 0 ORDER BY 1": sorted({each[2:] for each in events} - {(None,)}),
        }
        if [key for key, _, _ in events] != ids:
            self._errors.append(f"the events are {events}, but their ids should be {ids}")
        for text, rows in expected.items():
            if (found := (yield from query(session, f"SELECT {text}"))) != rows:
                self._errors.append(f"SELECT {text} returned {found} instead of {rows}")
        yield from query(session, "COMMIT")
