// Polls the gateway, and updates the page.

import { drawCharts } from "./charts.js";
import { byId, clockTime, load } from "./common.js";
import { RangeMap } from "./map.js";
import { showHottest, showOverview, showVerdict } from "./panels.js";
import { parseRanges } from "./ranges.js";

const POLL_MILLISECONDS = 1000;

const map = new RangeMap();
let overview = null;

function redraw() {
  map.draw();
  if (overview) drawCharts(overview.series, overview.time);
}

async function update() {
  overview = await load("api/overview");
  showOverview(overview);
  map.setNodes(overview.nodes, overview.stale);
  drawCharts(overview.series, overview.time);
  if (overview.ranges_time > map.time) {
    const { ranges, time } = await load("api/ranges");
    map.setRanges(parseRanges(ranges), time);
    showHottest(map.ranges);
  }
}

async function poll() {
  try {
    if (!document.hidden || !overview) await update();
    document.body.classList.remove("offline");
  } catch (error) {
    document.body.classList.add("offline");
    const age = overview ? [`This page shows the state at ${clockTime(overview.time)}.`] : [];
    showVerdict("unknown", "No connection", "This node's gateway does not serve the console. Try another node.", [...age, error.message]);
  }
  setTimeout(poll, POLL_MILLISECONDS);
}

byId("hottest").addEventListener("click", ({ target }) => map.reveal(map.byId.get(Number(target.closest("tr")?.dataset.range))));
addEventListener("resize", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
poll();
