"""However large a statement or a value is, only a few calls lie between two places at which it can pause."""

import sys
from contextvars import copy_context

import pytest

from argosy.sql.base import pausing
from tests.sql.support.postgres_client import simple_query

SIZE = 5_000
STATEMENTS = {
    "planning": f"SELECT ARRAY[{'g + 1, ' * 300} g] FROM generate_series(1, 2) g",
    "rows": f"SELECT sum(g + g + g + g + g + g + g) FROM generate_series(1, {SIZE}) g",
    "array": f"SELECT ('{{' || repeat('1,', {SIZE}) || '1}}')::int[]::text",
    "json": f"SELECT jsonb_pretty(('[' || repeat('1.5,', {SIZE}) || '1]')::jsonb)",
    "json path": f"SELECT ('[' || repeat('1,', {SIZE}) || '1]')::jsonb @? '$[*] ? (@ > 1)'",
    "text search": f"SELECT to_tsvector('simple', repeat('a ', {SIZE // 5}))",
    "json order": f"SELECT ('[' || repeat('1,', {SIZE}) || '1]')::jsonb < '[1]'",
    "escapes": f"SELECT encode(initcap(repeat('é ', {SIZE}))::bytea, 'escape')::bytea",
    "matches": f"SELECT regexp_count(repeat('a', {SIZE}), 'a')",
}


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("name", STATEMENTS)
def test_calls_between_two_checks_are_few(pg, name):
    pg(STATEMENTS[name])  # It imports modules.
    stretches = [0]

    def count(frame, event, _):
        stretches[-1] += event == "call"

    context = copy_context()
    context.run(pausing.pause.set, lambda _: stretches.append(0))
    pausing.OVERDUE.append(0)
    previous = sys.getprofile()
    sys.setprofile(count)
    try:
        context.run(pg.wait, simple_query(pg.session, f"{STATEMENTS[name]} WHERE true"))
    finally:
        sys.setprofile(previous)
        pausing.OVERDUE.clear()
    assert max(stretches) < SIZE < sum(stretches)
