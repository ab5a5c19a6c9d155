// The parts of the page that are text: the summary, the nodes, the tables and the events.

import { byId, clockTime, counted, duration, element, fill, fillFigures, fillTable, keyElement, rate, size, whole } from "./common.js";

const HOTTEST_RANGES = 6;
const EVENT_SYMBOLS = { problem: "✕", node: "●", leader: "★", hot: "▲", split: "÷", merge: "∪", move: "→" };
const HOT_SPOT_TEXTS = {
  hot_key: ["Hot key", "A split would not help. Cache its value, or spread it over several keys."],
  sequential: ["Sequential keys near", "A split would not help. The command argosy status prints the remedy."],
};

export const NO_QUORUM = ["danger", "No quorum", "The placement driver does not answer here. No transaction can start without it."];

export function showVerdict(state, health, explanation, problems) {
  byId("summary").dataset.state = state;
  fill("symbol", [{ good: "✓", warning: "!", danger: "✕" }[state] ?? "?"]);
  fill("health", [health]);
  fill("tolerance", [explanation]);
  fill("problems", problems.map((text) => element("li", "", text)));
  document.title = `${health} · Argosy`;
}

function showHealth({ status, stale, status_time: time, nodes }) {
  if (stale) {
    const silent = nodes.filter((each) => each.down).map((each) => `Node ${each.node} does not answer.`);
    const age = status ? [`The map and the counts are from ${clockTime(time)} or before.`] : [];
    showVerdict(...NO_QUORUM, [...silent, ...age]);
  } else if (status.unavailable) {
    showVerdict("danger", "Partly unavailable", "Some keys cannot be read or written.", status.problems);
  } else {
    const tolerance = status.failures
      ? `Tolerates ${counted(status.failures, "more node failure")}.`
      : "Tolerates no further node failure.";
    showVerdict(status.healthy ? "good" : "warning", status.healthy ? "Healthy" : "Degraded", tolerance, status.problems);
  }
}

function showFigures({ status, stale, nodes, series }) {
  const [, reads, writes, , , slowest] = series.at(-1) ?? [0, 0, 0];
  const count = (name) => (status && !stale ? whole(status[name]) : "–");
  const figures = [
    ["Nodes up", `${nodes.filter((each) => !each.down).length} of ${nodes.length}`],
    ["Ranges", status ? whole(status.ranges) : "–"],
    ["Under-replicated", count("under_replicated")],
    ["Unavailable", count("unavailable")],
    ["Requests/s", rate(reads + writes)],
    ["99th percentile", duration(slowest)],
  ];
  fillFigures(figures);
}

function showControlPlane({ status, stale }) {
  const { leader, members, failures } = status?.placement_driver ?? {};
  const place = members ? ` on ${members.length === 1 ? "node" : "nodes"} ${members.join(", ")}` : "";
  const state = stale
    ? [element("strong", "danger", "does not answer"), "."]
    : ["is ", element("strong", "", `led by node ${leader}`), `, and tolerates ${counted(failures, "more failure")}.`];
  fill("control", [`The placement driver${place} `, ...state]);
}

function nodeItem(node, isStale) {
  const text = node.state === "up" && !["", "healthy"].includes(node.condition) ? node.condition : node.state;
  const state = element("span", node.down ? "danger" : text === "up" ? "muted" : "warning", `${node.down ? "✕ " : ""}${text}`);
  const disk = node.used_bytes === null ? "" : `${size(node.used_bytes)} · ${size(node.room_bytes)} room · sync ${duration(node.sync_seconds)}`;
  const busy = node.busy_percent === null ? "" : ` · ${node.busy_percent}% busy`;
  const place = [node.address, ...node.labels].join(" · ");
  const role = isStale && node.pd_role ? "member" : node.pd_role;
  const ranges = node.range_replicas ? `leads ${whole(node.range_leaders)} of ${counted(node.range_replicas, "range")}` : "no ranges";
  const work = node.range_replicas === undefined ? [] : [ranges];
  if (node.per_second !== null) work.push(`${rate(node.per_second)} requests/s`);
  return element("li", "",
    element("div", "", element("strong", "", `Node ${node.node}`), state, element("span", "muted", busy)),
    Object.assign(element("div", "muted", place), { title: place }),
    element("div", role === "leader" ? "leader" : "muted", role ? `${role} of the placement driver` : ""),
    element("div", "muted", work.join(" · ")),
    Object.assign(element("div", "muted", disk), { title: disk }),
  );
}

function hotSpotItem({ range, pattern, key }) {
  const [name, advice] = HOT_SPOT_TEXTS[pattern] ?? [pattern, ""];
  return element("li", "", element("b", "warning", `▲ ${name} `), keyElement("span", key), ` in range ${range}. ${advice}`);
}

function eventItem({ time, kind, text }) {
  return element("li", kind, element("time", "", clockTime(time)), element("b", "", EVENT_SYMBOLS[kind]), element("span", "", text));
}

export function showOverview(overview) {
  fill("identity", [`cluster ${overview.cluster} · seen from node ${overview.node} at ${clockTime(overview.time)}`]);
  showHealth(overview);
  showFigures(overview);
  showControlPlane(overview);
  fill("nodes", overview.nodes.map((node) => nodeItem(node, overview.stale)));
  const contended = overview.contended.map(({ key, waiting, per_second: turns }) =>
    element("tr", "", keyElement("td", key), element("td", "number", waiting.toFixed(2)), element("td", "number", rate(turns))));
  fillTable("contended", contended, 3, "No transaction has had to queue for a key lately.");
  fill("hot-spots", (overview.status?.hot_spots ?? []).map(hotSpotItem));
  fill("events", overview.events.map(eventItem));
}

export function showHottest(ranges) {
  const hottest = ranges.filter((range) => range.load).sort((a, b) => b.load - a.load).slice(0, HOTTEST_RANGES);
  const rows = hottest.map(({ id, start, leader, load }) => {
    const row = element("tr", "", element("td", "", `${id}`), keyElement("td", start), element("td", "", `${leader || "–"}`), element("td", "number", whole(load)));
    row.dataset.range = id;
    return row;
  });
  fillTable("hottest", rows, 4, "No range has more than 20 requests per second.");
}
