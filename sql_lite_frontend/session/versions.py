"""The wait for cluster version 2, before which the cluster could return to a release that misreads newer bytes.

Those are NaN and infinity in any REAL column. Descriptors have sql_lite_frontend/statements/schema/requirements.py.
"""

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.versions import POSTGRES_VERSION
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.session.resources import EngineResources
from argosy.sql.storage.versions import require_version

_NON_FINITE = "non_finite"


def creates_non_finite(parsed: CachedStatement) -> bool:
    """Return whether a statement calls the only function of Argosy's dialect that creates NaN or an infinity."""
    if _NON_FINITE not in parsed.text.lower():
        return False
    return any(each.name == _NON_FINITE for each in find_nodes(parsed.statement, ast.Call))


def require_postgres_version(engine: EngineResources, since: int = 0) -> Coro[None]:
    """Raise 0A000 unless the cluster has reached version 2, and also `since`."""
    return require_version(engine.database, max(POSTGRES_VERSION, since))
