"""Each differential test runs with its own selection of shortcuts."""

import pytest


@pytest.fixture
def default_variation():
    return "--tiny 0"  # The fixture `batch_size` chooses the limits.
