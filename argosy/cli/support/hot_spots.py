"""The text that `argosy status` and `argosy ranges` print for a hot spot."""

from argosy.ranges.base.keys import format_range_key
from argosy.ranges.base.messages import HOT_KEY, HotSpot


def describe_hot_spot(hot_spot: HotSpot) -> str:
    """Return one line that names the pattern, and says what the application can do about it."""
    key = format_range_key(hot_spot.key)
    if hot_spot.pattern == HOT_KEY:
        return (
            f"hot key in range {hot_spot.group_id}: most requests are for {key}, so a split would not help; "
            "cache its value, or spread it over several keys"
        )
    return (
        f"sequential keys in range {hot_spot.group_id}: requests move through the keys in order (near {key}), so a "
        "split would not help; start the keys with a hash or a random prefix"
    )
