// The description of the selected range, below the map.

import { dateTime, element, fill, keyElement, load, size, whole } from "./common.js";
import { condition } from "./ranges.js";

const HINT = "Point at a range for details. Double-click to zoom, and drag to pan.";
const TIME_NAMES = { oldest_garbage: "oldest garbage", oldest_intent: "oldest intent", newest_write: "newest write" };

export class RangeDetail {
  #range = null;
  #down = new Set();
  #dated = null; // the range that `#times` belongs to, as it was listed then
  #times = {};
  #isLoading = false;

  /** Describe a range, or without one show the notice. `down` is the set of nodes that are down. */
  show(range, down, notice) {
    [this.#range, this.#down] = [range, down];
    if (!range) return fill("detail", [element("span", notice ? "warning" : "muted", notice || HINT)]);
    const state = condition(range, down);
    const name = element("strong", "", `Range ${range.id}${state && ` (${state})`}`);
    const end = range.end === null ? "the end" : keyElement("span", range.end);
    const times = this.#dated?.id === range.id ? this.#times : {};
    fill("detail", [element("p", "", name, " · ", keyElement("span", range.start), " to ", end), element("p", "", facts(range, times).join(" · "))]);
    const isDated = this.#dated?.id === range.id && `${this.#dated.figures}` === `${range.figures}`;
    if (!isDated && !this.#isLoading) this.#loadTimes(range);
  }

  /** Load the times of one range at a time, so that a sweep of the pointer sends few requests. */
  async #loadTimes(range) {
    this.#isLoading = true;
    this.#times = await load(`api/times?range=${range.id}`).catch(() => ({}));
    [this.#dated, this.#isLoading] = [range, false];
    if (this.#range) this.show(this.#range, this.#down);
  }
}

function facts(range, times) {
  const list = [range.leader ? `leader ${range.leader}` : "no known leader", `replicas ${range.voters.join(" ")}`];
  list.push(size(range.bytes), `${range.load ? whole(range.load) : "≤ 20"}/s`);
  if (range.rule || range.isRuleMet === false) list.push(`rule: ${range.rule || "default"}, ${range.isRuleMet ? "met" : "NOT MET"}`);
  const [live, dead] = range.figures ?? [];
  if (dead) list.push(`${size(live)} live, ${size(dead)} dead`);
  for (const [name, time] of Object.entries(times)) list.push(`${TIME_NAMES[name]} ${time ? dateTime(time) : "before the kept history"}`);
  return list;
}
