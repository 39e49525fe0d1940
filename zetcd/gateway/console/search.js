// The search feature on the Keys page. Searches under a prefix for key names that contain a given string, optionally
// including deleted keys.

import { read } from "./api.js";
import { fromBase64, nameOf, parseName, shortName } from "./bytes.js";
import { Region, button, dialog, field, fill, form, h, input } from "./dom.js";
import { counted, number } from "./format.js";
import { explainer, session } from "./session.js";

const PAGE_NAMES = 100;
const NAMES_MAX = 2000;

export function askSearch({ prefix, find, withDeleted, link }, typed) {
  return dialog("Search for keys", (close) => {
    const box = input({ class: "mono", value: find ? nameOf(find) : typed });
    const deleted = h("input", { type: "checkbox", checked: withDeleted });
    const submit = () => close((location.hash = link({ find: parseName(box.value), deleted: +deleted.checked })));
    return form(
      "form.stack",
      submit,
      field("The name contains", box),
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

function endText({ withDeleted }, found, searched) {
  const readable = session.permissions ? " that you may read" : "";
  const compacted = withDeleted ? " Deleted keys are kept until the next compaction." : "";
  return h("p.small.soft", `Found ${number(found)} among ${counted(searched, "key")}${readable}.${compacted}`);
}

/** Returns the result list immediately, and appends matches to it until the search finishes or `signal` is aborted. */
export function searchView(place, signal) {
  const { prefix, find, withDeleted, revision, link } = place;
  const body = { prefix: btoa(prefix), contains: btoa(find), deleted: withDeleted, revision, limit: PAGE_NAMES };
  const list = h("ul.names");
  const state = h("div");
  const end = new Region(h("div.searched"), explainer("The search"));
  let [start, searched] = [undefined, 0];
  async function search() {
    const wanted = list.children.length + PAGE_NAMES;
    fill(end.element, state);
    do {
      const page = await read("zetcd/search", { ...body, start }, signal);
      list.append(...(page.keys ?? []).map((each) => foundItem(each, place)));
      [start, searched] = [page.next, searched + Number(page.searched ?? 0)];
      fill(state, progress(searched, page.keys_left, `Searched ${counted(searched, "key")} so far`));
    } while (start && list.children.length < wanted);
    if (!start) return endText(place, list.children.length, searched);
    if (list.children.length >= NAMES_MAX) return h("p.soft", "There are more matches. Try a more specific search.");
    return button("Show more", () => end.load(search), "link");
  }
  signal.addEventListener("abort", () => end.stop());
  end.load(search);
  const what = find ? ["Keys that contain ", h("code", nameOf(find))] : "All keys";
  const leave = h("a", { href: link({ find: "", deleted: 0 }) }, "End the search");
  return [h("div.row.between.searched", h("p", what, withDeleted && ", including deleted"), leave), list, end.element];
}
