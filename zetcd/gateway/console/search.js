// The search feature on the Keys page. Searches under a prefix for key names that contain a given string, optionally
// including deleted keys.

import { read } from "./api.js";
import { fromBase64, nameOf, parseName, shortName } from "./bytes.js";
import { Region, button, dialog, escapeHint, field, fill, form, h, input } from "./dom.js";
import { counted, number } from "./format.js";
import { explainer, session } from "./session.js";

const PAGE_NAMES = 100;
const NAMES_MAX = 2000;
const CONTAINS_MAX = 1024;

/** Removes the text for `bytes` from the start of an input. The rest, and the cursor, stay as the user left them. */
export function dropBeginning(box, bytes) {
  let end = 0;
  while (end <= box.value.length && parseName(box.value.slice(0, end)) !== bytes) end++;
  if (end <= box.value.length) box.setRangeText("", 0, end);
}

export function askSearch({ prefix, find, withDeleted, link }, typed) {
  return dialog("Search for keys", (close) => {
    const box = input({ class: "mono", value: find ? nameOf(find) : typed });
    const deleted = h("input", { type: "checkbox", checked: withDeleted });
    const wanted = () => ({ find: parseName(box.value), deleted: +deleted.checked, all: +!box.value });
    const submit = () => close((location.hash = link(wanted())));
    return form(
      "form.stack",
      submit,
      field("The name contains", box),
      escapeHint(box).element,
      h("label.check", deleted, "Also deleted keys"),
      prefix && h("p.soft", "Only below ", h("code", nameOf(prefix))),
      h("div.row.end", button("Cancel", close), h("button.primary", "Search")),
    );
  });
}

/** Returns a progress bar and a status line for a key scan. */
export function progress(done, left, text) {
  const bar = h("progress", { max: done + Number(left ?? 0) || 1, "aria-label": "Progress" });
  bar.value = done;
  return [bar, h("p.small.soft", text)];
}

function foundItem({ key: encoded, revision, is_deleted: isDeleted }, { prefix, link, key: chosen }) {
  const key = fromBase64(encoded);
  const name = h("span.mono", shortName(key.slice(prefix.length)) || h("em", "the prefix itself"));
  const note = isDeleted && [" ", h("span.small.warn", { title: `at revision ${number(revision)}` }, "deleted")];
  return h(
    "li",
    h("a.leaf", { href: link({ key }), "data-key": encoded, "aria-current": key === chosen && "true" }, name, note),
  );
}

/** Returns a link to the key that is named exactly like the search text, if it exists outside the prefix. */
async function keyElsewhere({ prefix, find, revision, link }, signal) {
  if (!find || find.startsWith(prefix)) return null;
  const { kvs } = await read("kv/range", { key: btoa(find), revision, keys_only: true }, signal);
  const name = h("a.mono", { href: link({ in: "", key: find, find: "", deleted: 0 }) }, shortName(find));
  return kvs && h("p.searched", "Outside this prefix: ", name);
}

function endText({ prefix, withDeleted, link }, found, searched) {
  const readable = session.permissions ? " that you may read" : "";
  const compacted = withDeleted ? " Deleted keys are kept until the next compaction." : "";
  const text = `Found ${number(found)} among ${counted(searched, "key")}${readable}.${compacted}`;
  return h("p.small.soft", text, prefix && [" ", h("a", { href: link({ in: "" }) }, "Search everywhere")]);
}

/** Returns the result list immediately, and appends matches to it until the search finishes or `signal` is aborted. */
export function searchView(place, signal) {
  const { prefix, find, withDeleted, revision, link } = place;
  // The member searches only after the prefix, but the text may begin inside it, as a pasted key does.
  let overlap = Math.min(prefix.length, find.length);
  while (!prefix.endsWith(find.slice(0, overlap))) overlap--;
  const contains = btoa(find.slice(overlap, overlap + CONTAINS_MAX));
  const matches = ({ key }) => fromBase64(key).includes(find, prefix.length - overlap);
  const body = { prefix: btoa(prefix), contains, deleted: withDeleted, revision, limit: PAGE_NAMES };
  // The user may not be allowed to read there, and the search itself reports any other failure.
  const elsewhere = new Region(h("div"), () => null);
  const list = h("ul.names");
  const state = h("div");
  const end = new Region(h("div.searched"), explainer("The search"));
  let [start, searched] = [undefined, 0];
  async function search(stopped) {
    const wanted = list.children.length + PAGE_NAMES;
    fill(end.element, state);
    do {
      const page = await read("zetcd/search", { ...body, start }, stopped);
      list.append(...(page.keys ?? []).filter(matches).map((each) => foundItem(each, place)));
      [start, searched] = [page.next, searched + Number(page.searched ?? 0)];
      fill(state, progress(searched, page.keys_left, `Searched ${counted(searched, "key")} so far`));
    } while (start && list.children.length < wanted);
    if (!start) return endText(place, list.children.length, searched);
    if (list.children.length >= NAMES_MAX) return h("p.soft", "There are more matches. Try a more specific search.");
    return button("Show more", () => end.load(search), "link");
  }
  signal.addEventListener("abort", () => [end.stop(), elsewhere.stop()]);
  elsewhere.load((stopped) => keyElsewhere(place, stopped));
  end.load(search);
  const what = find ? ["Keys that contain ", h("code", shortName(find))] : "All keys";
  const leave = h("a", { href: link({ find: "", deleted: 0, all: 0 }) }, "End the search");
  const title = h("div.row.between.searched", h("p", what, withDeleted && ", including deleted"), leave);
  return [title, elsewhere.element, list, end.element];
}
