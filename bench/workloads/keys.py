"""Keys that are decimal numbers of one length, so that their order is that of the numbers.

Owns their form, and where ranges begin that share the numbers evenly. Read next: bench/harness/load_generator.py.
"""

KEY_DIGITS = 16
KEY_SPACE_SIZE = 10**KEY_DIGITS


def numeric_key(number: int) -> bytes:
    """The user key of this number."""
    return b"%016d" % number


def split_keys(ranges: int) -> list[bytes]:
    """The user keys at which so many ranges begin, the first one apart."""
    return [numeric_key(KEY_SPACE_SIZE * index // ranges) for index in range(1, ranges)]
