"""Runs the examples in README.md and docs/, and checks the commands that those pages name.

Each page runs in its own temporary directory:

- The `python` blocks run in order, in one namespace. They show their results with `assert`. A function whose name
  starts with `test_` is called with the `argosy_cluster` fixture.
- The `sql` blocks run in order, on one database. A `text` block directly after one is the result of its last statement.
- The addresses of the documented local cluster are replaced with the address of a one-node cluster.
- The `console` blocks need real processes, so tests/live/test_guide.py runs them.
- docs/guide/postgres.md needs a gateway, so tests/live/postgres/test_frameworks.py runs it.
- docs/guide/tutorial.md needs six nodes, so tests/live/test_tutorial.py runs it.

Use a `text` block for a fragment that cannot run.
"""

import re
import socket
from contextlib import ExitStack, closing
from importlib.metadata import entry_points

import pytest

import argosy
from argosy import dbapi
from tests.docs.examples_support import PAGES, PYTHON_BLOCK, ROOT, SHELL_BLOCK, SQL_BLOCK, pages_with
from tests.simulator.workloads import WORKLOADS

LIVE_PAGES = ("docs/guide/postgres.md", "docs/guide/tutorial.md")
LOCAL_CLUSTER = re.compile(r"127\.0\.0\.1:448\d")


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def format_result(cursor):
    """Returns the rows as the pages show them: a header, and aligned columns separated by bars."""
    rows = [[column[0] for column in cursor.description]]
    rows += [["NULL" if value is None else str(value) for value in row] for row in cursor]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "".join(" | ".join(map(str.ljust, row, widths)).rstrip() + "\n" for row in rows)


def command_lines(program):
    """Yields the page and the arguments of each use of `program` in a shell block or in inline code."""
    for name, text in PAGES.items():
        lines = [line for block in SHELL_BLOCK.findall(text) for line in block.splitlines()]
        lines += re.findall(r"(?<!`)`([^`\n]+)`", text)
        for line in lines:
            if found := re.search(rf"(?:^ *|\| ){program} ([^#]+)", line):
                yield name, found[1].split()


def test_the_examples_are_found():
    assert "README.md" in pages_with(PYTHON_BLOCK)
    assert any(expected for _, expected in SQL_BLOCK.findall(PAGES["docs/reference/sql-statements.md"]))
    assert list(command_lines("argosy"))
    assert list(command_lines("make"))


@pytest.mark.parametrize("page", [each for each in pages_with(PYTHON_BLOCK) if each not in LIVE_PAGES])
def test_python_examples(page, tmp_path, monkeypatch, argosy_cluster):
    monkeypatch.chdir(tmp_path)
    text = PAGES[page]
    namespace = {"__name__": "example"}
    with ExitStack() as stack:
        if any(LOCAL_CLUSTER.search(block) for block in PYTHON_BLOCK.findall(text)):
            address = free_address()
            stack.enter_context(argosy.open(tmp_path / "cluster", listen=address))
            text = LOCAL_CLUSTER.sub(address, text)
        for block in PYTHON_BLOCK.finditer(text):
            padding = "\n" * text.count("\n", 0, block.start(1))  # Tracebacks then show the page's line numbers.
            exec(compile(padding + block[1], str(ROOT / page), "exec"), namespace)
        for name, function in namespace.items():
            if name.startswith("test_"):
                function(argosy_cluster)


@pytest.mark.parametrize("page", pages_with(SQL_BLOCK))
def test_sql_examples(page, tmp_path):
    with closing(dbapi.connect(tmp_path / "data", autocommit=True)) as connection:
        for script, expected in SQL_BLOCK.findall(PAGES[page]):
            for statement in script.removesuffix(";\n").split(";\n"):
                cursor = connection.execute(statement)
            if expected:
                assert format_result(cursor) == expected


def test_the_commands_and_options_exist():
    main = entry_points(group="console_scripts")["argosy"].load()
    for page, words in command_lines("argosy"):
        command = main
        while words and hasattr(command, "commands") and re.fullmatch("[a-z]+(-[a-z]+)*", words[0]):
            assert words[0] in command.commands, f"{page}: unknown command {words[0]}"
            command = command.commands[words.pop(0)]
        command = getattr(command, "default_command", command)
        if command.name != "bench":  # It passes its arguments on to another program.
            known = {"--help", *(option for each in command.params for option in (*each.opts, *each.secondary_opts))}
            own_words = words[: words.index("--")] if "--" in words else words
            unknown = {word for word in own_words if re.match("-.", word)} - known
            assert not unknown, f"{page}: {command.name} has no option {unknown}"


def test_the_make_targets_exist():
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    for page, words in command_lines("make"):
        unknown = {word for word in words if re.fullmatch(r"[a-z][a-z-]*", word)} - set(targets)
        assert not unknown, f"{page}: unknown target {unknown}"


def test_every_workload_is_described():
    section = PAGES["docs/internals/testing.md"].split("### Workloads")[1].split("\n#")[0]
    assert set(re.findall(r"^\| `([\w-]+)` \|", section, re.MULTILINE)) == set(WORKLOADS)
