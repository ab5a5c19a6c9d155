"""The SQL keys that the records of one database open to a role (rules AC2 and AC3)."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from argosy.ranges.placement.protocol.access import AccessRules
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Record, roles_of

_WRITES: Final = p.INSERT + p.UPDATE + p.DELETE
_BEYOND_SELECT: Final = _WRITES + p.TRUNCATE + p.REFERENCES + p.TRIGGER + p.MAINTAIN + p.USAGE


class Storage(NamedTuple):
    """The key prefixes of the tables and sequences that may be read, and of those that may be written too."""

    readable: frozenset[bytes]
    writable: frozenset[bytes]


class DatabaseGrants:
    """The records of a managed database at one catalog version."""

    def __init__(self, records: dict[int, Record]) -> None:
        self.records = records
        self._relations = {each.name: each for each in records.values() if each.kind in p.RELATION_KINDS}
        self.storage = _storage_of(self._relations.values())
        self.counters = _storage_of(each for each in self._relations.values() if each.kind == "sequence")
        # The results by role id, under the users of `_rules_version`. They outlast the changes of other databases.
        self._rules_version = 0
        self._memberships: dict[int, frozenset[int]] = {}
        self._for_clients: dict[int, Storage | None] = {}
        self._for_gateways: dict[int, Storage] = {}

    def _use_rules(self, rules: AccessRules) -> None:
        if rules.version != self._rules_version:
            self._rules_version = rules.version
            self._memberships.clear()
            self._for_clients.clear()
            self._for_gateways.clear()

    def _roles(self, rules: AccessRules, role_id: int) -> frozenset[int]:
        if role_id not in self._memberships:
            self._memberships[role_id] = roles_of(rules, role_id, self.records[p.DATABASE].owner)
        return self._memberships[role_id]

    def roles(self, rules: AccessRules, role_id: int) -> frozenset[int]:
        """Return the roles whose privileges a role has in this database."""
        self._use_rules(rules)
        return self._roles(rules, role_id)

    def for_client(self, rules: AccessRules, role_id: int) -> Storage | None:
        """Return the rights of a client that runs its own SQL, or None if it may not connect."""
        self._use_rules(rules)
        if role_id not in self._for_clients:
            self._for_clients[role_id] = self._client_storage(rules, role_id)
        return self._for_clients[role_id]

    def _client_storage(self, rules: AccessRules, role_id: int) -> Storage | None:
        roles = self._roles(rules, role_id)
        if not self.records[p.DATABASE].allows(roles, p.CONNECT):
            return None
        schemas = {each.id for each in self.records.values() if each.kind == "schema" and each.allows(roles, p.USAGE)}
        visible = [each for each in self._relations.values() if each.schema_id in schemas]
        readable = [each for each in visible if each.shows_rows(roles)]
        # A node cannot tell an insert from an update or a delete, so a direct write needs all three.
        tables = [each for each in readable if each.kind == "table" and all(each.allows(roles, one) for one in _WRITES)]
        sequences = [each for each in visible if each.kind == "sequence" and each.allows(roles, p.USAGE + p.UPDATE)]
        sequences += [each for table in tables for each in self._own_sequences(table)]
        return Storage(_storage_of(readable + sequences), frozenset(each.storage for each in tables + sequences))

    def for_gateway(self, rules: AccessRules, role_id: int) -> Storage:
        """Return all that a role's statements can need, also through views, foreign keys and its own types."""
        self._use_rules(rules)
        if role_id not in self._for_gateways:
            self._for_gateways[role_id] = self._gateway_storage(rules, role_id)
        return self._for_gateways[role_id]

    def _gateway_storage(self, rules: AccessRules, role_id: int) -> Storage:
        roles = self._roles(rules, role_id)
        if p.DATABASE_OWNER in roles:  # It can copy and drop the database.
            return Storage(self.storage, self.storage)
        owned = {each.id for each in self.records.values() if each.owner in roles}
        droppable = owned | {each.id for each in self.records.values() if each.schema_id in owned}
        relations = self._relations.values()
        # Dropping a type or renaming one of its labels can rewrite the tables that use it.
        written = [
            each
            for each in relations
            if each.id in droppable or not droppable.isdisjoint(each.type_ids) or each.allows(roles, _BEYOND_SELECT)
        ]
        read = [each for each in relations if each.shows_rows(roles)]
        writable = _storage_of(self._with_foreign_keys(self._with_view_sources(written, rules)))
        return Storage(writable | _storage_of(self._with_view_sources(read, rules)), writable)

    def _used_by(self, relation: Record) -> list[Record]:
        return [self._relations[name] for name in relation.uses if name in self._relations]

    def _own_sequences(self, table: Record) -> list[Record]:
        return [each for each in self._used_by(table) if each.kind == "sequence" and each.owner == table.owner]

    def _with_view_sources(self, relations: list[Record], rules: AccessRules) -> list[Record]:
        """Add what the views among some relations read with the rights of their owners."""
        found = {each.id: each for each in relations}
        pending = list(relations)
        while pending:
            view = pending.pop()
            if view.kind != "view":
                continue
            owner = rules.find_role(view.owner)
            reads_all = view.owner == p.NO_OWNER or (owner is not None and owner.reads_all_tables)
            roles = self._roles(rules, view.owner)
            for each in self._used_by(view):
                if each.id not in found and (reads_all or each.shows_rows(roles)):
                    found[each.id] = each
                    pending.append(each)
        return list(found.values())

    def _with_foreign_keys(self, relations: list[Record]) -> list[Record]:
        """Add the tables to which writes cascade, those in which they lock rows, and the sequences of their columns."""
        children: defaultdict[str, list[Record]] = defaultdict(list)
        for child in self._relations.values():
            for name in child.uses if child.kind == "table" else ():
                children[name].append(child)
        tables: dict[int, Record] = {}
        pending = [each for each in relations if each.kind == "table"]
        while pending:
            table = pending.pop()
            tables[table.id] = table
            pending += children.pop(table.name, ())
        parents = [each for table in tables.values() for each in self._used_by(table) if each.kind == "table"]
        sequences = [each for table in tables.values() for each in self._own_sequences(table)]
        return [*relations, *tables.values(), *parents, *sequences]


def _storage_of(records: Iterable[Record]) -> frozenset[bytes]:
    return frozenset(prefix for each in records for prefix in (each.storage, *each.past_storage) if prefix)
