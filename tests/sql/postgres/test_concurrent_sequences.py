"""Sessions of one engine that need values of a sequence at the same moment."""

from argosy.node.base.coroutine import Gather
from argosy.sql.storage.counters import SPARE_VALUES_MIN
from tests.sql.support.postgres_client import simple_query


def test_sessions_share_a_reservation_and_skip_no_values(pg):
    pg("CREATE SEQUENCE s")
    sessions = [pg.connect().session for _ in range(3 * SPARE_VALUES_MIN)]

    def draw():
        return (yield from Gather(tuple(simple_query(each, "SELECT nextval('s')") for each in sessions)))

    assert sorted(answer.rows[0][0] for (answer,) in pg.wait(draw())) == list(range(1, len(sessions) + 1))
