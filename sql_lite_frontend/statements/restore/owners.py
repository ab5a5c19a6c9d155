"""The owners and grants of a restored copy (rule RC3)."""

from collections.abc import Container, Mapping
from contextlib import suppress

from argosy.node.base.coroutine import Coro
from argosy.sql.statements.privileges.acl import supported
from argosy.sql.statements.privileges.objects import manage, own_store
from argosy.sql.statements.restore.past_catalog import PastCatalog, RestorePlan
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.privileges import RecordStore
from argosy.txn.access import privileges as p
from argosy.txn.access.editing import read_rules
from argosy.txn.access.privileges import Acl, Record
from argosy.txn.protocol.errors import PermissionDenied


def own_table(context: SchemaContext, past: PastCatalog, plan: RestorePlan) -> Coro[None]:
    """Give a new table, with its new sequences and types, the past owners. Default privileges do not apply."""
    records = yield from _past_records(context, past, plan)
    store = own_store(context)
    for new_id, past_id in plan.past_ids.items():
        if (new := (yield from store.get(new_id))) is None:
            continue  # The database is not managed.
        old = records.get(past_id) or Record(past_id, new.kind, new.name)
        if not plan.keeps_name and any(each.grantee != old.owner for each in old.acl or ()):
            plan.notes.append(f"the grants on {old.kind} {old.name} were left out")
        store.put(new._replace(owner=old.owner, acl=old.acl if plan.keeps_name else None))


def own_database(context: SchemaContext, past: PastCatalog, plan: RestorePlan, database_id: int) -> Coro[None]:
    """Give a new database and its objects the past owners and grants. Under a new name, only its owner can connect."""
    records = yield from _past_records(context, past, plan)
    if (old := records.get(p.DATABASE)) is None:
        return
    store = RecordStore(context.transaction, database_id)
    new = yield from manage(store, records)
    store.put(new._replace(owner=old.owner, acl=old.acl if plan.keeps_name else _private_acl(old.kind, old.owner)))
    if not plan.keeps_name:
        plan.notes.append("users other than the owner need GRANT CONNECT on the copy")


def _past_records(context: SchemaContext, past: PastCatalog, plan: RestorePlan) -> Coro[Mapping[int, Record]]:
    """Return the past records by id, without the roles that this cluster does not have."""
    prefix = p.records_prefix(past.database_id)
    records = [p.decode_record(value) for _, value in (yield from past.scan(prefix, prefix_end(prefix)))]
    if not records:
        return {}
    database = context.transaction.database
    with suppress(PermissionDenied):  # An id that stays gives nothing away, because no other role can get it.
        rules = yield from read_rules(database.router, database.timeout)
        roles = {p.EVERYONE, p.NO_OWNER, p.DATABASE_OWNER, *(each.sql.id for each in rules.users if each.sql)}
        for position, old in enumerate(records):
            records[position] = _with_only(roles, old)
            if records[position] != old and (not plan.past_ids or old.id in plan.past_ids.values()):
                lost = "some grants" if old.owner in roles else "the owner and the grants"
                plan.notes.append(f"{lost} of {old.kind} {old.name} were left out, because a role no longer exists")
    return {each.id: each for each in records}


def _with_only(roles: Container[int], record: Record) -> Record:
    def kept(acl: Acl, owner: int) -> Acl:
        return supported(tuple(each for each in acl if each.grantee in roles), owner)

    defaults = (each._replace(acl=kept(each.acl, each.creator)) for each in record.defaults if each.creator in roles)
    record = record._replace(defaults=tuple(defaults))
    if record.owner in roles:
        return record._replace(acl=record.acl and kept(record.acl, record.owner))
    # The grants go with the owner, because a view without an owner can read every table.
    private = _private_acl(record.kind, p.NO_OWNER) if record.id == p.DATABASE else None
    return record._replace(owner=p.NO_OWNER, acl=private)


def _private_acl(kind: str, owner: int) -> Acl:
    return tuple(each for each in p.initial_acl(kind, owner) if each.grantee == owner)
