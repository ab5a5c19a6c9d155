"""A join in which one row has more candidates than fit in a batch."""

from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.executor.join import JoinMatcher


def test_candidates_of_one_row_are_examined_in_bounded_batches(pg, monkeypatch):
    sizes, join_rows = [], JoinMatcher.join_rows
    monkeypatch.setattr(
        JoinMatcher, "join_rows", lambda *each: (sizes.append(len(rows)) or rows for rows in join_rows(*each))
    )
    sides = "generate_series(1, 3) a LEFT JOIN generate_series(1, 3000) b ON b > (a - 1) * 2999"
    assert pg(f"SELECT a, count(*), max(b) FROM {sides} GROUP BY a ORDER BY a") == [
        (1, 3000, 3000),
        (2, 1, 3000),
        (3, 1, None),
    ]
    assert 0 < max(sizes) <= BATCH_ROWS
