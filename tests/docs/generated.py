"""The parts of the manual that `make docs` generates from the source, each in place of a comment that names it."""

import re
from collections.abc import Iterator
from importlib import import_module

import click

from argosy.cli import main
from argosy.gateway.http.gateway_metrics import GATEWAY_METRICS
from argosy.gateway.http.metrics import COUNTERS, GAUGES

MARKER = re.compile(r"^<!-- generated: (\w+) -->$", re.MULTILINE)


def help_sections(context: click.Context) -> Iterator[str]:
    """Yield a section with the help of a command, and one for each command below it."""
    yield f"## {context.command_path}\n\n```text\n{context.get_help()}\n```\n"
    if isinstance(context.command, click.Group):
        for name in context.command.list_commands(context):
            command = context.command.get_command(context, name)
            yield from help_sections(click.Context(command, context, name, **command.context_settings))


def commands() -> str:
    return "\n".join(help_sections(click.Context(main, info_name="argosy", terminal_width=88, **main.context_settings)))


def metrics_table(texts: dict[str, str]) -> str:
    return "| Metric | Meaning |\n|---|---|\n" + "".join(f"| `{name}` | {texts[name]} |\n" for name in sorted(texts))


def node_metrics() -> str:
    return metrics_table(GAUGES | {f"{name}_total": text for name, text in COUNTERS.items()})


def gateway_metrics() -> str:
    texts = {}
    for name, each in GATEWAY_METRICS.items():
        suffix = "_total" if each.kind == "counter" else ""
        labels = "{" + ", ".join(each.labels) + "}" if each.labels else ""
        texts[name + suffix + labels] = each.text + (" It is a histogram." if each.kind == "histogram" else "")
    return metrics_table(texts)


PARTS = {
    "commands": commands,
    "node_metrics": node_metrics,
    "gateway_metrics": gateway_metrics,
    # These two load the SQL engine, which the tests of metrics do not need.
    "functions": lambda: import_module("tests.sql.functions.function_index").render(),
    "shortcuts": lambda: import_module("tests.shortcuts.manual").render(),
}


def expand(page: str) -> str:
    """Return the text of a page with its generated parts."""
    return MARKER.sub(lambda found: PARTS[found[1]](), page)
