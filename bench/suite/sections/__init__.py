"""The sections of the suite, each with its benchmark, explanatory text, table columns and plot.

To add a section, put it into the `SECTIONS` of a module in this package, and add a line to `SECTION_MODULES`. The
modules import their scenarios, so they are loaded only when a suite runs.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from argosy.bench.suite.section import Section

# The module of each section, in the order in which the sections run and appear in the report.
SECTION_MODULES = {
    "scaling": "scaling",
    "kv": "key_value",
    "bank": "key_value",
    "coordination": "key_value",
    "etcd": "key_value",
    "pgbench": "postgres",
    "ycsb": "key_value",
    "events": "resilience",
    "embedded": "embedded",
    "sql": "embedded",
    "failover": "resilience",
    "idle": "key_value",
    "tpcc": "postgres",
    "sql-bulk": "postgres",
    "analytics": "embedded",
    "overload": "resilience",
    "takeover": "resilience",
    "many-ranges": "resilience",
    "elasticity": "scaling",
    "planes": "scaling",
    "simulated": "scaling",
    "scale": "scaling",
    "skew": "stress",
    "contention": "stress",
    "bulk": "stress",
}
SECTION_NAMES = tuple(SECTION_MODULES)


def all_sections() -> list["Section"]:
    """Return every section, in order."""
    modules = {name: import_module(f"{__name__}.{module}") for name, module in SECTION_MODULES.items()}
    return [next(each for each in module.SECTIONS if each.name == name) for name, module in modules.items()]
