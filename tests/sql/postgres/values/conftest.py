"""The table that the tests of PostgreSQL's types and functions share."""

from pathlib import Path

import pytest


@pytest.fixture
def sample(pg):
    """Return a connection in the time zone of New York to a database with the table `t` and the view `w`."""
    pg(Path(__file__).with_name("schema.sql").read_text())
    return pg
