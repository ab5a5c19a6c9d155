"""The reports of hot spots in `argosy status` and `argosy ranges`."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.errors import ArgosyError
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.base.keys import SQL_SPACE, format_range_key
from argosy.ranges.base.messages import HOT_KEY, HotSpot

if TYPE_CHECKING:
    from argosy.sql.storage.key_owners import KeyOwner

CATALOG_TIMEOUT_SECONDS = 3.0


def describe_hot_spots(session: AdminSession, hot_spots: Sequence[HotSpot]) -> Iterator[str]:
    """Yield a line for each hot spot, with its pattern, its table or index if it has one, and the remedy."""
    owners = _fetch_owners(session, hot_spots)
    for each in hot_spots:
        yield escape_control_chars(_describe(each, owners.get(each.key)))


def hot_spots_json(session: AdminSession, hot_spots: Sequence[HotSpot]) -> dict[int, dict[str, int | str | None]]:
    """Return the JSON object of each hot spot by its range. The keys of the objects are a public interface."""
    owners = _fetch_owners(session, hot_spots)
    return {each.group_id: _to_json(each, owners.get(each.key)) for each in hot_spots}


def _to_json(hot_spot: HotSpot, owner: "KeyOwner | None") -> dict[str, int | str | None]:
    return {
        "range": hot_spot.group_id,
        "pattern": hot_spot.pattern,
        "key": format_range_key(hot_spot.key),
        "key_hex": hot_spot.key.hex(),
        "database": None if owner is None else owner.database,
        "table": None if owner is None else owner.table_name,
        "index": None if owner is None else owner.index_name,
        "statement": None if owner is None or hot_spot.pattern == HOT_KEY else owner.sharding_statement(),
    }


def _fetch_owners(session: AdminSession, hot_spots: Sequence[HotSpot]) -> "dict[bytes, KeyOwner]":
    """Return no owners if the catalog cannot be read, because that must not hide the report."""
    keys = [each.key for each in hot_spots if each.key.startswith(SQL_SPACE)]
    if not keys:
        return {}
    from argosy.sql.storage.key_owners import find_owners
    from argosy.txn.client.database import KvDatabase

    try:
        with session.connect() as (connection, driver):
            return driver.run(find_owners(KvDatabase(connection.client.router, timeout=CATALOG_TIMEOUT_SECONDS), keys))
    except ArgosyError:
        return {}


def _describe(hot_spot: HotSpot, owner: "KeyOwner | None") -> str:
    key = format_range_key(hot_spot.key) + ("" if owner is None else f" in {owner.description}")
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
