"""SQLAlchemy's compliance suite for dialects. `requirements.py` says which of its tests apply."""

from sqlalchemy import testing
from sqlalchemy.testing import suite
from sqlalchemy.testing.suite import *  # noqa: F403

from argosy.sqlalchemy.dialect import StreamingCursor


class ServerSideCursorsTest(suite.ServerSideCursorsTest):
    def _is_server_side(self, cursor):
        """The suite recognizes only the cursors of SQLAlchemy's own dialects."""
        return isinstance(cursor, StreamingCursor)


class ComponentReflectionTestExtra(suite.ComponentReflectionTestExtra):
    @testing.fixture(params=[True, False])
    def use_schema_fixture(self, request):
        """The suite's fixture uses a second schema without asking whether the dialect reflects schemas."""
        if request.param:
            testing.config.skip_test("the dialect reflects only the schema public")
