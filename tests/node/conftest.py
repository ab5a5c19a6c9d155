"""What several tests of a node start from."""

from collections.abc import Iterator

import pytest

from tests.node.support.loopback import LoopbackNetwork


@pytest.fixture
def wired() -> Iterator[LoopbackNetwork]:
    made = LoopbackNetwork()
    yield made
    made.close()
