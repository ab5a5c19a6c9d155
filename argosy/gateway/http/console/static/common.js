// Loading, formatting, and the creation of elements. Text from the cluster enters the page only as text nodes.

const TIMEOUT_MILLISECONDS = 8000;

export async function load(path) {
  // A URL that is relative to a page with a user name in its address could not be fetched.
  const url = new URL(path, location.origin + location.pathname);
  const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) });
  if (!response.ok) throw Object.assign(new Error(await response.text()), { status: response.status });
  return response.json();
}

export const byId = (id) => document.getElementById(id);

export function element(tag, className, ...children) {
  const created = document.createElement(tag);
  if (className) created.className = className;
  created.append(...children);
  return created;
}

/** Replace the children of an element unless they are equal, so that an update keeps a selection of text. */
export function fill(id, children) {
  const parent = byId(id);
  const nodes = children.map((each) => (typeof each === "string" ? new Text(each) : each));
  const isEqual = nodes.length === parent.childNodes.length && nodes.every((each, i) => each.isEqualNode(parent.childNodes[i]));
  if (!isEqual) parent.replaceChildren(...nodes);
}

export function fillTable(id, rows, columns, emptyText) {
  const empty = element("tr", "", Object.assign(element("td", "muted", emptyText), { colSpan: columns }));
  fill(id, rows.length ? rows : [empty]);
}

export function fillFigures(figures) {
  fill("figures", figures.map(([name, value]) => element("div", "", element("dt", "", name), element("dd", "", value))));
}

export function keyElement(tag, key) {
  return Object.assign(element(tag, "key", key), { title: key });
}

export const whole = (number) => Math.round(number).toLocaleString("en-US");
export const rate = (number) => (number > 0 && number < 10 ? number.toFixed(1) : whole(number));
export const counted = (count, noun) => `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;
export const clockTime = (seconds) => new Date(seconds * 1000).toLocaleTimeString("en-GB");

/** Format a time of day, with its date unless that is today. */
export function dateTime(seconds) {
  const [day, today] = [new Date(seconds * 1000), new Date()].map((each) => each.toLocaleDateString("en-GB", { dateStyle: "medium" }));
  return day === today ? clockTime(seconds) : `${day} ${clockTime(seconds)}`;
}

export function duration(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  return seconds >= 1 ? `${+seconds.toPrecision(2)} s` : `${+(seconds * 1000).toPrecision(2)} ms`;
}

export function size(bytes) {
  const unit = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return `${+(bytes / 1024 ** unit).toFixed(1)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

/** Clear a canvas, size it for the screen, and return its context, its size in CSS pixels and the theme's values. */
export function startDrawing(canvas) {
  const { clientWidth: width, clientHeight: height } = canvas;
  canvas.width = width * devicePixelRatio;
  canvas.height = height * devicePixelRatio;
  const context = canvas.getContext("2d");
  context.scale(devicePixelRatio, devicePixelRatio);
  context.font = "11px system-ui, sans-serif";
  context.textBaseline = "middle";
  const style = getComputedStyle(canvas);
  const values = {};
  return { context, width, height, theme: (name) => (values[name] ??= style.getPropertyValue(`--${name}`).trim()) };
}
