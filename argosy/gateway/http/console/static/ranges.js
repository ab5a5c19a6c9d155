// The list of ranges, and the changes between two such lists.

export function parseRanges(rows) {
  return rows.map(([id, start, leader, voters, learners, bytes, load, figures, rule, isRuleMet], index) => {
    const end = rows[index + 1]?.[1] ?? null;
    return { id, index, start, end, leader, voters, learners, bytes, load, figures, rule, isRuleMet };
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
