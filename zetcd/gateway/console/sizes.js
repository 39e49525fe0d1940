// The Sizes page: the largest children of a prefix, with separate sizes for live keys and history.

import { read } from "./api.js";
import { address, fromBase64, shortName } from "./bytes.js";
import { fill, h, table } from "./dom.js";
import { counted, number, size } from "./format.js";
import { SEPARATORS, crumbs } from "./keys.js";
import { Snapshot } from "./live.js";
import { progress } from "./search.js";
import { explainer, session } from "./session.js";

const ROWS = 50;
const NUMBERS = ["keys", "live_bytes", "old_revisions", "history_bytes"];
const HEADINGS = ["Name", "Share", "Size", "Keys", "Live", "Old revisions", "History"];

const sizeOf = (child) => child.live_bytes + child.history_bytes;
const withNumbers = (child, of) => ({ ...child, ...Object.fromEntries(NUMBERS.map((name) => [name, of(name)])) });
const decoded = (child) => withNumbers(child, (name) => Number(child[name] ?? 0));
const added = (one, other, sign = 1) => withNumbers(one, (name) => one[name] + sign * other[name]);
const largest = (children) => children.toSorted((one, other) => sizeOf(other) - sizeOf(one)).slice(0, ROWS);

/** Sums the result pages in the same way as `zetcd.api.sizes`, retaining only the largest children. */
async function readSizes({ prefix, separator }, signal, report) {
  const body = { prefix: btoa(prefix), separator: btoa(separator) };
  let [total, count, complete, last] = [decoded({}), 0, [], []];
  do {
    const page = await read("zetcd/sizes", body, signal);
    const children = [...last, ...(page.children ?? []).map(decoded)];
    const [before, first] = children;
    count += Number(page.child_count ?? 0);
    if (last.length && before.key === first?.key && before.is_prefix === first.is_prefix) {
      children.splice(0, 2, added(before, first));
      count--;
    }
    total = added(total, decoded(page.total));
    last = children.slice(-1);
    complete = largest([...complete, ...children.slice(0, -1)]);
    Object.assign(body, { start: page.next, larger_than: complete.length === ROWS ? sizeOf(complete.at(-1)) : 0 });
    if (page.next) report(total, page.keys_left);
  } while (body.start);
  return { total, count, children: largest([...complete, ...last]) };
}

function nameCell({ key: encoded, is_prefix: isPrefix }, { prefix, separator, sep, link }) {
  const key = fromBase64(encoded);
  const rest = key.slice(prefix.length);
  const isLevel = isPrefix && separator && rest.endsWith(separator);
  const isCut = isPrefix && !isLevel;
  const name = [shortName(rest), isCut && "…", !rest && !isCut && h("em", "the prefix itself")];
  const inKeys = address("keys", isPrefix ? { in: key, sep } : { key, sep });
  return h("a.mono", { href: isLevel ? link({ in: key }) : inKeys }, name);
}

function bar(child, whole) {
  const [live, all] = [child.live_bytes, sizeOf(child)].map((bytes) => (100 * bytes) / whole);
  const attributes = { viewBox: "0 0 100 1", preserveAspectRatio: "none", role: "img" };
  return h(
    "svg.share",
    { ...attributes, "aria-label": `${number(all)} %` },
    h("path.old", { d: `M${live} 0H${all}V1H${live}z` }),
    h("path.live", { d: `M0 0H${live}V1H0z` }),
  );
}

function sizesView({ total, count, children }, place) {
  const readable = session.permissions ? " that you may read" : "";
  if (!count) return h("p.empty", `There is no key${readable} here.`);
  const row = (name, child) => [
    name,
    bar(child, sizeOf(total)),
    size(sizeOf(child)),
    number(child.keys),
    size(child.live_bytes),
    number(child.old_revisions),
    size(child.history_bytes),
  ];
  const rows = children.map((child) => row(nameCell(child, place), child));
  const rest = children.reduce((left, child) => added(left, child, -1), total);
  if (count > children.length) rows.push(row(h("span.soft", counted(count - children.length, "other")), rest));
  return [
    h(
      "p.row",
      h("strong", size(sizeOf(total))),
      " ",
      h("span.live", `${size(total.live_bytes)} in ${counted(total.keys, "live key")}${readable}`),
      " ",
      h("span.old", `${size(total.history_bytes)} in ${counted(total.old_revisions, "old revision")}`),
    ),
    table("Sizes", HEADINGS, 2, rows),
    h("p.small.soft", "Sizes include only keys and values. The store also contains an index and unused page space."),
  ];
}

function placeOf({ in: prefix = "", sep: chosen = "/" }) {
  const separator = chosen === "none" ? "" : (chosen[0] ?? "/");
  const sep = chosen !== "/" && chosen;
  return { prefix, separator, sep, link: (changes) => address("sizes", { in: prefix, sep, ...changes }) };
}

function tools({ prefix, separator, sep, link }) {
  const onchange = ({ target }) => (location.hash = link({ in: "", sep: target.value }));
  const options = SEPARATORS.map((each) => h("option", { selected: each === (separator || "none") }, each));
  return [
    h("a", { href: address("keys", { in: prefix, sep }) }, "Show the keys"),
    h("label.small.soft", "Separator ", h("select", { onchange }, options)),
  ];
}

export function sizesPage(left) {
  const body = new Snapshot("Sizes", explainer("The sizes"), () => show(shown), left);
  const [path, more] = [h("nav.crumbs", { "aria-label": "Prefix" }), h("div.row")];
  let shown = {};
  function show(parameters) {
    const [place, focused] = [placeOf(parameters), document.activeElement];
    shown = parameters;
    fill(path, crumbs(place));
    fill(more, tools(place));
    body.replace(h("progress", { "aria-label": "Progress" }), h("p.small.soft", "Calculating sizes…"));
    // The focused link was removed, so move the focus.
    if (!focused.isConnected) path.lastChild.focus();
    const report = (total, keysLeft) => {
      const text = `${counted(total.keys, "key")} and ${size(sizeOf(total))} so far`;
      body.replace(progress(total.keys, keysLeft, text));
    };
    body.load(async (signal) => sizesView(await readSizes(place, signal, report), place));
  }
  return { element: h("div.stack.narrow.sizes", body.heading, h("div.row.between", path, more), body.element), show };
}
