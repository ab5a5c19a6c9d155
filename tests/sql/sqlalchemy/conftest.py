import pytest
from sqlalchemy import create_engine
from sqlalchemy.dialects import registry

registry.register("argosy", "argosy.sqlalchemy", "ArgosyDialect")  # An older editable install lacks the entry point.


@pytest.fixture
def engine():
    engine = create_engine("argosy://")
    yield engine
    engine.dispose()
