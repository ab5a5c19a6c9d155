"""Checks the division of the manual into a guide, a reference and internals."""

import posixpath
import re

import pytest

from tests.docs.examples_support import CONSOLE_BLOCK, PAGES, PYTHON_BLOCK, SQL_BLOCK

GUIDE = {name: text for name, text in PAGES.items() if name.startswith("docs/guide/")}
GUIDE_PAGES_MAX = 18


def navigation(index):
    """Return the pages that the sections of an index page link to. docs/conf.py makes its navigation of them."""
    sections = PAGES[index].partition("\n## ")[2]
    links = re.findall(r"\]\(([^)#]+)\)", sections)
    return {posixpath.normpath(posixpath.join(posixpath.dirname(index), each)) for each in links}


@pytest.mark.parametrize(
    ("index", "folders"),
    [("docs/index.md", ("docs/guide/", "docs/reference/")), ("docs/internals/index.md", ("docs/internals/",))],
)
def test_an_index_lists_exactly_the_pages_of_its_readers(index, folders):
    listed = {each for each in navigation(index) if each.startswith("docs/")}
    assert listed == {each for each in PAGES if each.startswith(folders)} - {index}


def test_every_page_is_in_one_of_the_three_parts():
    parts = {name.split("/")[1] for name in PAGES if name.startswith("docs/")}
    assert parts == {"index.md", "guide", "reference", "internals"}


def test_the_guide_has_few_pages():
    assert len(GUIDE) <= GUIDE_PAGES_MAX


@pytest.mark.parametrize("page", GUIDE)
def test_each_page_of_the_guide_has_an_example_that_runs(page):
    assert any(block.search(GUIDE[page]) for block in (PYTHON_BLOCK, SQL_BLOCK, CONSOLE_BLOCK))
