"""Long statements give the event loop a turn, however expensive their rows are."""

from itertools import count

import pytest

from argosy.node.base.coroutine import Sleep
from argosy.sql.executor.spill.workspace import TURN_SECONDS, Workspace
from tests.sql.support.postgres_client import simple_query


def pauses(coroutine):
    """Run a coroutine, and return its result and the number of its pauses."""
    value, total = None, 0
    try:
        while True:
            instruction = coroutine.send(value)
            total += isinstance(instruction, Sleep)
            value = yield instruction
    except StopIteration as end:
        return end.value, total


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT g + 1 FROM generate_series(1, 99) g", [(each,) for each in range(2, 101)]),
        ("SELECT sum(g), count(DISTINCT g % 7) FROM generate_series(1, 99) g", [(4950, 7)]),
    ],
)
def test_slow_rows_of_one_batch_are_separated_by_pauses(pg, monkeypatch, query, expected):
    monkeypatch.setattr(pg.engine.workspace, "clock", lambda: 0.0)
    (answer,), total = pg.wait(pauses(simple_query(pg.session, query)))
    assert (answer.rows, total) == (expected, 0)
    monkeypatch.setattr(pg.engine.workspace, "clock", count().__next__)
    (answer,), total = pg.wait(pauses(simple_query(pg.session, query)))
    assert answer.rows == expected and total > 50


def test_slices_grow_to_the_length_of_a_turn():
    workspace, sizes = Workspace(), []
    workspace.clock = lambda: sum(sizes) * TURN_SECONDS / 100
    list(workspace.in_slices(lambda rows: sizes.append(len(rows)), [()] * 1_000))
    assert sum(sizes) == 1_000 and all(99 <= each <= 100 for each in sizes[1:-1])
