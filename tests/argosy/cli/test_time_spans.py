"""The units of the time spans on the command line."""

import re

import click
import pytest

from argosy.bench.commands import FAMILIES, commands_of
from argosy.cli import main
from argosy.cli.support.options import TimeSpan, WholeTimeSpan

NAMES = re.compile(r"(?<!per_)(seconds?|minutes|days)$|ttl$|timeout|grace|retain|every|keep_history|calm|settle")
HELP = re.compile(r"this long|this often|this many (simulated )?(seconds|minutes|days)")


def parameters(command, path):
    yield from ((f"{path} {each.name}", each) for each in command.params)
    context = click.Context(command)
    for name in command.list_commands(context) if isinstance(command, click.Group) else ():
        yield from parameters(command.get_command(context, name), f"{path} {name}")


def test_every_time_span_accepts_units():
    bench = click.Group(commands=[each for family in FAMILIES for each in commands_of(family)])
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
