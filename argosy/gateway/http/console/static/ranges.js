// The list of ranges, and the changes between two such lists.

export function parseRanges(rows) {
  return rows.map(([id, start, leader, voters, learners, bytes, load, figures, rule, isRuleMet, hex], index) => {
    const end = rows[index + 1]?.[1] ?? null;
    return { id, index, start, end, leader, voters, learners, bytes, load, figures, rule, isRuleMet, hex };
  });
}

/** Return "unavailable", "at risk" or "". `down` is the set of nodes that are down. */
export function condition(range, down) {
  const live = range.voters.filter((node) => !down.has(node)).length;
  if (2 * live <= range.voters.length) return "unavailable";
  return live < range.voters.length || !range.leader ? "at risk" : "";
}

/** Return the splits, merges, replica moves and leader changes that lead from one list to the next. */
export function findChanges(before, after) {
  const previous = new Map(before.map((range) => [range.id, range]));
  const current = new Set(after.map((range) => range.id));
  const changes = [];
  for (const range of before.length ? after : []) {
    const { id } = range;
    const old = previous.get(id);
    if (!old) {
      changes.push({ id, kind: "split" });
      continue;
    }
    const oldNeighbor = before[old.index + 1];
    if (oldNeighbor && !current.has(oldNeighbor.id)) changes.push({ id, kind: "merge" });
    const from = old.voters.find((node) => !range.voters.includes(node));
    // A poll may catch a move in the middle, when both the old and the new replica vote.
    const to = range.voters.find((node) => !old.voters.includes(node)) ?? old.newVoter;
    if (to !== undefined && from === undefined && !old.newVoter) range.newVoter = to;
    if (to !== undefined && (from !== undefined || range.newVoter)) changes.push({ id, kind: "move", from, to });
    else if (old.leader && range.leader && old.leader !== range.leader) {
      changes.push({ id, kind: "leader", from: old.leader, to: range.leader });
    }
  }
  return changes;
}

/** Return the range that holds a key as the console shows it. Keys that are not text are found only approximately. */
export function findKey(ranges, key) {
  const exact = ranges.find((range) => range.start === key);
  if (exact) return exact;
  if (/^(sql:("|\w+[.@])|mapping:.+\[)/.test(key)) return findNamedKey(ranges, key);
  const wanted = sortKey(key);
  return ranges.findLast((range, index) => index === 0 || range.hex <= wanted);
}

/** Search the ranges that start in the key's index or mapping. Only the server can encode values. */
function findNamedKey(ranges, key) {
  const owner = (text) => text.split(/[([]/)[0];
  const own = ranges.filter((range) => owner(range.start) === owner(key));
  if (!own.length) return ranges.find((range) => range.start.startsWith(key));
  const { compare } = new Intl.Collator("en", { numeric: true });
  return own.findLast((range) => compare(range.start, key) <= 0) ?? ranges[own[0].index - 1];
}

const SPACES = { system: "01", sql: "20", coordination: "30", etcd: "40" };

/** Undo the formatting of a range key, into hexadecimal. */
function sortKey(shown) {
  const [, space, key] = /^(?:((?:system|sql|coordination)(?=:0x|:$)|coordination(?=:\w+\/)|etcd|0x[0-9a-f]{2}):)?(.*)$/s.exec(shown);
  const toHex = (text) => Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("");
  return (SPACES[space] ?? space?.slice(2) ?? "10") + (/^0x([0-9a-f]{2})*$/.test(key) ? key.slice(2) : toHex(key));
}
