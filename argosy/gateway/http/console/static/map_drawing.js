// Draws the map: one row per node, and one column per range in key order.
//
// Ranges that would be narrower than COLUMN_PIXELS_MIN share a column. The heights in a cell then show the shares of
// those ranges that the node leads and follows, and the column has the load and the condition of its worst range.

import { startDrawing, whole } from "./common.js";
import { condition } from "./ranges.js";

export const CHANGE_MILLISECONDS = 8000;
export const GROWTH_MILLISECONDS = 500;
const COLUMN_PIXELS_MIN = 5;
const LOAD_SCALE_MIN = 100; // In requests per second. The busiest range of a nearly idle cluster should not look hot.
const LOAD_TOP = 20;
const MARK_PIXELS_MIN = 10; // Closer marks would hide the map, so only the newest is drawn.
const MARKS_HEIGHT = 16;

export function drawMap(canvas, view, now) {
  const drawing = startDrawing(canvas);
  const [row, top] = ["row", "top"].map((name) => parseFloat(drawing.theme(name)));
  const rows = new Map(view.nodes.map((node, index) => [node.node, top + (index + 0.5) * row]));
  const x = (index) => ((index - view.first) / view.count) * drawing.width;
  const scene = { ...drawing, view, row, top, rows, x, bottom: top + view.nodes.length * row };
  const columns = makeColumns(scene);
  scene.loadMax = columns.reduce((max, column) => Math.max(max, column.load), LOAD_SCALE_MIN);
  drawBands(scene);
  for (const column of columns) drawColumn(scene, column);
  drawLabels(scene, columns);
  drawChanges(scene, now);
  drawSelection(scene);
}

function makeColumns({ view, width, x }) {
  const step = Math.ceil((view.count * COLUMN_PIXELS_MIN) / Math.max(width, 1)) || 1;
  const end = Math.min(view.ranges.length, view.first + view.count);
  const columns = [];
  for (let index = Math.floor(view.first / step) * step; index < end; index += step) {
    const ranges = view.ranges.slice(index, index + step);
    const [left, right] = [Math.round(x(index)), Math.round(x(index + ranges.length))];
    const gap = right - left > 12 ? 2 : 1;
    const conditions = new Set(ranges.map((range) => condition(range, view.down)));
    const load = Math.max(...ranges.map((range) => range.load));
    columns.push({ ranges, left, width: Math.max(1, right - left - gap), load, conditions });
  }
  return columns;
}

function drawBands({ context, width, theme, view, rows, row }) {
  for (const node of view.nodes) {
    const y = rows.get(node.node) - row / 2 + 2;
    context.fillStyle = theme("band");
    context.fillRect(0, y, width, row - 4);
    if (!node.down) continue;
    context.strokeStyle = theme("danger");
    context.globalAlpha = 0.35;
    context.beginPath();
    for (let left = -row; left < width; left += 10) {
      context.moveTo(left, y + row - 4);
      context.lineTo(left + row - 4, y);
    }
    context.stroke();
    context.globalAlpha = 1;
  }
}

function drawColumn({ context, theme, view, rows, row, top, loadMax }, { ranges, left, width, load, conditions }) {
  const box = (color, center, height) => {
    context.fillStyle = theme(color);
    context.beginPath();
    context.roundRect(left, Math.round(center - height / 2), width, height, width > 8 ? 2 : 0);
    context.fill();
  };
  const isBusy = (range) => range.load > loadMax / 2;
  const loadHeight = Math.max(1, Math.round((load / loadMax) * (top - MARKS_HEIGHT - LOAD_TOP)));
  box(ranges.some(isBusy) ? "hot" : load ? "leader" : "line", top - MARKS_HEIGHT - loadHeight / 2, loadHeight);

  for (const [node, y] of rows) {
    const led = ranges.filter((range) => range.leader === node);
    const held = ranges.filter((range) => range.voters.includes(node)).length;
    context.globalAlpha = view.down.has(node) ? 0.35 : 1;
    if (held) box("follower", y, Math.max(2, Math.round((10 * held) / ranges.length)));
    if (led.length) box(led.some(isBusy) ? "hot" : "leader", y, Math.round(12 + ((row - 28) * led.length) / ranges.length));
    if (ranges.some((range) => range.learners.includes(node))) {
      context.strokeStyle = theme("change");
      context.setLineDash([3, 2]);
      context.strokeRect(left + 0.5, y - 7.5, width - 1, 15);
      context.setLineDash([]);
    }
  }
  context.globalAlpha = 1;

  const isUnavailable = conditions.has("unavailable");
  if (isUnavailable || conditions.has("at risk")) {
    const [color, y] = [isUnavailable ? "danger" : "warning", top - MARKS_HEIGHT / 2];
    box(color, y, isUnavailable || width >= 10 ? 12 : 4);
    context.fillStyle = theme("card");
    context.textAlign = "center";
    if (width >= 10) context.fillText(isUnavailable ? "✕" : "!", left + width / 2, y + 1);
  }
}

/** Draw the scale of the load, the ids of wide leaders, and as many start keys as fit. */
function drawLabels({ context, theme, width, rows, bottom, loadMax }, columns) {
  context.textAlign = "center";
  context.fillStyle = theme("card");
  for (const { ranges: [range], left, width: columnWidth } of columns) {
    if (rows.has(range.leader) && columnWidth > context.measureText(range.id).width + 6) {
      context.fillText(range.id, left + columnWidth / 2, rows.get(range.leader) + 1);
    }
  }
  context.textAlign = "left";
  context.fillStyle = theme("muted");
  context.fillText(`Load per range, up to ${whole(loadMax)} requests/s`, 0, 9);
  context.font = "11px ui-monospace, monospace";
  let free = 0;
  for (const { ranges: [range], left } of columns) {
    const text = range.start.length > 40 ? `${range.start.slice(0, 39)}…` : range.start;
    const end = left + context.measureText(text).width + 4;
    if (left < free || end > width) continue;
    context.fillRect(left, bottom, 1, 18);
    context.fillText(text, left + 4, bottom + 13);
    free = end + 16;
  }
}

/** Mark each recent split and merge with a line, and each move with an arrow that grows towards its target. */
function drawChanges({ context, theme, view, rows, x, top, bottom, width }, now) {
  context.font = "bold 11px system-ui, sans-serif";
  context.lineJoin = "round";
  const [marked, labelled] = [[], []];
  for (const { id, kind, from, to, at } of view.changes.toReversed()) {
    const range = view.byId.get(id);
    if (!range || range.index < view.first - 1 || range.index > view.first + view.count) continue;
    context.globalAlpha = Math.max(0, Math.min(1, 3 * (1 - (now - at) / CHANGE_MILLISECONDS)));
    const isArrow = rows.has(to);
    const left = kind === "split" ? x(range.index) - 1 : x(range.index + 0.5);
    if (marked.some((other) => Math.abs(other - left) < MARK_PIXELS_MIN)) continue;
    marked.push(left);
    const start = isArrow ? (rows.get(from) ?? top) : top - MARKS_HEIGHT;
    const direction = isArrow ? Math.sign(rows.get(to) - start) : 1;
    const target = isArrow ? rows.get(to) - 9 * direction : bottom; // An arrow ends before the id of a leader.
    const end = start + (target - start) * (view.animates ? Math.min(1, (now - at) / GROWTH_MILLISECONDS) : 1);
    const head = `M${left - 5} ${end - 7 * direction}L${left} ${end}L${left + 5} ${end - 7 * direction}`;
    const path = new Path2D(`M${left} ${start}V${end}${isArrow ? head : ""}`);
    const label = [left > width - 50 ? left - 46 : left + 5, isArrow ? target - 20 * direction : start + 8];
    const hasRoom = !labelled.some(([otherX, otherY]) => Math.abs(otherX - label[0]) < 70 && Math.abs(otherY - label[1]) < 14);
    if (hasRoom) labelled.push(label);
    context.strokeStyle = theme("card");
    context.lineWidth = 4;
    context.stroke(path);
    if (hasRoom) context.strokeText(kind, ...label);
    context.strokeStyle = context.fillStyle = theme("change");
    context.lineWidth = 2;
    context.stroke(path);
    if (hasRoom) context.fillText(kind, ...label);
  }
  context.globalAlpha = 1;
}

function drawSelection({ context, theme, view, x, bottom }) {
  const range = view.byId.get(view.selected);
  if (!range) return;
  context.strokeStyle = theme("text");
  context.lineWidth = 1.5;
  context.strokeRect(x(range.index) - 1, LOAD_TOP - 2, Math.max(3, x(range.index + 1) - x(range.index)), bottom - LOAD_TOP + 2);
}
