// Compares and merges lists of lines.

import { h } from "./dom.js";
import { counted } from "./format.js";

// If there are more line pairs than this to compare, everything between the first and last difference is treated as
// changed.
const PAIRS_MAX = 4_000_000;
const CONTEXT = 3;
const LINES_MAX = 2000;

/** Returns a table of longest common subsequence lengths for every pair of suffixes. */
function commonLengths(old, fresh) {
  const rows = Array.from({ length: old.length + 1 }, () => new Uint16Array(fresh.length + 1));
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = fresh.length - 1; j >= 0; j--) {
      rows[i][j] = old[i] === fresh[j] ? rows[i + 1][j + 1] + 1 : Math.max(rows[i + 1][j], rows[i][j + 1]);
    }
  }
  return rows;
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
  if (old.length * fresh.length > PAIRS_MAX) return [{ from: head, to: head + old.length, lines: fresh }];
  const lengths = commonLengths(old, fresh);
  const found = [];
  for (let i = 0, j = 0, open = null; i < old.length || j < fresh.length;) {
    if (old[i] === fresh[j]) {
      [i, j, open] = [i + 1, j + 1, null];
      continue;
    }
    if (!open) found.push((open = { from: head + i, to: head + i, lines: [] }));
    if (j === fresh.length || (i < old.length && lengths[i + 1][j] >= lengths[i][j + 1])) open.to = head + ++i;
    else open.lines.push(fresh[j++]);
  }
  return found;
}

const isSame = (one, other) => one.length === other.length && one.every((line, at) => line === other[at]);
const grows = ({ from, to, lines }) => lines.length > to - from;

/** Returns one side's hunks. A hunk that keeps the number of lines is split, so that each line merges on its own. */
function editsOf(base, side, isMine) {
  const split = ({ from, lines }) => lines.map((line, at) => ({ from: from + at, to: from + at + 1, lines: [line] }));
  return hunks(base, side)
    .flatMap((hunk) => (hunk.lines.length === hunk.to - hunk.from ? split(hunk) : hunk))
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
 * keeps the old lines of each clash, so that the next merge finds that clash again.
 */
export function merge(base, mine, theirs) {
  const merged = { base: [], mine: [], theirs: [], clashes: [] };
  const add = (parts) =>
    Object.entries(parts).forEach(([name, lines]) => lines.forEach((line) => merged[name].push(line)));
  const addToAll = (lines) => add({ base: lines, mine: lines, theirs: lines });
  let at = 0;
  for (const group of overlapping([...editsOf(base, mine, true), ...editsOf(base, theirs, false)])) {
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
