"""Fixed-width decimal keys, which sort in the order of their numbers."""

KEY_DIGITS = 16
KEY_SPACE_SIZE = 10**KEY_DIGITS


def numeric_key(number: int) -> bytes:
    """Return the user key for a number."""
    return b"%016d" % number


def split_keys(ranges: int) -> list[bytes]:
    """Return the split keys that divide the key space into `ranges` equal ranges."""
    return [numeric_key(KEY_SPACE_SIZE * index // ranges) for index in range(1, ranges)]
