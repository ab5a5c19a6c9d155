// Polls the gateway, and updates the page.

import { drawCharts } from "./charts.js";
import { byId, clockTime, load } from "./common.js";
import { RangeMap } from "./map.js";
import { NO_QUORUM, showHottest, showOverview, showVerdict } from "./panels.js";
import { parseRanges } from "./ranges.js";

const POLL_MILLISECONDS = 1000;
const HIDDEN_POLL_MILLISECONDS = 4000; // A hidden tab only keeps the health in its title current.

const map = new RangeMap();
let overview = null;
let polledAt = -Infinity;

function redraw() {
  map.draw();
  if (overview) drawCharts(overview.series, overview.time);
}

async function update() {
  overview = await load(document.hidden ? "api/overview?hidden=1" : "api/overview");
  showOverview(overview);
  map.setNodes(overview.nodes, overview.stale);
  drawCharts(overview.series, overview.time);
  if (!document.hidden && overview.ranges_time > map.time) {
    const { ranges, time } = await load("api/ranges");
    map.setRanges(parseRanges(ranges), time);
    showHottest(map.ranges);
  }
}

function showFailure(error) {
  const age = overview ? [`This page shows the state at ${clockTime(overview.time)}.`] : [];
  // The gateway answers with 503 while it lacks the placement driver's access rules.
  if (error.status === 503) showVerdict(...NO_QUORUM, [...age, "The command argosy status lists the silent nodes."]);
  else showVerdict("unknown", "No connection", "This node's gateway does not serve the console. Try another node.", [...age, error.message]);
}

async function poll() {
  if (!document.hidden || performance.now() - polledAt >= HIDDEN_POLL_MILLISECONDS) {
    polledAt = performance.now();
    try {
      await update();
      document.body.classList.remove("offline");
    } catch (error) {
      document.body.classList.add("offline");
      showFailure(error);
    }
  }
  setTimeout(poll, POLL_MILLISECONDS);
}

byId("hottest").addEventListener("click", ({ target }) => map.reveal(map.byId.get(Number(target.closest("tr")?.dataset.range))));
addEventListener("resize", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
poll();
