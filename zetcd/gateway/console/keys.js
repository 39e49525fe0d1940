// The Keys page, which lists one level of the key hierarchy on the left and shows the selected key on the right.

import { attempt, lastChange, listen, read, timeline } from "./api.js";
import { askPast, pastBanner } from "./asof.js";
import { address, fromBase64, nameOf, parseName, shortName } from "./bytes.js";
import { Region, button, command, escapeHint, fill, form, h, input, offerFocus, reveal } from "./dom.js";
import { editors } from "./editor.js";
import { counted, revisionOf } from "./format.js";
import { editorView, keyView, openEditor } from "./key.js";
import { Snapshot, repeat } from "./live.js";
import { askSearch, dropBeginning, searchView } from "./search.js";
import { explainer, isIdle, isLocked, mayWrite, session } from "./session.js";

const PAGE_NAMES = 100;
const NAMES_MAX = 2000;
// A page that covers only deleted keys comes back empty. After this many empty pages, ask the user whether to
// continue.
const EMPTY_PAGES_MAX = 20;
const TYPING_MS = 150;
export const SEPARATORS = ["/", ":", ".", "none"];

/** Returns the ancestor prefixes of a key or prefix. Leading separators are treated as part of the first component. */
function levelsOf(key, separator) {
  const levels = [];
  let at = 0;
  while (key[at] === separator) at++;
  while (separator && (at = key.indexOf(separator, at) + 1)) levels.push(key.slice(0, at));
  return levels;
}

/**
 * Converts URL parameters to a location in the key hierarchy. If no prefix is given, the key is shown under its parent.
 */
function placeOf({ key = "", in: within, sep = "/", rev, at, upto, find = "", deleted, all, new: isNew }) {
  const separator = sep === "none" ? "" : (sep[0] ?? "/");
  const withDeleted = deleted === "1";
  const isSearch = Boolean(find) || withDeleted || all === "1";
  const prefix = within ?? (isSearch ? "" : levelsOf(key, separator).at(-1)) ?? "";
  const revision = revisionOf(rev);
  // Discard the time that the user entered when the revision changes.
  const past = (changes) => (changes && "rev" in changes ? {} : { rev: revision, at, upto });
  const kept = { in: prefix, sep: sep !== "/" && sep, find, deleted: +withDeleted, all };
  const link = (changes) => address("keys", { ...kept, ...past(changes), ...changes });
  return { key, prefix, separator, revision, find, withDeleted, isSearch, isNew: isNew === "1", link };
}

export function crumbs({ prefix, separator, link }) {
  const levels = ["", ...levelsOf(prefix, separator)];
  if (levels.at(-1) !== prefix) levels.push(prefix);
  return levels.map((level, place) =>
    h(
      "a",
      { href: link({ in: level }), class: place ? "mono" : "root", "aria-current": level === prefix && "location" },
      place ? shortName(level.slice(levels[place - 1].length)) : "All keys",
    ),
  );
}

function childItem({ key: encoded, count, is_partial: isPartial }, { prefix, link }) {
  const key = fromBase64(encoded);
  const name = h("span.mono", shortName(key.slice(prefix.length)) || h("em", "the prefix itself"));
  if (!count) return h("li", h("a.leaf", { href: link({ key }), "data-key": encoded }, name));
  return h(
    "li",
    h("a", { href: link({ in: key }) }, name, " ", h("span.small.soft", counted(count, "key", isPartial))),
  );
}

async function readChildren({ prefix, separator, revision }, beginning, start, signal) {
  const body = {
    prefix: btoa(prefix),
    separator: btoa(separator),
    beginning: btoa(beginning),
    revision,
    limit: PAGE_NAMES,
  };
  for (let pages = 1; ; pages++) {
    const { children = [], next } = await read("zetcd/children", { ...body, start }, signal);
    if (children.length || !next || pages >= EMPTY_PAGES_MAX) return { children, next };
    start = next;
  }
}

function emptyText({ prefix, revision }, beginning) {
  const which = session.permissions ? "key that you may read" : "key";
  if (prefix || beginning)
    return [`No ${which} ${revision ? "began" : "begins"} with `, h("code", nameOf(prefix + beginning))];
  if (revision || session.user) return `There ${revision ? "was" : "is"} no ${which}.`;
  return ["The store is empty. Try ", command("zetcdctl put greeting hello")];
}

/** Lists the first page of names, or as many pages as it takes to show `wanted` names. */
async function listView(place, beginning, wanted, signal) {
  const list = h("ul.names");
  const end = new Region(h("div"), explainer("The list"));
  function add({ children, next }) {
    const items = children.map((child) => childItem(child, place));
    const isFurther = list.children.length > 0;
    list.append(...items);
    if (isFurther) offerFocus(items[0]?.firstChild);
    if (!next) return !list.children.length && h("p.empty", emptyText(place, beginning));
    if (list.children.length >= NAMES_MAX) return h("p.soft", "To see more keys, type the beginning of a name.");
    const readMore = (repeated) => readChildren(place, beginning, next, AbortSignal.any([signal, repeated]));
    const more = () => end.load((repeated) => readMore(repeated).then(add));
    return button(children.length ? "Show more" : "Only deleted keys so far: continue", more, "link");
  }
  let page = await readChildren(place, beginning, undefined, signal);
  while (page.next && page.children.length < wanted) {
    const { children, next } = await readChildren(place, beginning, page.next, signal);
    page = { children: [...page.children, ...children], next };
    if (!children.length) break;
  }
  fill(end.element, add(page));
  return [list, end.element];
}

function tools(place, box) {
  const onchange = ({ target }) => (location.hash = place.link({ in: "", key: place.key, sep: target.value }));
  const options = SEPARATORS.map((each) => h("option", { selected: each === (place.separator || "none") }, each));
  const mayCreate = session.mode === "edit" && !place.revision && mayWrite();
  return [
    button("Search…", () => askSearch(place, box.value)),
    button("As of…", () => askPast(place)),
    mayCreate &&
      button(editors.has("") && !place.isNew ? "Back to new key" : "New key", () => openEditor("", null, place.prefix)),
    h("label.small.soft.last", "Separator ", h("select", { onchange }, options)),
  ];
}

/** Returns why a key on the screen is no longer current, or null. `now` is its revision, if it exists. */
function outdated({ revision, restores }, now, isEdited) {
  const advice = isEdited ? "Save overwrites no other value without asking" : "Click Refresh";
  if (restores !== timeline.restores) return { message: `the cluster has been restored or replaced. ${advice}` };
  return now === revision ? null : { message: `this key has been ${now ? "changed" : "deleted"}. ${advice}` };
}

class KeysPage {
  past = h("div");
  crumbs = h("nav.crumbs", { "aria-label": "Prefix" });
  tools = h("div.row");
  search = input({ type: "search", placeholder: "Begins with…", "aria-label": "Begins with", class: "mono" });
  #hint = escapeHint(this.search);
  /** Holds the editor, apart from `detail`, so that no read can hide or disturb what the user has typed. */
  editing = h("div.stack");
  editor = null;
  /** The key whose current value is shown or edited, as { key, revision, restores }, or null. */
  #shown = null;
  back = h("a.back", "← Back to the list");

  constructor(left) {
    this.list = new Snapshot("", explainer("The list"), () => this.#reload(), left);
    this.detail = new Snapshot("", explainer("The key"), () => this.#reload(), left);
    this.list.element.className = "listing";
    // A link to the current address causes no navigation.
    this.list.element.onclick = ({ target }) => {
      if (target.closest("a")?.href === location.href) this.#reload();
    };
    repeat(() => this.#checkKey(left), left);
    let timer;
    this.search.oninput = () => {
      clearTimeout(timer);
      timer = setTimeout(() => left.aborted || this.#typed(), TYPING_MS);
    };
    const search = form("form", () => this.list.element.querySelector("a")?.focus(), this.search, this.#hint.element);
    const top = (first, view) => h("div.row.between.dated", first, view.tools);
    const names = h("div.stack.left", top(this.crumbs, this.list), search, this.tools, this.list.element);
    const key = [top(this.back, this.detail), this.detail.freshness.warning, this.editing, this.detail.element];
    this.columns = h("div.keys", names, h("div.right", key));
    this.element = h("div", h("h1.unseen", "Keys"), this.past, this.columns);
    const on = (type, then) => listen(type, then, left);
    on("changed", () => this.#reload());
    on("opened", (editor) => {
      if (editor.key || this.place.isNew) this.#loadDetail();
      else location.hash = this.place.link({ key: this.place.key, new: 1 });
    });
    on("closed", ({ editor, key }) => {
      if (editor === this.editor && !editor.key) {
        location.replace(this.place.link(key ? { in: "", key } : { key: this.place.key }));
      } else if (editor === this.editor) this.#loadDetail().then(() => this.#focusKey());
      else fill(this.tools, tools(this.place, this.search));
    });
    on("session", () => this.place && fill(this.tools, tools(this.place, this.search)));
  }

  #reload() {
    this.#reloadList();
    this.#loadDetail();
  }

  /** Reads the list again, and keeps its length, its scroll position and the focus. */
  async #reloadList() {
    const { element } = this.list;
    const focused = document.activeElement;
    await this.#loadList(null, element.querySelectorAll("li").length);
    if (focused.isConnected || document.activeElement !== document.body) return;
    [...element.querySelectorAll("a")]
      .find((each) => each.getAttribute("href") === focused.getAttribute("href"))
      ?.focus({ preventScroll: true });
  }

  /** Says when the key on the screen has changed. It is not replaced unasked, because the user may be reading it. */
  async #checkKey(signal) {
    const shown = this.#shown;
    if (!shown || isLocked() || isIdle()) return;
    const problem = await lastChange(attempt, shown.key, signal).then(
      ({ change }) =>
        outdated(shown, Number(change?.version) ? Number(change.revision) : undefined, Boolean(this.editor)),
      (error) => error,
    );
    if (shown !== this.#shown) return;
    if (problem) this.detail.freshness.fail(problem);
    else this.detail.freshness.confirm();
  }

  show(parameters) {
    const [before, place, focused] = [this.place, placeOf(parameters), document.activeElement];
    this.place = place;
    if (!place.isNew && !editors.get("")?.isChanged) editors.delete("");
    if (before?.link() !== place.link()) {
      if (this.typedLevel === place.prefix) dropBeginning(this.search, place.prefix.slice(before.prefix.length));
      else this.search.value = "";
      this.#hint.update();
      this.typedLevel = null;
      fill(this.crumbs, crumbs(place));
      this.#loadList(focused).then(() => this.#revealListed(this.place.key));
    } else if (!place.isSearch && !place.revision) this.#reloadList();
    fill(this.past, place.revision > 0 && pastBanner(place, parameters));
    fill(this.tools, tools(place, this.search));
    this.search.hidden = place.isSearch;
    this.list.tools.hidden = place.revision > 0;
    this.back.href = place.link();
    this.#markChosen();
    const loaded = this.#loadDetail();
    if (before?.link() === place.link()) this.#revealListed(place.key || before.key);
    if (!before || !place.key || place.isNew) return;
    this.#revealKey();
    loaded.then(() => place === this.place && this.#focusKey());
  }

  #revealListed(key) {
    reveal(this.list.element.querySelector(`a.leaf[data-key="${btoa(key)}"]`));
  }

  #revealKey() {
    reveal(this.back, this.columns.querySelector("h2"), this.columns.querySelector(".value"));
  }

  #focusKey() {
    // On a phone, the key view replaces the list. On larger screens, leave the focus in the list so that the user
    // can move to the next key.
    const isListed = this.list.element.offsetParent && this.list.element.contains(document.activeElement);
    if (document.activeElement.closest("[role=status], .editor")) return;
    if (!isListed) offerFocus(this.columns.querySelector("h2"));
    this.#revealKey();
  }

  /** Navigates down one level for each separator in the entered text, then searches for the remainder. */
  #typed() {
    const { prefix, separator, link } = this.place;
    const typed = prefix + parseName(this.search.value);
    const level = levelsOf(typed, separator).at(-1) ?? "";
    if (level.length <= prefix.length) return this.#loadList();
    this.typedLevel = level;
    location.hash = link({ in: level });
  }

  async #loadList(focused, wanted = 0) {
    await this.list.load(async (signal) =>
      this.place.isSearch
        ? searchView(this.place, signal)
        : listView(this.place, parseName(this.search.value), wanted, signal),
    );
    if (!wanted) this.list.element.scrollTop = 0;
    this.#markChosen();
    // The focused link was removed, so move the focus.
    if (focused && !focused.isConnected) {
      offerFocus(this.crumbs.lastChild);
      reveal(this.crumbs);
    }
  }

  #markChosen() {
    for (const link of this.list.element.querySelectorAll("a.leaf")) {
      if (link.dataset.key === btoa(this.place.key) && !this.place.isNew) link.setAttribute("aria-current", "true");
      else link.removeAttribute("aria-current");
    }
  }

  #loadDetail() {
    const { key, revision, isNew } = this.place;
    const editor = (isNew && editors.get("")) || (key && !revision && editors.get(key)) || null;
    this.columns.classList.toggle("chosen", Boolean(key || editor));
    if (editor !== this.editor) {
      this.editor = editor;
      fill(this.editing, editor && editorView(editor));
      fill(this.detail.element);
      editor?.focus();
      reveal(this.editing.firstElementChild, this.editing);
    }
    this.detail.tools.hidden = !key || revision > 0 || Boolean(editor);
    this.detail.freshness.hold();
    this.#shown = editor?.key ? editor : null;
    return this.detail.load(async (signal) => {
      const note = (entry) =>
        signal.aborted ||
        revision ||
        editor ||
        (this.#shown = { key, revision: entry?.revision, restores: timeline.restores });
      if (editor && !editor.key) return null;
      return key
        ? keyView(key, revision, signal, note)
        : h("p.empty", "Choose a key to see its value and its history.");
    });
  }
}

export function keysPage(left) {
  const page = new KeysPage(left);
  return { element: page.element, show: (parameters) => page.show(parameters) };
}
