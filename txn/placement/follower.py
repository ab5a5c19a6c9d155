"""The work of the placement driver's leader that keeps the spans of databases and tables current (rules RF2, RF3)."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from math import inf
from typing import Final

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.base.errors import ArgosyError, Malformed
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import POSTGRES_DATABASE_ID, CatalogPart, catalog_key, database_prefix, id_end
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.controller.new_storage import Execute, place_new_storage
from argosy.ranges.placement.protocol.config import OPERATOR_BUDGET, RULE_SPANS_MAX
from argosy.ranges.placement.protocol.rules import PlacementRule, RemovePlacementRule, SetRuleSpans
from argosy.ranges.routing.retry import RPC_TIMEOUT_SECONDS_MAX
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.gc.dropped_tables import LEASE_PREFIX
from argosy.txn.placement.subjects import (
    DROPPED,
    INCOMPLETE,
    SqlSubject,
    gained_starts,
    sql_name,
    sql_subject,
    storage_spans,
)
from argosy.txn.protocol.catalog_log import LOG_SUFFIX, decode_log, keys_between
from argosy.txn.protocol.drop_markers import DROP_MARKER_PREFIX, PREFIX_END, is_storage
from argosy.txn.sql_catalog.databases import database_names
from argosy.txn.sql_catalog.owners import DECODING_ERRORS, TableStorage, table_storage, visit_rows

MARKER_SECONDS: Final = 10.0  # The removal of a drop marker changes no catalog version, so it is looked for this often.
CATCH_UP_SECONDS: Final = 0.05
CATCH_UP_SECONDS_MAX: Final = 0.75 * RPC_TIMEOUT_SECONDS_MAX  # A later refusal would not reach the client.
STALE_RULES: Final = (
    "the placement rules cannot be brought up to date, because the SQL catalog is unavailable; "
    "`argosy status` shows the unavailable ranges"
)


class _DatabaseTables:
    """A copy of the names and the storage of one database's tables, which follows the catalog's change log (rule SC1).

    `by_id` has the tables as of the last `advance` that has finished.
    """

    def __init__(self, database_id: int) -> None:
        self.by_id: dict[int, TableStorage] = {}
        self.version_key = catalog_key(database_id, CatalogPart.VERSION)
        self._catalog = database_prefix(database_id)
        self._prefix = catalog_key(database_id, CatalogPart.TABLES)
        self._version: bytes | None = None
        self._by_key: dict[bytes, TableStorage] = {}

    def advance(self, snapshot: KvTransaction, version: bytes | None) -> Coro[None]:
        """Move to the snapshot's catalog `version`. A dropped database has none, and no tables.

        Raises one of `DECODING_ERRORS` for a damaged descriptor.
        """
        if version == self._version:
            return
        tables: dict[bytes, TableStorage] = {}

        def add_row(key: bytes, descriptor: bytes | None) -> None:
            if descriptor is None:
                tables.pop(key, None)
            else:
                tables[key] = table_storage(descriptor)

        log = decode_log((yield from snapshot.get(self.version_key + LOG_SUFFIX)))
        if version and self._version and (logged := keys_between(log, version, self._version)) is not None:
            tables.update(self._by_key)
            keys = sorted({self._catalog + each for each in logged if (self._catalog + each).startswith(self._prefix)})
            for key, descriptor in zip(keys, (yield from snapshot.get_many(keys)), strict=True):
                add_row(key, descriptor)
        elif version:
            yield from visit_rows(add_row, snapshot, self._prefix)
        self._version = version
        self._by_key = tables
        self.by_id = {each.id: each for each in tables.values()}


class _Unlisted:
    """The storage that no descriptor names, because it is still `loading` or is `dropped`."""

    def __init__(self, leases: list[Row]) -> None:
        self.loading: list[bytes] = []
        self.dropped: list[bytes] = []
        self.claimed: defaultdict[SqlSubject, list[bytes]] = defaultdict(list)
        for _, lease in leases:
            with suppress(Malformed):
                match decode_plain(lease):
                    case [_, bytes(prefix), int(database_id), int(table_id), *_] if _is_table(prefix):
                        self.loading.append(prefix)
                        if table_id:  # Storage without one may be meant for a new database.
                            self.claimed[SqlSubject(database_id)].append(prefix)
                            self.claimed[SqlSubject(database_id, table_id)].append(prefix)

    def add_marker(self, _: bytes, prefix: bytes) -> None:
        """Add a drop marker. Markers and leases come in the order of their prefixes."""
        if _is_table(prefix):
            self.dropped.append(prefix)


def _is_table(prefix: bytes) -> bool:
    return is_storage(prefix) and id_end(prefix) == len(prefix) and not prefix.startswith(PREFIX_END)


def _covered(rule: PlacementRule, prefixes: list[bytes]) -> list[bytes]:
    """Return those of the sorted prefixes that lie in a rule's spans."""
    found = []
    for start, end in rule.spans if prefixes else ():
        found += prefixes[bisect_left(prefixes, start[1:]) : bisect_left(prefixes, end[1:])]
    return found


class RuleFollower:
    """The copies of the catalogs that rules name. `_inputs` has all that the last complete update depended on.

    `unreadable` has the subjects of the rules which that update left as they were, because of a damaged descriptor.
    """

    def __init__(self, router: Router, execute: Execute) -> None:
        self._execute = execute
        self.unreadable: tuple[bytes, ...] = ()
        self._router = router
        self._database = KvDatabase(router, SQL_SPACE)
        self._tables: dict[int, _DatabaseTables] = {}
        self._inputs: tuple[object, ...] = ()
        self._updated_at = -inf
        self._is_running = False
        self._started_updates = 0
        self._last_complete_update = 0

    def catch_up(self, context: LeaderContext) -> Coro[bool]:
        """Wait for an update that starts after this call, and return whether it succeeded in time. Callers share it."""
        wanted = self._started_updates + 1
        deadline = self._router.now() + CATCH_UP_SECONDS_MAX
        while context.is_current and self._router.now() < deadline:
            if self._started_updates > wanted or (self._started_updates == wanted and not self._is_running):
                break
            yield Spawn(self.poll(context))
            yield Sleep(CATCH_UP_SECONDS)
        return self._last_complete_update >= wanted

    def poll(self, context: LeaderContext) -> Coro[None]:
        """Update the rules, unless an earlier call is still doing so. This takes no timestamp."""
        catalog = context.catalog
        if self._is_running or catalog.leader_state is None:
            return
        self._started_updates += 1
        rules = {subject: each for each in catalog.placement_rules.values() if (subject := sql_subject(each))}
        databases = sorted({each.database_id for each in rules})
        self._tables = {each: self._tables.get(each) or _DatabaseTables(each) for each in databases}
        # A restore writes the SQL catalog last, so its tables would seem to be gone.
        if not rules or catalog.is_restoring:
            self._last_complete_update = self._started_updates
            return
        snapshot = self._database.read_at(catalog.leader_state.window.read_ts)
        self._is_running = True
        try:
            with suppress(ArgosyError):
                if (yield from self._update(context, snapshot, rules)):
                    self._last_complete_update = self._started_updates
        finally:
            self._is_running = False
        snapshot.rollback()

    def _update(
        self, context: LeaderContext, snapshot: KvTransaction, rules: dict[SqlSubject, PlacementRule]
    ) -> Coro[bool]:
        """Bring the rules up to the snapshot. Returns False if a change was not confirmed.

        Changes go only to the local catalog in this term, because a later leader may have seen a later snapshot.
        """
        versions = yield from snapshot.get_many([each.version_key for each in self._tables.values()])
        leases = yield from snapshot.scan(LEASE_PREFIX, LEASE_PREFIX + PREFIX_END)
        # A new database changes none of these versions. Its name matters only to a copy, which has leases.
        names = (yield from database_names(snapshot)) if leases else {}
        inputs = (rules, versions, leases, names)
        if inputs == self._inputs and self._router.now() < self._updated_at + MARKER_SECONDS:
            return True
        # `postgres` exists before its name is stored.
        names = {POSTGRES_DATABASE_ID: "postgres", **(names or (yield from database_names(snapshot)))}
        unlisted = _Unlisted(leases)
        yield from visit_rows(unlisted.add_marker, snapshot, DROP_MARKER_PREFIX)
        readable = set()
        for (database_id, tables), version in zip(self._tables.items(), versions, strict=True):
            with suppress(*DECODING_ERRORS):  # A damaged descriptor must not count as a dropped table.
                yield from tables.advance(snapshot, version)
                readable.add(database_id)
        for subject, rule in rules.items():
            if subject.database_id in readable and context.catalog.placement_rules.get(rule.subject) == rule:
                command = self._change(rule, subject, names, unlisted)
                if command and (yield from context.call_pd(command)) != Done():
                    return False
                if isinstance(command, SetRuleSpans):
                    for key in gained_starts(rule.spans, command.spans)[-OPERATOR_BUDGET:]:
                        yield Spawn(place_new_storage(context, key, self._execute))
                if not subject.table_id:
                    yield Sleep(0.0)  # A database can have many tables.
        self.unreadable = tuple(each.encoded for each in rules if each.database_id not in readable)
        self._inputs = inputs
        self._updated_at = self._router.now()
        return True

    def _change(
        self, rule: PlacementRule, subject: SqlSubject, names: Mapping[int, str], unlisted: _Unlisted
    ) -> SetRuleSpans | RemovePlacementRule | None:
        """Return the command that brings a rule up to date, if it needs one."""
        database, tables = names.get(subject.database_id), self._tables[subject.database_id].by_id
        live = [*unlisted.claimed[subject], *_covered(rule, unlisted.loading)]
        dropped = _covered(rule, unlisted.dropped)
        if database is not None and not subject.table_id:
            name = sql_name(database)
            live += [each.prefix for each in tables.values()]
        elif database is not None and subject.table_id in tables:
            name = sql_name(database, tables[subject.table_id].name)
            live.append(tables[subject.table_id].prefix)
        elif live or dropped:
            name = rule.name.removesuffix(DROPPED).removesuffix(INCOMPLETE)
            # All storage of an unfinished copy has leases. A dropped table may still have that of an abandoned rewrite.
            is_dropped = not live or rule.name.endswith(DROPPED) or gained_starts(storage_spans(live), rule.spans)
            if is_dropped or not self._can_appear(name, subject, names, unlisted):
                name += DROPPED
        else:
            return RemovePlacementRule(rule.subject, rule.name)
        spans = storage_spans(live + dropped)
        if len(spans) > RULE_SPANS_MAX:
            spans = storage_spans(live)
        if len(spans) > RULE_SPANS_MAX:
            name += INCOMPLETE
            spans = spans[:RULE_SPANS_MAX]
        return None if (name, spans) == (rule.name, rule.spans) else SetRuleSpans(rule.subject, name, spans)

    def _can_appear(self, name: str, subject: SqlSubject, names: Mapping[int, str], unlisted: _Unlisted) -> bool:
        """Return whether a copy could still publish a table or database that does not exist, under this rule name."""
        if (database := names.get(subject.database_id)) is not None:
            tables = self._tables[subject.database_id].by_id
            return all(name != sql_name(database, each.name) for each in tables.values())
        is_taken = any(name == sql_name(each) or name.startswith(sql_name(each, "")) for each in names.values())
        return not is_taken and not unlisted.claimed[subject]  # The leases of a database's copy name no table.
