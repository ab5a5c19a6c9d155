"""Fixtures shared by the node tests."""

from collections.abc import Iterator

import pytest

from tests.node.support.loopback import LoopbackNetwork


@pytest.fixture
def network() -> Iterator[LoopbackNetwork]:
    """Yield a loopback network, and close its endpoints afterwards."""
    loopback = LoopbackNetwork()
    yield loopback
    loopback.close()
