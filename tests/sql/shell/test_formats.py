"""Tests that Markdown output renders as the original text, and of the format of plans."""

from itertools import product

import pytest
from markdown_it import MarkdownIt
from rich.cells import cell_len

from argosy.sql.shell.console.formats import format_markdown, format_plan

MARKUP = ["<script>alert(1)</script>", "&lt;", "[a](b)", "![a](b)", "<http://a>", "`a|b`", "**a**", "__a__", "~~a~~"]


def markdown(header, values):
    return "".join(format_markdown([header], iter([[(each,) for each in values]]), False))


def rendered_cells(text):
    """Return the (type, content) of each cell's inline elements."""
    tokens = MarkdownIt("commonmark").enable(["table", "strikethrough"]).parse(text)
    return [[(child.type, child.content) for child in each.children] for each in tokens if each.type == "inline"]


@pytest.mark.parametrize("text", MARKUP)
def test_markup_in_headers_and_values_renders_as_text(text):
    assert rendered_cells(markdown(text, [text])) == [[("text", text)]] * 2


def test_short_combinations_of_special_characters_render_as_text():
    values = ["".join(each) for each in product("\\|_*`<&a", repeat=3)]
    assert rendered_cells(markdown("v", values))[1:] == [[("text", each)] for each in values]


def test_ordinary_text_stays_readable():
    lines = markdown("first_name", [-1.5, "$5 (net)", "$x$", "a\nb", "a\\nb"]).splitlines()
    assert lines == ["| first_name |", "| --- |", "| -1.5 |", "| $5 (net) |", r"| \$x$ |", r"| a\nb |", r"| a\\nb |"]


def test_a_plan_has_no_box_and_fits_a_terminal(shell, monkeypatch):
    monkeypatch.setenv("COLUMNS", "50")
    shell.run_command("CREATE TABLE t (k INTEGER PRIMARY KEY, v TEXT)")
    query, out = "EXPLAIN SELECT v, count(*) FROM t WHERE v > 'a' GROUP BY 1", shell.screen.out
    shell.mode, lines = "table", [line for (line,) in shell.rows(query)]
    shell.run_command(query)
    assert out.getvalue().splitlines() == lines
    shell.screen.is_terminal, start = True, out.tell()
    shell.run_command(query)
    wrapped = out.getvalue()[start:]
    assert max(map(len, wrapped.splitlines())) <= 50 < max(map(len, lines))
    assert wrapped.replace("…", "").split() == " ".join(lines).split()


def test_a_plan_with_wide_characters_fits_a_terminal(monkeypatch):
    monkeypatch.setenv("COLUMNS", "41")
    line = f"scan t where v = '{'漢' * 70}' or v = '{'字 ' * 30}'"
    wrapped = "".join(format_plan(iter([[(line,)]]), terminal=True))
    assert max(map(cell_len, wrapped.splitlines())) <= 41
    assert "".join(wrapped.replace("…", "").split()) == "".join(line.split())
