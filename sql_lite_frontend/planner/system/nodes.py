"""The plan node that scans a system table."""

from dataclasses import dataclass

from argosy.sql.expression.nodes import Expression, Field


class ImplicitField(Field):
    """The column `tableoid` of a system table. A query can name it, but `*` leaves it out."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class SystemScan:
    """The rows of a system table in which the columns `keys` equal `values`. A hash index finds those rows.

    `environment` is the parameter through which the scan reaches the session.
    """

    schema: str
    name: str
    fields: tuple[Field, ...]
    environment: Expression
    keys: tuple[Field, ...] = ()
    values: tuple[Expression, ...] = ()

    def __str__(self) -> str:
        pairs = " and ".join(f"{key} = {value}" for key, value in zip(self.keys, self.values, strict=True))
        return f"scan {self.schema}.{self.name}{pairs and f' where {pairs}'}"
