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
export function hunks(before, after) {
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

/**
 * Performs a three-way merge against `base`. Returns null if the two sides have conflicting changes to the same lines.
 */
export function merge(base, mine, theirs) {
  const all = [...hunks(base, mine), ...hunks(base, theirs)].sort((a, b) => a.from - b.from);
  const parts = [];
  let last = { from: -1, to: 0 };
  for (const hunk of all) {
    if (JSON.stringify(hunk) === JSON.stringify(last)) continue;
    if (hunk.from < last.to || hunk.from === last.from) return null;
    parts.push(base.slice(last.to, hunk.from), hunk.lines);
    last = hunk;
  }
  return [...parts, base.slice(last.to)].flat();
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
