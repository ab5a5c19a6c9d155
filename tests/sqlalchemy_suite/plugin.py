"""Loads SQLAlchemy's pytest plugin, and registers the dialect for an environment that lacks its entry point."""

import re

import pytest
from sqlalchemy.dialects import registry

for name in ("argosy", "argosy.dbapi"):
    registry.register(name, "argosy.sqlalchemy", "ArgosyDialect")
pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403

# Tests that apply to Argosy and fail, by a pattern for their ids. The run fails if one of them passes.
KNOWN_FAILURES = {
    r"::RepeatedColumnForeignKeyTest": "a foreign key cannot name a column twice",
    r"::test_server_defaults\[.*-3\W+5-": "a constant default is stored as its value, so 3 + 5 is reflected as 8",
}


@pytest.hookimpl(specname="pytest_collection_modifyitems", trylast=True)
def pytest_mark_known_failures(items):
    for item in items:
        for pattern, reason in KNOWN_FAILURES.items():
            if re.search(pattern, item.nodeid):
                item.add_marker(pytest.mark.xfail(reason=reason))
