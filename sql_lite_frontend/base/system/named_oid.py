"""The values of regclass, regtype and the other OID alias types."""

FIRST_OBJECT_OID = 1 << 17  # The OID of a user's table, view, sequence or type is this plus its id.


class NamedOid(int):
    """An OID that is written as the name of its object. It compares, sorts and hashes as the number."""

    name: str

    def __str__(self) -> str:
        return self.name


def named_oid(oid: int, name: str | None) -> NamedOid:
    """Return the value for an OID. Without a name, it is written as the number, or as `-` if that is 0."""
    value = NamedOid(oid)
    value.name = name or (str(int(oid)) if oid else "-")
    return value
