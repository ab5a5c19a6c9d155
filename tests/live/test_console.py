"""The web console in Chromium. All checks share one cluster and one browser, and the last ones stop the nodes."""

import json
import re
from urllib.parse import urlencode

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from tests.argosy.gateway.browser import open_browser
from tests.live.gateway_support import HOSTILE, Cluster, cli

# Whether the whole text of the element is painted within its box and the page's width.
IS_UNCUT = """(() => {
  const detail = document.getElementById("detail"), text = new Range(), box = detail.getBoundingClientRect();
  text.selectNodeContents(detail);
  const right = Math.min(box.right, innerWidth) + 1;
  return [...text.getClientRects()].every((each) => each.right <= right && each.bottom <= box.bottom + 1);
})()"""
# Zooms in on a map of 64 ranges, with the last one selected, and returns the visible positions.
ZOOM = """import("./static/map.js").then(async ({RangeMap}) => {
  const map = new RangeMap(), {parseRanges} = await import("./static/ranges.js");
  map.setRanges(parseRanges(Array.from({length: 64}, (_, i) => [i + 1, `k${i}`, 1, [1], [], 0, 0])), 1);
  map.selected = 64;
  document.getElementById("zoom-in").click();
  return [map.first, map.count];
})"""


class OneConsole(Cluster):
    """A cluster in which only the first node has a gateway, because each takes a while to start."""

    def _spawn(self, slot, extra_args):
        return (Cluster if slot == 1 else ProcessCluster)._spawn(self, slot, extra_args)


def find(browser, key, expected):
    browser.evaluate("document.getElementById('find').select()")
    browser.call("Input.insertText", text=key)
    browser.expect("detail", expected)


def check_planes(cluster, browser):
    for node in (3, 1, 3):
        cli("move", 0, node, f"--connect={cluster.address()}")
    browser.expect("control", "on nodes 1, 2, 3 is led by node 3")
    leaders = re.compile(r"Node (\d) leads the placement driver")
    wait_for("the three changes of leader", lambda: "313" in "".join(leaders.findall(browser.text("events"))))
    browser.expect("nodes", "leader of the placement driver")
    wait_for("the counts of ranges", lambda: browser.text("nodes").count(" of 7 ranges") == 3)


def check_search(cluster, browser):
    find(browser, "sql:argosy.people('Zoe')", "sql:argosy.people('M') to sql:argosy.people('m')")
    find(browser, "sql:argosy.levels(-5)", "sql:argosy.levels(-100) to sql:argosy.levels(0)")
    find(browser, "sql:argosy.missing(1)", "That is not a key")
    find(browser, "sql:argosy.unsplit(1)", "sql:argosy.levels(0) to the end")
    for key in ("k" * 1001, "0xzz", "mapping:a[(", "sql:argosy.levels('x')", f"sql:argosy.levels({'9' * 900})"):
        assert json.loads(cluster.get(1, f"/api/find?{urlencode({'key': key})}")[1]) == {"range": None}
    assert [cluster.get(1, f"/api/times?range={each}")[0] for each in ("x", "9" * 5000, "99")] == [400, 400, 200]


def check_layout(browser):
    find(browser, "key", f"{HOSTILE} to zebra")
    times = re.compile(r"oldest garbage [\w ]*\d\d:\d\d:\d\d .*newest write [\w ]*\d\d:\d\d:\d\d")
    wait_for("the times", lambda: times.search(browser.text("detail")))
    heights = set()
    for width in (640, 1280, 390):
        browser.resize(width, 900)
        browser.evaluate("dispatchEvent(new Event('resize'))")
        heights.add(browser.evaluate("document.getElementById('map').clientHeight"))
        assert browser.evaluate(IS_UNCUT)
        assert browser.evaluate("document.documentElement.scrollWidth") == width
    assert heights == {78 + 3 * 88 + 24}
    assert browser.evaluate("document.querySelectorAll('main img, main script').length") == 0
    assert browser.evaluate(ZOOM) == [32, 32]


def check_outage(cluster, browser):
    browser.evaluate("Object.defineProperty(document, 'hidden', {value: true, configurable: true}); null")
    for slot in (1, 2, 3):
        cluster.kill(slot)
    wait_for("the title of the hidden tab", lambda: browser.evaluate("document.title") == "No connection · Argosy")
    browser.evaluate("delete document.hidden")
    cluster.restart(1)
    browser.expect("health", "No quorum")
    browser.call("Page.reload")
    browser.expect("problems", "cannot tell who may view the console")
    assert browser.text("health") == "No quorum"


def test_console(tmp_path):
    with OneConsole() as cluster, open_browser(tmp_path) as browser:
        cluster.start(3)
        connect = f"--connect={cluster.address()}"
        tables = {"people": "TEXT", "levels": "INTEGER", "unsplit": "INTEGER"}
        cli(
            "sql",
            connect,
            "-c",
            "; ".join(f"CREATE TABLE {name} (k {kind} PRIMARY KEY)" for name, kind in tables.items()),
        )
        cli(
            "split",
            connect,
            HOSTILE,
            "zebra",
            *(f"sql:argosy.{each}" for each in ("people('M')", "people('m')", "levels(-100)", "levels(0)")),
        )
        with argosy.connect(cluster.address()) as db:
            db["key"] = "old"
            db["key"] = "new"
        browser.resize(640, 900)
        browser.call("Page.navigate", url=f"http://127.0.0.1:{cluster.ports[1]}/")
        browser.expect("extent", "7 ranges")
        check_planes(cluster, browser)
        check_search(cluster, browser)
        check_layout(browser)
        check_outage(cluster, browser)
