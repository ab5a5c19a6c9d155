"""Fixed-width decimal keys, which sort in the order of their numbers, and their values."""

KEY_DIGITS = 16
KEY_SPACE_SIZE: int = 10**KEY_DIGITS
VALUE_BYTES = 100


def numeric_key(number: int) -> bytes:
    """Return the user key for a number."""
    return b"%016d" % number


def expected_value(key: bytes) -> bytes:
    """Return the value for a key. Deriving it from the key lets a reader verify it."""
    return (key * 7)[:VALUE_BYTES]


def split_keys(ranges: int) -> list[bytes]:
    """Return the split keys that divide the key space into `ranges` equal ranges."""
    return [numeric_key(KEY_SPACE_SIZE * index // ranges) for index in range(1, ranges)]
