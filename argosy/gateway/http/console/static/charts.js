// The line charts. A point is [time, reads, writes, aborts, median, 99th percentile].

import { byId, duration, element, fill, rate, startDrawing, whole } from "./common.js";

const GAP_SECONDS = 15; // A line is interrupted where points are further apart.
const LEFT = 52;
const BOTTOM = 18;
const DASHES = { leader: [], hot: [6, 3], danger: [2, 3] };

export function drawCharts(points, now) {
  const throughput = [[1, "reads", "leader"], [2, "writes", "hot"], [3, "aborts", "danger"]];
  drawChart("throughput", points, now, throughput, 10, whole, (value) => `${rate(value ?? 0)}/s`);
  drawChart("latency", points, now, [[4, "median", "leader"], [5, "99th percentile", "hot"]], 0.001, duration, duration);
}

/** Return a round number of at least `value` whose half is round too. */
function roundUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * [1, 2, 3, 4, 6, 8, 10].find((step) => step * magnitude >= value * 0.999999);
}

function drawChart(id, points, now, lines, lowestTop, formatAxis, formatValue) {
  const legend = ([column, name, color]) =>
    element("li", "", element("i", color), name, element("b", "", formatValue(points.at(-1)?.[column])));
  fill(`${id}-legend`, lines.map(legend));

  const { context, width, height, theme } = startDrawing(byId(id));
  const minutes = Math.min(5, Math.max(1, Math.ceil((now - (points[0]?.[0] ?? now)) / 60)));
  const top = roundUp(Math.max(lowestTop, ...points.flatMap((point) => lines.map(([column]) => point[column] ?? 0))));
  const x = (time) => width - 2 - ((now - time) / (minutes * 60)) * (width - 2 - LEFT);
  const y = (value) => height - BOTTOM - (value / top) * (height - BOTTOM - 8);

  context.textAlign = "right";
  for (const value of [0, top / 2, top]) {
    context.fillStyle = theme("line");
    context.fillRect(LEFT, Math.round(y(value)), width, 1);
    context.fillStyle = theme("muted");
    context.fillText(formatAxis(value), LEFT - 6, y(value));
  }
  for (let minute = 0; minute <= minutes; minute++) {
    context.textAlign = minute ? "center" : "right";
    context.fillText(minute ? `−${minute} min` : "now", x(now - 60 * minute), height - 6);
  }
  context.lineWidth = 1.75;
  context.lineJoin = "round";
  for (const [column, , color] of lines) {
    context.strokeStyle = theme(color);
    context.setLineDash(DASHES[color]);
    context.beginPath();
    let previousTime = -Infinity;
    for (const point of points.filter((each) => each[column] !== null)) {
      context[point[0] - previousTime > GAP_SECONDS ? "moveTo" : "lineTo"](x(point[0]), y(point[column]));
      previousTime = point[0];
    }
    context.stroke();
  }
}
