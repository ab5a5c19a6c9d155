"""The checklist of the tests agrees with the manual, and the monitor reports each kind of problem."""

import re
import sys
from http.client import HTTPException
from pathlib import Path
from unittest.mock import Mock

import pytest

from argosy.bench.results.errors import BenchFailed
from tests.production import monitor
from tests.production.checklist import DATABASE_SETTINGS, ITEMS, OMITTED_OPTIONS, Checklist
from tests.production.monitor import PARTS, Monitor, RunFailed, Scraper

MANUAL = Path(__file__).parents[2] / "docs/guide/cluster.md"
HEALTHY = "".join(f"{name} 1.0\n" for name in PARTS) + 'argosy_internal_errors_total{place="query"} 0.0\n'


@pytest.fixture(scope="module")
def checklist(tmp_path_factory):
    return Checklist(tmp_path_factory.mktemp("checklist"), ["127.0.0.1"])


def section(heading):
    """Return a section of the manual, with only the text of its links."""
    text = MANUAL.read_text().split(f"## {heading}\n")[1].split("\n## ")[0]
    return re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text)


def test_each_item_of_the_manual_is_accounted_for():
    items = section("Checklist for production").split("\n- ")[1:]
    assert len(items) == len(ITEMS), "follow the changed checklist in tests/production/checklist.py"
    for item, start in zip(items, ITEMS, strict=True):
        assert item.startswith(start)


def test_nodes_have_the_options_and_settings_that_the_manual_names(checklist):
    text = section("Checklist for production")
    named = set(re.findall(r"--[a-z-]+", text + section("A systemd unit"))) - {"--data"}
    behind_links = {"--memory", "--backup-to", "--pg-listen", "--etcd-listen"}
    given = {option.split("=")[0] for option in checklist.node_options(1, join=[checklist.addresses[1].listen])}
    assert (named | behind_links) - given == OMITTED_OPTIONS
    assert set(re.findall(r"`([a-z]+_\w+)`", text)) == DATABASE_SETTINGS.keys()


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        (HEALTHY.replace("0.0", "2.0"), "argosy_internal_errors_total.* is 2"),
        (HEALTHY.replace("node_up 1", "node_up 0"), "argosy_node_up stays 0"),
        (HEALTHY.replace('"pg"} 1', '"pg"} 0'), "argosy_gateway_up.* stays 0"),
        (HTTPException("status 500"), "a scrape failed.*500"),
        (ConnectionRefusedError(), "a scrape failed"),
    ],
)
def test_a_bad_scrape_of_a_started_node_fails_the_run(checklist, tmp_path, monkeypatch, answer, problem):
    monkeypatch.setattr(monitor, "fetch", Mock(side_effect=[ConnectionRefusedError(), HEALTHY, answer]))
    monkeypatch.setattr(monitor, "SCRAPE_PAUSE_SECONDS", 0)
    monkeypatch.setattr(monitor, "SILENT_SECONDS_MAX", -1)
    watcher = watching(checklist, Mock(log=tmp_path / "node1.log"))
    watcher.scrapers[1].join()
    assert watcher.has_scraped_all(since=0)
    with pytest.raises(RunFailed, match=problem):
        watcher.check()


def watching(checklist, process):
    process.log.touch()
    watcher = Monitor(checklist)
    watcher.watch(1, process)
    return watcher


def test_an_exit_fails_the_run_even_with_status_0(checklist, launcher, monkeypatch):
    monkeypatch.setattr(Scraper, "start", Mock())
    process = launcher.launch("node1", sys.executable, "-c", "")
    process.wait()
    with pytest.raises(BenchFailed, match="node1 exited with status 0"):
        watching(checklist, process).release(1)


def test_a_contained_error_is_found_in_a_line_that_a_stopping_node_completes(checklist, tmp_path, monkeypatch):
    monkeypatch.setattr(Scraper, "start", Mock())
    log = tmp_path / "node1.log"
    log.write_text('{"event": "serving"}\n{"event": "inter')
    watcher = watching(checklist, Mock(log=log))
    watcher.release(1)
    log.write_text(log.read_text() + 'nal error contained"}\n')
    with pytest.raises(RunFailed, match="internal error contained"):
        watcher.check()
