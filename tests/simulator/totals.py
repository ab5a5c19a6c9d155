"""A pytest plugin that sums the statistics of all simulator runs over all workers, and prints them at the end."""

import pytest

TOTALS = pytest.StashKey[dict[str, int]]()
SUMMARY_KEYS = (
    "seeds",
    "elections",
    "starts",
    "AdminSplit",
    "AdminMerge",
    "MoveReplica",
    "MoveLeader",
    "Collection",
    "intents",
    "settled",
    "barred",
    "committed",
)


def _add_totals(config, totals):
    sums = config.stash.setdefault(TOTALS, {})
    for name, count in totals.items():
        sums[name] = sums.get(name, 0) + count


@pytest.fixture
def record_totals(request):
    def record(totals):
        _add_totals(request.config, {**totals, "seeds": 1})

    return record


def pytest_sessionfinish(session):
    output = getattr(session.config, "workeroutput", None)
    if output is not None:
        output["simulated"] = session.config.stash.get(TOTALS, {})


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node, error):
    _add_totals(node.config, getattr(node, "workeroutput", {}).get("simulated", {}))


def pytest_terminal_summary(terminalreporter, config):
    totals = config.stash.get(TOTALS, {})
    if totals:
        seconds = totals["milliseconds"] // 1000
        summary = ", ".join(f"{name} {totals.get(name, 0):,}" for name in SUMMARY_KEYS)
        terminalreporter.write_line(f"simulated {seconds:,} s: {summary}")
