"""The tables of the manual that come from the source. `python -m tests.docs.generated` rewrites them.

In a page, each table stands between `<!-- generated: NAME -->` and `<!-- end -->`.
"""

import re

from argosy.gateway.http.metrics import COUNTERS, GATEWAY_METRICS, GAUGES
from tests.docs.examples_support import PAGES, ROOT
from tests.sql.functions import function_index

REGION = re.compile(r"(<!-- generated: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)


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


TABLES = {"node_metrics": node_metrics, "gateway_metrics": gateway_metrics, "functions": function_index.render}


def refresh(page: str) -> str:
    """Return the text of a page with current tables."""
    return REGION.sub(lambda found: f"{found[1]}\n{TABLES[found[2]]()}\n{found[3]}", page)


if __name__ == "__main__":
    for name, text in PAGES.items():
        if REGION.search(text):
            (ROOT / name).write_text(refresh(text), encoding="utf-8")
