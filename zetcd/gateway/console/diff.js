// Compares and merges lists of lines.

import { h } from "./dom.js";
import { counted } from "./format.js";

// After this many steps, a comparison treats everything between the first and last difference as changed.
const STEPS_MAX = 8_000_000;
const CONTEXT = 3;
const LINES_MAX = 2000;

/**
 * Returns the fewest removals and insertions that turn `old` into `fresh` (Myers's algorithm), or null if that takes
 * too long. Each is { i, j, isRemoval }, with the positions in both lists at which it applies.
 */
function fewestEdits(old, fresh) {
  const [n, m] = [old.length, fresh.length];
  // For each diagonal i - j + m + 1, the path that gets furthest: its position in `old`, and its last edit.
  const paths = new Array(n + m + 3).fill({ i: -1 });
  for (let count = 0, steps = 0; steps < STEPS_MAX; count++) {
    for (let k = Math.max(-count, count - 2 * m); k <= Math.min(count, 2 * n - count); k += 2, steps++) {
      const isRemoval = paths[k + m].i >= paths[k + m + 2].i;
      const from = paths[isRemoval ? k + m : k + m + 2];
      let i = from.i + Number(isRemoval);
      const last = count ? { i: from.i, j: i - k - Number(!isRemoval), isRemoval, before: from.last } : null;
      for (; i < n && old[i] === fresh[i - k]; steps++) i++;
      paths[k + m + 1] = { i, last };
      if (i < n || i - k < m) continue;
      const edits = [];
      for (let edit = last; edit; edit = edit.before) edits.push(edit);
      return edits.reverse();
    }
  }
  return null;
}

/**
 * Returns the hunks that transform `before` into `after`. Each hunk replaces the line range [from, to) with `lines`.
 */
function hunks(before, after) {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const old = before.slice(head, before.length - tail);
  const fresh = after.slice(head, after.length - tail);
  const edits = fewestEdits(old, fresh);
  if (!edits) return [{ from: head, to: head + old.length, lines: fresh, isRough: true }];
  const found = [];
  for (const { i, j, isRemoval } of edits) {
    if (found.at(-1)?.to !== head + i) found.push({ from: head + i, to: head + i, lines: [] });
    if (isRemoval) found.at(-1).to++;
    else found.at(-1).lines.push(fresh[j]);
  }
  return found;
}

const isSame = (one, other) => one.length === other.length && one.every((line, at) => line === other[at]);
const grows = ({ from, to, lines }) => lines.length > to - from;

/** Returns one side's hunks. A hunk that keeps the number of lines is split, so that each line merges on its own. */
function editsOf(base, side, isMine) {
  const split = ({ from, lines }) => lines.map((line, at) => ({ from: from + at, to: from + at + 1, lines: [line] }));
  return hunks(base, side)
    .flatMap((hunk) => (!hunk.isRough && hunk.lines.length === hunk.to - hunk.from ? split(hunk) : hunk))
    .filter(({ from, to, lines }) => !isSame(lines, base.slice(from, to)))
    .map((hunk) => ({ ...hunk, isMine }));
}

/** Groups the edits that touch the same lines, or that may add lines at the same place. */
function overlapping(edits) {
  const groups = [];
  for (const edit of edits.sort((a, b) => a.from - b.from)) {
    const last = groups.at(-1);
    const addsBeside = last?.to === edit.from && grows(edit) && last.edits.some(grows);
    if (last && (edit.from < last.to || edit.from === last.from || addsBeside)) {
      last.to = Math.max(last.to, edit.to);
      last.edits.push(edit);
    } else groups.push({ from: edit.from, to: edit.to, edits: [edit] });
  }
  return groups;
}

/** Returns the lines of a group after one side's edits. */
function edited(base, { from, to, edits }, isMine) {
  const own = edits.filter((edit) => edit.isMine === isMine);
  const parts = own.flatMap((edit, place) => [base.slice(own[place - 1]?.to ?? from, edit.from), edit.lines]);
  return [...parts, base.slice(own.at(-1)?.to ?? from, to)].flat();
}

/**
 * Performs a three-way merge. Where both sides changed the same lines, `mine` in the result keeps my lines, `theirs`
 * keeps theirs, and `clashes` has the line number in `mine`. The result's `base` is the base for the next merge. It
 * keeps the old lines of each clash, so that the next merge finds that clash again. Returns null if a side changed
 * too many lines to tell which.
 */
export function merge(base, mine, theirs) {
  const merged = { base: [], mine: [], theirs: [], clashes: [] };
  const add = (parts) =>
    Object.entries(parts).forEach(([name, lines]) => lines.forEach((line) => merged[name].push(line)));
  const addToAll = (lines) => add({ base: lines, mine: lines, theirs: lines });
  let at = 0;
  for (const group of overlapping([...editsOf(base, mine, true), ...editsOf(base, theirs, false)])) {
    if (group.edits.length > 1 && group.edits.some((edit) => edit.isRough)) return null;
    addToAll(base.slice(at, group.from));
    at = group.to;
    const [old, my, their] = [base.slice(group.from, at), edited(base, group, true), edited(base, group, false)];
    if (group.edits.every((edit) => edit.isMine)) add({ base: old, mine: my, theirs: my });
    else if (!group.edits.some((edit) => edit.isMine) || isSame(my, their)) addToAll(their);
    else add({ clashes: [merged.mine.length + 1], base: old, mine: my, theirs: their });
  }
  addToAll(base.slice(at));
  return merged;
}

function unchanged(lines, isFirst, isLast) {
  const rows = (some) => some.map((line) => ["span", `  ${line}`]);
  const [top, bottom] = [isFirst ? 0 : CONTEXT, isLast ? 0 : CONTEXT];
  const folded = lines.length - top - bottom;
  if (folded < 2) return rows(lines);
  const fold = ["span.fold", `  ${counted(folded, "unchanged line")}`];
  return [...rows(lines.slice(0, top)), fold, ...rows(lines.slice(top + folded))];
}

/** Renders a diff with unchanged lines collapsed. */
export function diffView(before, after) {
  const found = hunks(before, after);
  if (!found.length) return h("p.soft", "The value is the same.");
  let at = 0;
  const rows = found
    .flatMap(({ from, to, lines }, place) => {
      const kept = unchanged(before.slice(at, from), place === 0, false);
      at = to;
      const removed = before.slice(from, to).map((line) => ["del", `- ${line}`]);
      return [...kept, ...removed, ...lines.map((line) => ["ins", `+ ${line}`])];
    })
    .concat(unchanged(before.slice(at), false, true));
  const rest = rows.length > LINES_MAX && h("span.fold", `  ${counted(rows.length - LINES_MAX, "more line")}`);
  return h(
    "pre.diff",
    { tabindex: 0, role: "group", "aria-label": "Differences" },
    rows.slice(0, LINES_MAX).map(([selector, text]) => h(selector, text)),
    rest,
  );
}
