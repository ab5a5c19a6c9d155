"""Checks the parts of the manual that are generated when the site is built."""

import pytest

from tests.docs.examples_support import PAGES
from tests.docs.generated import MARKER, PARTS, expand


def test_each_part_appears_once():
    assert sorted(MARKER.findall("".join(PAGES.values()))) == sorted(PARTS)


@pytest.mark.parametrize(
    ("page", "text"),
    [
        ("docs/reference/commands.md", "Usage: argosy auth user add [OPTIONS] NAME"),
        ("docs/reference/metrics.md", "| `etcd_requests_total{method, code}` | Calls"),
        ("docs/reference/sql/function-index.md", "| Window | Both | `cume_dist`, "),
        ("docs/internals/shortcuts.md", "| `stems` | The function is pure. | "),
    ],
)
def test_a_page_gets_its_part(page, text):
    assert text in expand(PAGES[page])
