"""Translation of storage parameters. Only `bucket_count` has an effect."""

from argosy.sql.base.sharding import BUCKET_COUNT, parse_bucket_count
from argosy.sql.parser.pg_query.nodes import Node


def bucket_count_values(options: list[Node]) -> list[str]:
    """Return the text of each value of `bucket_count`. It is empty unless the value is an integer or a string."""
    values = (each["DefElem"].get("arg", {}) for each in options if each["DefElem"]["defname"] == BUCKET_COUNT)
    return [str(each.get("Integer", {}).get("ival") or each.get("String", {}).get("sval", "")) for each in values]


def bucket_count(node: Node, location: int) -> int:
    """Return the count in the WITH clause of a table, a constraint or an index, or 0. Raises 22023."""
    return parse_bucket_count(bucket_count_values(node.get("options", [])), location)
