"""The statistics of a table and of its columns. A share is a fraction of all rows of the table."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from argosy.sql.base.rows import Value


@dataclass(frozen=True, slots=True)
class ColumnStatistics:
    """The distribution of a column or of an indexed expression. Values have the form that they have in a row."""

    null_share: float
    distinct: float  # the number of different values other than NULL, at least 1
    width: float  # the average size of a value in bytes
    common: Mapping[Value, float] = field(default_factory=dict)  # the share of each of the most common values
    histogram: tuple[Value, ...] = ()  # ascending bounds that divide the other values into equally large parts


@dataclass(frozen=True, slots=True, eq=False)
class TableStatistics:
    """The size of a table, and the distributions that are known."""

    rows: float
    row_bytes: float
    columns: Mapping[int, ColumnStatistics] = field(default_factory=dict)  # by column ID
    # By the ID of the index and the number of the expression in it. Partial indexes have none.
    expressions: Mapping[tuple[int, int], ColumnStatistics] = field(default_factory=dict)
    # By the ID of a GIN index. The values are its stored terms, and `width` is the average number of those in a row.
    terms: Mapping[int, ColumnStatistics] = field(default_factory=dict)
