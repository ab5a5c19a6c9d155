"""The registries of functions, and the tables of functions in the manual."""

import re
from pathlib import Path

import pytest

from argosy.sql.base.dialect import Dialect
from argosy.sql.functions.registry import in_argosy, in_both, in_postgres
from argosy.sql.planner.binding.registry import Registry
from argosy.sql.planner.binding.rules import rules_of

PAGES = Path(__file__).parents[3] / "docs/reference"
SETTINGS = PAGES / "settings.md"
POSTGRES_HEADING = "\n## In PostgreSQL's dialect\n"
POSTGRES_SECTION = re.compile(r"^### \w+ in PostgreSQL's dialect$.*?(?=^## )", re.MULTILINE | re.DOTALL)


def names_in_tables(dialect):
    """Return the lower-case names that stand in code spans of table rows, alone or with their arguments."""
    own, _, postgres = (PAGES / "sql-functions.md").read_text().partition(POSTGRES_HEADING)
    text = own if dialect is Dialect.ARGOSY else postgres.partition("### Extensions")[0]
    assert text
    rows = (line.partition("; with `json_`")[0] for line in text.splitlines() if line.startswith("|"))
    return {name for row in rows for name in re.findall(r"`([a-z]\w*)(?:\([^`]*\))?`", row)}


def test_one_entry_gives_each_of_its_dialects_every_name_and_signature():
    entries = in_both("one uno", "text/bytea int4?", "int4", len), in_postgres("two", "", "int4", int, volatile=True)
    argosy, postgres = (Registry(each, entries) for each in (Dialect.ARGOSY, Dialect.POSTGRES))
    signatures = [" ".join(map(str, each.argument_types)) for each in argosy.overloads["uno"]]
    assert signatures == ["TEXT", "BLOB", "TEXT INTEGER", "BLOB INTEGER"]
    assert (list(argosy.overloads), list(postgres.overloads)) == (["one", "uno"], ["one", "uno", "two"])
    assert postgres.is_volatile("two") and not postgres.is_volatile("one")


def test_a_range_may_not_evaluate_a_function_that_can_return_null():
    with pytest.raises(AssertionError, match="a range cannot evaluate"):
        in_argosy("f", "text", "text", str, nullable=True, pushdown=True)


def test_the_manual_names_every_function_of_the_own_dialect():
    pages = [each.read_text() for each in [*PAGES.glob("sql-*.md"), SETTINGS]]
    manual = "".join(POSTGRES_SECTION.sub("", each.partition(POSTGRES_HEADING)[0]) for each in pages)
    words = set(re.findall(r"\w+", " ".join(re.findall(r"`([^`\n]+)`", manual)).lower()))
    # The manual says once that each `json` function has a `jsonb` twin.
    names = {
        each.replace("jsonb", "json") for each in rules_of(Dialect.ARGOSY).functions.public_names() if each not in words
    }
    assert names - words == set()


@pytest.mark.parametrize("dialect", Dialect)
def test_the_tables_in_the_manual_name_only_functions_that_exist(dialect):
    # The tables also mention some types, and two calls that the parser rewrites.
    syntax = {"numeric", "jsonb", "trim", "regr_count"}
    assert names_in_tables(dialect) - syntax - set(rules_of(dialect).functions.public_names()) == set()
