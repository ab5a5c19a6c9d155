"""The units of the time spans and the sizes on the command line."""

import re

import click
import pytest

from argosy.bench.cli import main as bench
from argosy.cli import main
from argosy.cli.support.options import ByteSize, TimeSpan, WholeTimeSpan

NAMES = re.compile(r"(?<!per_)(seconds?|minutes|days)$|ttl$|timeout|grace|retain|every|keep_history|calm|settle")
HELP = re.compile(r"this long|this often|this many (simulated )?(seconds|minutes|days)")


def parameters(command, path):
    yield from ((f"{path} {each.name}", each) for each in command.params)
    context = click.Context(command)
    for name in command.list_commands(context) if isinstance(command, click.Group) else ():
        yield from parameters(command.get_command(context, name), f"{path} {name}")


def test_every_time_span_accepts_units():
    spans = {
        name: each
        for name, each in (*parameters(main, "argosy"), *parameters(bench, "bench"))
        if (NAMES.search(each.name) or HELP.search(getattr(each, "help", None) or ""))
        and not getattr(each, "is_flag", False)
        and not each.name.endswith("bytes")
    }
    assert "argosy backup create keep_history" in spans
    assert [name for name, each in spans.items() if not isinstance(each.type, TimeSpan)] == []


@pytest.mark.parametrize(
    ("kind", "text", "expected"),
    [
        (TimeSpan(), "90", 90.0),
        (TimeSpan(), "1e3", 1000.0),
        (TimeSpan(), "250ms", 0.25),
        (TimeSpan(), "1.5m", 90.0),
        (TimeSpan(unit="m"), "2", 2.0),
        (TimeSpan(unit="m"), "2h", 120.0),
        (WholeTimeSpan(), "1.1h", 3960),
        (WholeTimeSpan(unit="d"), "30", 30),
        (WholeTimeSpan(unit="d"), "48h", 2),
    ],
)
def test_a_bare_number_keeps_its_unit(kind, text, expected):
    value = kind.convert(text, None, None)
    assert (value, type(value)) == (expected, type(expected))


@pytest.mark.parametrize(
    ("kind", "text", "message"),
    [
        (TimeSpan(), "1w", "not a duration"),
        (TimeSpan(1, 60), "2m", "60 seconds"),
        (WholeTimeSpan(unit="d"), "36h", "whole number of days"),
        (WholeTimeSpan(), "inf", "whole number of seconds"),
    ],
)
def test_mistakes_are_explained(kind, text, message):
    with pytest.raises(click.BadParameter, match=message):
        kind.convert(text, None, None)


def test_every_size_accepts_units():
    sizes = {
        name: type(each.type)
        for name, each in (*parameters(main, "argosy"), *parameters(bench, "bench"))
        if re.search("(bytes|[kmg]i?b|disk|snapshot_rate)$", each.name) and not getattr(each, "is_flag", False)
    }
    assert "argosy rules split_bytes" in sizes
    assert [name for name, kind in sizes.items() if kind is not ByteSize] == []


def test_a_size_counts_in_powers_of_1024_and_a_bare_number_keeps_its_unit():
    assert {ByteSize().convert(each, None, None) for each in ("256K", "0.25mib", "262144", "262_144", 262144)} == {
        1 << 18
    }
    assert {ByteSize(unit="MiB").convert(each, None, None) for each in ("2048", "2G")} == {2048}
    for text in ("", "K", "5X", "50%", "nan", "1e9", "-1", "-1K", "2M", "9" * 5000):
        with pytest.raises(click.BadParameter, match=r"is not a size|not in the range 0 B to 1\.0 MiB"):
            ByteSize(0, 1 << 20).convert(text, None, None)


@pytest.mark.parametrize("text", ["0.5", "0.9B", "0.0001K"])
def test_a_positive_size_is_not_rounded_to_the_zero_that_disables_a_rule(text):
    with pytest.raises(click.BadParameter, match="is less than 1 B"):
        ByteSize().convert(text, None, None)
    assert ByteSize().convert("0.0K", None, None) == 0
