"""The reports of hot spots in `argosy status` and `argosy ranges`."""

from collections.abc import Iterator, Sequence

from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.keys import SQL_SPACE, format_range_key
from argosy.ranges.base.messages import HOT_KEY, HotSpot
from argosy.txn.protocol.key_notation import KeyNotation
lazy from argosy.sql.storage.key_notation import SqlNotation
lazy from argosy.sql.storage.key_owners import KeyOwner, find_owners


def describe_hot_spots(session: AdminSession, hot_spots: Sequence[HotSpot]) -> Iterator[str]:
    """Yield a line for each hot spot, with its pattern, its table or index if it has one, and the remedy."""
    for each in _with_names(session, hot_spots):
        yield escape_control_chars(_describe(*each))


def hot_spots_json(session: AdminSession, hot_spots: Sequence[HotSpot]) -> dict[int, dict[str, int | str | None]]:
    """Return the JSON object of each hot spot by its range. The keys of the objects are a public interface."""
    return {each.group_id: _to_json(each, name, owner) for each, name, owner in _with_names(session, hot_spots)}


def _to_json(hot_spot: HotSpot, name: str, owner: "KeyOwner | None") -> dict[str, int | str | None]:
    return {
        "range": hot_spot.group_id,
        "pattern": hot_spot.pattern,
        "key": format_range_key(hot_spot.key),
        "key_name": name,
        "key_hex": hot_spot.key.hex(),
        "database": None if owner is None else owner.database,
        "table": None if owner is None else owner.table_name,
        "index": None if owner is None else owner.index_name,
        "statement": None if owner is None or hot_spot.pattern == HOT_KEY else owner.sharding_statement(),
    }


def _with_names(session: AdminSession, hot_spots: Sequence[HotSpot]) -> "list[tuple[HotSpot, str, KeyOwner | None]]":
    """Return each hot spot with the name and the owner of its key."""
    keys = [each.key for each in hot_spots if each.key.startswith(SQL_SPACE)]
    if not keys:
        return [(each, KeyNotation().format(each.key), None) for each in hot_spots]
    with session.connect() as (connection, driver):
        notation = SqlNotation(driver.run(find_owners(connection.client.router, keys)))
    return [(each, notation.format(each.key), notation.owner_of(each.key)) for each in hot_spots]


def _describe(hot_spot: HotSpot, name: str, owner: "KeyOwner | None") -> str:
    key = name + ("" if owner is None else f" in {owner.description}")
    if hot_spot.pattern == HOT_KEY:
        return (
            f"hot key in range {hot_spot.group_id}: most requests are for {key}, so a split would not help; "
            "cache its value, or spread it over several keys"
        )
    if owner is not None and (statement := owner.sharding_statement()):
        remedy = f"spread them with: {statement}"
    elif owner is None and hot_spot.key.startswith(SQL_SPACE):
        remedy = "find the table or index with SHOW RANGES, and set its bucket_count"
    else:
        remedy = "start the keys with a hash or a random prefix"
    return (
        f"sequential keys in range {hot_spot.group_id}: requests move through the keys in order (near {key}), so a "
        f"split would not help; {remedy}"
    )
