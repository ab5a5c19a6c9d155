"""Released names, parameters, flags and JSON keys still exist. Additions are allowed."""

import ast
import re
from pathlib import Path

import click
import pytest

from argosy import bench
from tests.compat import json_output, message_formats, public_api
from tests.compat.contract import load, violations


def test_public_names_and_flags() -> None:
    assert violations(load("public_api"), public_api.describe()) == []


def test_message_formats() -> None:
    """After adding a message or a field, run `python -m tests.compat record-messages`."""
    assert message_formats.describe() == load("message_formats")


def test_json_keys_of_the_command_line(tmp_path: Path) -> None:
    assert violations(load("cli_json"), json_output.describe_cli(tmp_path)) == []


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", json_output.BENCH_QUICK)
def test_json_keys_of_a_benchmark(tmp_path: Path, name: str) -> None:
    recorded = json_output.entries_of(load("bench_json"), name)
    assert recorded
    assert violations(recorded, json_output.describe_bench(name, tmp_path)) == []


@pytest.fixture(scope="module")
def words_in_bench() -> set[str]:
    spelled = set()
    for file in Path(bench.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
            match node:
                case ast.Constant(str(word)) | ast.keyword(str(word)) | ast.AnnAssign(ast.Name(word)) | ast.arg(word):
                    spelled.add(word)
    return spelled


@pytest.mark.parametrize("name", json_output.BENCH_SLOW)
def test_json_keys_of_a_slow_benchmark_are_spelled_in_the_source(name: str, words_in_bench: set[str]) -> None:
    """Catches a renamed key without a run. `python -m tests.compat check-bench` checks the real output."""
    keys = {key for path in json_output.entries_of(load("bench_json"), name) for key in re.findall(r"\.(\w+)", path)}
    assert keys
    assert keys - words_in_bench == set()


@pytest.mark.parametrize(
    ("changed", "compatible"),
    [
        (lambda key, default=None, *, limit=1: 0, True),
        (lambda key, default=None, extra=0, *, limit=1, more=0: 0, True),
        (lambda key=b"", default=None, limit=1: 0, True),
        (lambda key, default=None: 0, False),
        (lambda name, default=None, *, limit=1: 0, False),
        (lambda key, extra=0, default=None, *, limit=1: 0, False),
        (lambda key, default, *, limit=1: 0, False),
        (lambda key, default=None, *, limit=2: 0, False),
        (lambda key, *, default=None, limit=1: 0, False),
        (lambda key, /, default=None, *, limit=1: 0, False),
        (lambda key, default=None, *, limit=1, required: 0, False),
    ],
)
def test_rule_for_signatures(changed, compatible: bool) -> None:
    recorded = dict(public_api.describe_function("get", lambda key, default=None, *, limit=1: 0))
    assert (not violations(recorded, dict(public_api.describe_function("get", changed)))) == compatible


@pytest.mark.parametrize(
    ("options", "compatible"),
    [
        ([click.Option(["--mode", "-m"], type=click.Choice("abc")), click.Option(["--new"])], True),
        ([], False),
        ([click.Option(["--mode"], type=click.Choice("a"))], False),
        ([click.Option(["--mode"], type=click.Choice("ab"), required=True)], False),
        ([click.Option(["--mode"], type=click.Choice("ab")), click.Argument(["new"])], False),
    ],
)
def test_rule_for_commands(options: list[click.Parameter], compatible: bool) -> None:
    def describe(parameters: list[click.Parameter]) -> dict[str, list[str]]:
        return dict(public_api.describe_command("run", click.Command("run", params=parameters)))

    recorded = describe([click.Option(["--mode"], type=click.Choice("ab"))])
    assert (not violations(recorded, describe(options))) == compatible


@pytest.mark.parametrize(
    ("output", "compatible"),
    [
        ({"nodes": [{"id": 2.5, "new": 1}], "more": None}, True),
        ({"nodes": [{"node": 1}]}, False),
        ({"nodes": [{"id": "1"}]}, False),
        ({"nodes": {"id": 1}}, False),
    ],
)
def test_rule_for_json(output: dict[str, object], compatible: bool) -> None:
    recorded = dict(json_output.keys_of("$", {"nodes": [{"id": 1}]}))
    assert (not violations(recorded, dict(json_output.keys_of("$", output)))) == compatible
