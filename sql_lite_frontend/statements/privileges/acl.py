"""The changes of a list of privileges."""

from collections.abc import Collection, Iterable

from argosy.txn.access.privileges import Acl, AclItem, Record, initial_acl


def merged(items: Iterable[AclItem]) -> Acl:
    """Return some privileges without repeats. One with the grant option replaces the same one without it."""
    found: dict[AclItem, AclItem] = {}
    for each in items:
        plain = each._replace(is_grantable=False)
        if each.is_grantable or plain not in found:
            found[plain] = each
    return tuple(found.values())


def without(acl: Acl, revoked: Collection[AclItem], only_option: bool) -> Acl:
    """Remove some privileges, or only their grant options."""
    plain = {each._replace(is_grantable=False) for each in revoked}
    kept = []
    for each in acl:
        if each._replace(is_grantable=False) not in plain:
            kept.append(each)
        elif only_option:
            kept.append(each._replace(is_grantable=False))
    return tuple(kept)


def supported(acl: Acl, owner: int) -> Acl:
    """Return the privileges that a chain of grant options connects to the owner."""
    options: set[tuple[int, str]] = set()
    while True:
        kept = tuple(each for each in acl if each.grantor == owner or (each.grantor, each.letter) in options)
        found = {(each.grantee, each.letter) for each in kept if each.is_grantable}
        if found == options:
            return kept
        options = found


def with_owner(record: Record, owner: int) -> Record:
    """Return a record in which a new owner takes the place of the old one."""

    def moved(role: int) -> int:
        return owner if role == record.owner else role

    items = [each._replace(grantee=moved(each.grantee), grantor=moved(each.grantor)) for each in record.items]
    return record._replace(owner=owner, acl=None if record.acl is None else merged(items))


def default_acl(holder: Record, creator: int, kind: str) -> Acl:
    """Return the default privileges in a database, or those that a schema adds to them."""
    found = (each.acl for each in holder.defaults if (each.creator, each.kind) == (creator, kind))
    return next(found, initial_acl(kind, creator) if holder.kind == "database" else ())


def new_acl(record: Record, database: Record, schema: Record) -> Acl | None:
    """Return the privileges of a new object, or None if no default privileges apply."""
    kind = "table" if record.kind == "view" else record.kind
    acl = merged((*default_acl(database, record.owner, kind), *default_acl(schema, record.owner, kind)))
    return None if acl == initial_acl(kind, record.owner) else acl
