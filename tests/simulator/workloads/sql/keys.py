"""The `sql-keys` workload: foreign keys and generated keys under concurrent writes.

Owners have a SERIAL key, and items a key like SQLite's row id. Items follow their owner through cascades. Notes have no
key, and hold their owner in place with a deferred foreign key. Each owner has a token that never changes, which its
items copy, so a cascade that reaches the wrong rows is noticed too.

The checks are: no snapshot has an orphan, no generated value is handed out twice, a transaction that leaves an orphan
does not commit, and an item disappears only with its owner.
"""

from collections import Counter
from collections.abc import Callable
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.session.sources import simulated_sources
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_tuple, index_prefix
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from tests.simulator.workloads.sql.transfers import ERRORS_BY_SQLSTATE, query_rows

SCHEMA_STATEMENTS = (
    "CREATE TABLE IF NOT EXISTS owners (id SERIAL PRIMARY KEY, token INTEGER NOT NULL)",
    "CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, token INTEGER NOT NULL,"
    " owner INTEGER NOT NULL REFERENCES owners ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE IF NOT EXISTS notes (item INTEGER REFERENCES items ON DELETE SET NULL,"
    " owner INTEGER REFERENCES owners DEFERRABLE INITIALLY DEFERRED)",
    "CREATE SEQUENCE IF NOT EXISTS tickets",
)
OWNER_INDEX = "CREATE INDEX IF NOT EXISTS items_owner ON items (owner)"
OWNERS_MAX = 6  # With few owners, the removal of one often meets the insertion of its children.


class SqlKeysWorkload(Workload):
    """Inserts, deletes and key changes in three tables that reference each other."""

    name = "sql-keys"
    concurrency = 2  # The sessions of a process share their blocks of generated values.
    keyspace = SQL_SPACE

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [
            index_prefix(FIRST_TABLE_ID + table, PRIMARY_INDEX_ID) + encode_tuple((key,))
            for table in range(4)
            for key in (0, 4, 16, 64)
        ]
        self._engines: dict[KvDatabase, SqlEngine] = {}
        self._owners: dict[int, int] = {}  # the tokens of the owners that probably exist, by id
        self._items: dict[int, int] = {}  # the owner's token of each item whose insert was acknowledged
        self._generated: Counter[tuple[str, int]] = Counter()
        self._errors: list[str] = []

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the tables, in some runs with an index on a foreign key."""
        statements = (*SCHEMA_STATEMENTS, *[OWNER_INDEX] * (self.rng.random() < 0.5))

        def create(session: Session) -> Coro[None]:
            for sql in ("BEGIN", *statements, "COMMIT"):
                yield from session.execute(sql)

        yield from self.retry_until_ok(lambda: self._run_in_session(database, create))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one random statement or transaction."""
        choices: list[tuple[Callable[[Session], Coro[None]], int]] = [
            (self._add_owner, 3 if len(self._owners) < OWNERS_MAX else 0),
            (self._draw_tickets, 1),
            (self._add_note_before_owner, 1),
            (self._check_snapshot, 2),
        ]
        if self._owners:
            choices += [(self._add_items, 5), (self._add_note, 1), (self._delete_owner, 3), (self._move_owner, 1)]
        (work,) = self.rng.choices([each for each, _ in choices], [weight for _, weight in choices])
        yield from self.run_operation(client, self._run_in_session(database, work))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check the final state."""
        yield from self.retry_until_ok(lambda: self._run_in_session(database, self._check_snapshot))

    def check(self) -> None:
        """Report the first error that a client saw, or a value that was generated twice."""
        repeated = (f"{source} generated {value} twice" for (source, value), n in self._generated.items() if n > 1)
        for error in (*self._errors, *repeated):
            raise Violation(error)

    def _run_in_session(self, database: KvDatabase, work: Callable[[Session], Coro[None]]) -> Coro[None]:
        """Run `work` in a new session. A foreign key violation is an expected way for it to end."""
        if database not in self._engines:
            engine = self._engines[database] = SqlEngine(database.router)
            engine.sources, engine.database = simulated_sources(database.router), database.with_keyspace(SQL_SPACE)
        session = self._engines[database].session()
        try:
            yield from work(session)
        except SqlError as error:
            if error.state in ("40001", "40003", "08006"):
                raise ERRORS_BY_SQLSTATE[error.state](str(error)) from error
            if error.state != "23503":
                self._errors.append(str(error))
        finally:
            session.rollback()  # A failed statement leaves its transaction open, which would keep renewing its locks.

    # -- Writes ------------------------------------------------------------------------------------------------------

    def _generate(self, source: str, session: Session, sql: str, *parameters: Any) -> Coro[list[int]]:
        """Run a statement that returns generated values, and record them."""
        values = [value for (value,) in (yield from query_rows(session, sql, *parameters))]
        self._generated.update((source, each) for each in values)
        return values

    def _random_owner(self) -> tuple[int, int]:
        return self.rng.choice(list(self._owners.items()))

    def _add_owner(self, session: Session) -> Coro[None]:
        token = self.next_unique_id()
        (key,) = yield from self._generate(
            "owners", session, "INSERT INTO owners (token) VALUES (?) RETURNING id", token
        )
        self._owners[key] = token

    def _draw_tickets(self, session: Session) -> Coro[None]:
        sql = "SELECT nextval('tickets') FROM generate_series(1, ?)"
        yield from self._generate("tickets", session, sql, self.rng.randint(1, 8))
        if self.rng.random() < 0.3:
            yield from session.session_state.counters.give_back()

    def _add_items(self, session: Session) -> Coro[None]:
        owner, token = self._random_owner()
        sql = "INSERT INTO items (owner, token) SELECT ?, ? FROM generate_series(1, ?) RETURNING id"
        keys = yield from self._generate("items", session, sql, owner, token, self.rng.randint(1, 3))
        self._items.update(dict.fromkeys(keys, token))

    def _add_note(self, session: Session) -> Coro[None]:
        item = self.rng.choice([None, *list(self._items)[-4:]])
        yield from session.execute("INSERT INTO notes VALUES (?, ?)", (item, self._random_owner()[0]))

    def _add_note_before_owner(self, session: Session) -> Coro[None]:
        """Insert a note and then its owner, which is sometimes rolled back, so that the commit must fail."""
        token, leaves_orphan = self.next_unique_id(), self.rng.random() < 0.5
        yield from session.execute("BEGIN")
        yield from session.execute("INSERT INTO notes (owner) VALUES (?)", (-token,))
        yield from session.execute("SAVEPOINT owner")
        yield from session.execute("INSERT INTO owners VALUES (?, ?)", (-token, token))
        if self.rng.random() < 0.5:
            yield from session.execute("SET CONSTRAINTS ALL IMMEDIATE")
        yield from session.execute("ROLLBACK TO owner" if leaves_orphan else "RELEASE owner")
        yield from session.execute("COMMIT")
        if leaves_orphan:
            self._errors.append(f"a note for owner {-token} was committed without that owner")
        else:
            self._owners[-token] = token

    def _delete_owner(self, session: Session) -> Coro[None]:
        owner, _ = self._random_owner()
        yield from session.execute("BEGIN")
        yield from session.execute("DELETE FROM owners WHERE id = ?", (owner,))
        if self.rng.random() < 0.7:
            yield from session.execute("DELETE FROM notes WHERE owner = ?", (owner,))
        yield from session.execute("COMMIT")
        self._owners.pop(owner, None)

    def _move_owner(self, session: Session) -> Coro[None]:
        (owner, token), key = self._random_owner(), -self.next_unique_id()
        if (yield from session.execute("UPDATE owners SET id = ? WHERE id = ?", (key, owner))).count:
            self._owners[key] = token
        self._owners.pop(owner, None)

    # -- Reads -------------------------------------------------------------------------------------------------------

    def _check_snapshot(self, session: Session) -> Coro[None]:
        acknowledged = dict(self._items)
        yield from session.execute("BEGIN")
        owners = dict((yield from query_rows(session, "SELECT id, token FROM owners")))
        items = {key: rest for key, *rest in (yield from query_rows(session, "SELECT id, owner, token FROM items"))}
        notes = yield from query_rows(session, "SELECT item, owner FROM notes")
        yield from session.execute("COMMIT")
        tokens = set(owners.values())
        self._errors += [
            *(f"item {key} has lost its owner" for key, (owner, token) in items.items() if owners.get(owner) != token),
            *(f"a note references missing item {item}" for item, _ in notes if item is not None and item not in items),
            *(f"a note references missing owner {owner}" for _, owner in notes if owner not in owners),
            *(f"item {key} is gone" for key, token in acknowledged.items() if token in tokens and key not in items),
        ]
        self._owners = owners
