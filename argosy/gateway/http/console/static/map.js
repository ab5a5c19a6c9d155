// The state of the map, and how the pointer and the keyboard change it.

import { byId, clockTime, counted, fill, load, whole } from "./common.js";
import { RangeDetail } from "./detail.js";
import { CHANGE_MILLISECONDS, GROWTH_MILLISECONDS, drawMap } from "./map_drawing.js";
import { findChanges } from "./ranges.js";

const NO_SUCH_KEY = "That is not a key. Write it like pear, sql:argosy.orders(7) or mapping:stock['pear'].";
const ZOOMED_RANGES_MIN = 4;
const REVEALED_RANGES = 60;
const CHANGES_MAX = 300;
const FRAME_MILLISECONDS = 40;
const FADING_FRAME_MILLISECONDS = 500;
const COMPARABLE_SECONDS = 30; // The differences from an older list are not shown as changes.

export class RangeMap {
  ranges = [];
  byId = new Map();
  nodes = [];
  down = new Set();
  changes = [];
  time = 0; // when the ranges were listed
  isStale = false;
  first = 0; // The visible ranges, by position. Both numbers may have fractions.
  count = 1;
  selected = null;
  animates = !matchMedia("(prefers-reduced-motion: reduce)").matches;
  #canvas = byId("map");
  #detail = new RangeDetail();
  #notice = ""; // why the last search has selected nothing
  #timer = 0;

  constructor() {
    const canvas = this.#canvas;
    const fraction = (event) => event.offsetX / canvas.clientWidth;
    let lastX = 0;
    const follow = (event) => {
      if (event.buttons && event.type === "pointermove") {
        this.#show(this.first + ((lastX - event.offsetX) / canvas.clientWidth) * this.count, this.count);
      }
      lastX = event.offsetX;
      this.#select(this.ranges[Math.floor(this.first + fraction(event) * this.count)]);
    };
    canvas.addEventListener("pointerdown", follow);
    canvas.addEventListener("pointermove", follow);
    canvas.addEventListener("dblclick", (event) => this.#zoom(0.25, fraction(event)));
    canvas.addEventListener("wheel", (event) => {
      if (!event.ctrlKey && !event.metaKey) return; // The plain wheel scrolls the page.
      event.preventDefault();
      this.#zoom(event.deltaY > 0 ? 1.25 : 0.8, fraction(event));
    }, { passive: false });
    canvas.addEventListener("keydown", (event) => this.#onKey(event));
    byId("zoom-in").addEventListener("click", () => this.#zoom(0.5));
    byId("zoom-out").addEventListener("click", () => this.#zoom(2));
    byId("zoom-all").addEventListener("click", () => this.#show(0, Infinity));
    byId("find").addEventListener("input", ({ target }) => this.#find(target));
  }

  setNodes(nodes, isStale) {
    Object.assign(this, { nodes, isStale, down: new Set(nodes.filter((each) => each.down).map((each) => each.node)) });
    this.draw();
  }

  setRanges(ranges, time) {
    const at = performance.now();
    const changes = time - this.time < COMPARABLE_SECONDS ? findChanges(this.ranges, ranges) : [];
    this.changes = [...this.changes, ...changes.map((change) => ({ ...change, at }))].slice(-CHANGES_MAX);
    const showsAll = this.count >= this.ranges.length;
    const leftmost = this.ranges[Math.floor(this.first)];
    Object.assign(this, { ranges, time, byId: new Map(ranges.map((range) => [range.id, range])) });
    const shift = this.byId.has(leftmost?.id) ? this.byId.get(leftmost.id).index - leftmost.index : 0;
    this.#show(this.first + shift, showsAll ? Infinity : this.count);
  }

  /** Select a range, and zoom in until it has a column of its own. */
  reveal(range) {
    if (!range) return;
    const count = Math.min(this.count, REVEALED_RANGES);
    this.selected = range.id;
    this.#show(range.index + 0.5 - count / 2, count);
  }

  /** Select the range of the key in the search field. Only the gateway can encode the values of tables and mappings. */
  async #find(field) {
    const key = field.value;
    if (!key) return this.#select(null);
    const found = await load(`api/find?${new URLSearchParams({ key })}`).catch(() => null);
    if (field.value !== key) return;
    if (!found?.range) return this.#select(null, found ? NO_SUCH_KEY : "The gateway did not answer the search.");
    this.selected = found.range; // A range that has just split off is missing here until the next list.
    this.#notice = "";
    this.reveal(this.byId.get(found.range));
  }

  #select(range, notice = "") {
    this.selected = range?.id ?? null;
    this.#notice = notice;
    this.draw();
  }

  #onKey(event) {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const factor = { "+": 0.5, "=": 0.5, "-": 2 }[event.key];
    if (event.ctrlKey || event.metaKey || event.altKey || !(step || factor)) return;
    event.preventDefault();
    if (step) this.reveal(this.ranges[(this.byId.get(this.selected)?.index ?? Math.floor(this.first) - step) + step]);
    else this.#zoom(factor);
  }

  /** Zoom around `anchor`, a fraction of the width. Without one, center the selected range or keep the center. */
  #zoom(factor, anchor) {
    const count = Math.max(ZOOMED_RANGES_MIN, this.count * factor);
    const range = anchor === undefined && this.byId.get(this.selected);
    this.#show(range ? range.index + 0.5 - count / 2 : this.first + (anchor ?? 0.5) * (this.count - count), count);
  }

  #show(first, count) {
    this.count = Math.max(1, Math.min(count, this.ranges.length));
    this.first = Math.max(0, Math.min(first, this.ranges.length - this.count));
    this.draw();
  }

  draw() {
    const now = performance.now();
    this.changes = this.changes.filter((change) => now - change.at < CHANGE_MILLISECONDS);
    drawMap(this.#canvas, this, now);
    const total = counted(this.ranges.length, "range");
    const part = this.count < this.ranges.length ? `${whole(this.count)} of ` : "";
    const age = this.isStale ? `, as of ${clockTime(this.time)}` : "";
    const empty = this.isStale ? "The placement driver has not listed the ranges" : "Listing the ranges";
    fill("extent", [this.time ? `${part}${total} in key order${age}` : empty]);
    this.#detail.show(this.byId.get(this.selected), this.down, this.#notice);
    clearTimeout(this.#timer);
    if (!this.changes.length) return;
    const isGrowing = this.animates && now - this.changes.at(-1).at < GROWTH_MILLISECONDS;
    this.#timer = setTimeout(() => this.draw(), isGrowing ? FRAME_MILLISECONDS : FADING_FRAME_MILLISECONDS);
  }
}
