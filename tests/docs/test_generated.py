"""Checks the parts of the manual that are generated from the source."""

import runpy

import pytest

from tests.docs.examples_support import PAGES, ROOT
from tests.docs.generated import REGION, TABLES, refresh


def test_each_table_appears_once():
    assert sorted(found[2] for found in REGION.finditer("".join(PAGES.values()))) == sorted(TABLES)


def test_the_tables_are_current():
    outdated = [name for name, text in PAGES.items() if refresh(text) != text]
    assert not outdated, "run `python -m tests.docs.generated`"


@pytest.mark.parametrize(
    ("page", "text"),
    [
        ("docs/reference/commands", "Usage: argosy auth user add [OPTIONS] NAME"),
        ("docs/reference/python", ".. automodule:: argosy.testing"),
        ("docs/reference/drivers", ".. automodule:: argosy.dbapi"),
        ("docs/reference/monitoring", "| `etcd_requests_total{method, code}` | Calls"),
        ("docs/reference/sql-functions", "| Window | Both | `cume_dist`, "),
    ],
)
def test_a_page_of_the_site_has_its_generated_part(page, text):
    source = [PAGES[f"{page}.md"]]
    runpy.run_path(str(ROOT / "docs/conf.py"))["extend_page"](None, page, source)
    assert text in source[0]
