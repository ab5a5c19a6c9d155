"""The work of planning does not multiply with each level of a statement."""

from functools import reduce

import pytest

from tests.work import lines_of

CLAMP = "SELECT id, CASE WHEN p < 1 THEN 1 WHEN p > 90 THEN 90 ELSE p END AS p FROM s{}"


def chain(step, ending):
    def text(levels):
        steps = ", ".join(f"s{each + 1} AS ({step.format(each)})" for each in range(levels))
        return f"WITH {steps} SELECT id FROM s{levels} {ending}"

    return text


def nested(form):
    return lambda levels: "SELECT " + reduce(lambda inner, _: form.format(inner), range(levels), "p") + " FROM s0"


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize(
    ("text", "levels", "expected"),
    [
        (chain(CLAMP, "ORDER BY p"), 6, [3, 1, 2]),
        (chain(CLAMP, "WHERE id = p ORDER BY id LIMIT 1"), 6, [3]),
        (chain("SELECT id + id - id AS id FROM s{} GROUP BY 1", "WHERE id > 2"), 5, [3]),
        (nested("nullif({}, 3)"), 9, [50, 95, None]),
        (nested("({} IN (id, id + 9, 1))::int"), 5, [0, 0, 1]),
        (nested("({} BETWEEN 1 AND 50)::int"), 8, [1, 0, 1]),
    ],
    ids=["order", "equal orders", "groups", "nullif", "in", "between"],
)
def test_three_more_levels_take_less_than_three_times_the_work(pg, text, levels, expected):
    pg("CREATE TABLE s0 (id int PRIMARY KEY, p int); INSERT INTO s0 VALUES (1, 50), (2, 95), (3, 3)")
    pg(text(1))
    shallow = lines_of(lambda: pg(text(levels)))
    assert lines_of(lambda: pg(text(levels + 3))) < 3 * shallow
    assert [each for (each,) in pg(text(levels + 3))] == expected
