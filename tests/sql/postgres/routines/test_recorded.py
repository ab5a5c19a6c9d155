"""Functions and triggers against the recorded answers of PostgreSQL, under both isolation levels."""

from pathlib import Path

import pytest

SECTIONS = [
    section for path in sorted(Path(__file__).parent.glob("*.txt")) for section in path.read_text().split("\n== ")[1:]
]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_statements_give_the_results_of_postgres(either, section):
    either.check_script(section)
