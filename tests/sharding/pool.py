"""The tests that have passed sharded, in shares of about equal time.

A line of pool.txt has a file, the seconds that its tests took, and a fingerprint of each test. A new or edited test has
another fingerprint, so it stays out until the file is recorded again.
"""

import inspect
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

import pytest

POOL = Path(__file__).with_name("pool.txt")
SHARE_SECONDS_MAX = 12.5


class PoolFile(NamedTuple):
    seconds: float
    fingerprints: tuple[str, ...]


def fingerprint(item: pytest.Function) -> str:
    return blake2b((item.nodeid + inspect.getsource(item.function)).encode(), digest_size=3).hexdigest()


def read_pool() -> dict[str, PoolFile]:
    lines = map(str.split, POOL.read_text().splitlines())
    return {path: PoolFile(float(seconds), tuple(fingerprints)) for path, seconds, *fingerprints in lines}


def write_pool(pool: dict[str, PoolFile]) -> None:
    lines = [f"{path} {each.seconds:.1f} {' '.join(each.fingerprints)}\n" for path, each in pool.items()]
    POOL.write_text("".join(sorted(lines)))


def shares_of(pool: dict[str, PoolFile]) -> list[list[str]]:
    """Divide the files into shares. A file stays whole, because its tests may share a node."""
    shares: list[list[str]] = []
    for path in sorted(pool, key=lambda each: -pool[each].seconds):
        for share in shares:
            if sum(pool[each].seconds for each in (*share, path)) <= SHARE_SECONDS_MAX:
                share.append(path)
                break
        else:
            shares.append([path])
    return shares
