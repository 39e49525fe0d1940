// The Watch page, which shows live changes to a key or prefix. It does not retain values.

import { listen } from "./api.js";
import { address, nameOf, parseName, shortName } from "./bytes.js";
import { Region, button, escapeHint, field, fill, form, h, input, keyName, patch, reveal } from "./dom.js";
import { Feed, STREAMS_MAX } from "./feed.js";
import { counted, number, revisionInput, revisionOf, size } from "./format.js";
import { differences, entriesAround } from "./key.js";
import { Freshness } from "./live.js";
import { explainer } from "./session.js";

const LINES_MAX = 1000;
const GAPS_MAX = 3;
// Pause the watch above this rate, because the output would be too fast to read and would put load on the member.
const FLOOD = { ms: 10_000, events: LINES_MAX, bytes: 8 * 1024 * 1024 };
const KINDS = { all: "All changes", NODELETE: "Puts", NOPUT: "Deletions" };
const KEPT_MAX = 5;

/** The watches that were shown last, by address, so that Back returns to their lines. The latest comes last. */
const kept = new Map();

function lineView(change) {
  const { key, revision, version, bytes } = change;
  const body = new Region(h("div.stack"), explainer("The change"));
  const read = async (signal) => [
    await differences(key, ...(await entriesAround(key, change, 0, signal))),
    h("p", h("a", { href: address("keys", { key }) }, "Open the key")),
  ];
  const summary = h(
    "summary",
    h("span.soft", number(revision)),
    " ",
    h(version ? "span.good" : "span.bad", version ? "put" : "delete"),
    " ",
    h("span.mono", keyName(key)),
    " ",
    h("span.small.soft", version > 0 && size(bytes)),
  );
  const ontoggle = ({ target }) => target.open && body.load(read).then(() => reveal(summary, body.element));
  return h("li", h("details", { ontoggle }, summary, body.element));
}

/** Returns the sub-prefixes with the most changes. */
function busiest(changes, prefix) {
  const counts = new Map();
  for (const { key } of changes) {
    const end = key.indexOf("/", prefix.length + 1) + 1;
    if (end) counts.set(key.slice(0, end), 1 + (counts.get(key.slice(0, end)) ?? 0));
  }
  const item = ([level, count]) =>
    h(
      "li",
      h("a.mono", { href: address("watch", { prefix: level }) }, shortName(level)),
      ` ${counted(count, "change")}`,
    );
  return h(
    "ul.moments",
    [...counts]
      .sort((a, b) => b[1] - a[1])
      .slice(0, 8)
      .map(item),
  );
}

/** Displays the changes of one `Feed`, whether they are current, and which ones are missing. */
class Watch {
  #status = h("div.stack", { role: "status" });
  #gaps = h("div.stack.gaps", { role: "status" });
  #lines = h("ol.lines");
  #removed = h("p.soft");
  #removedCount = 0;
  #isPaused = false;
  #recent = { since: 0, changes: [], bytes: 0 };
  freshness = new Freshness(() => this.freshness.mark(this.#lines));
  elements = [this.freshness.warning, this.#gaps, this.#status, this.#removed, this.#lines];

  constructor(parameters) {
    this.parameters = parameters;
    this.feed = new Feed(parameters, this);
  }

  start() {
    this.#isPaused = false;
    this.#recent.since = 0;
    this.opened();
    this.feed.start();
  }

  stop(...why) {
    this.feed.stop();
    this.freshness.hold();
    patch(this.#status, why);
  }

  /** Continues where the watch was left, unless it was paused. */
  enter() {
    if (!this.#isPaused) this.start();
  }

  leave() {
    if (!this.#isPaused) this.stop();
  }

  #say(text, ...buttons) {
    return h("div.row.between", h("p", text), h("div.row", buttons));
  }

  #pause(text = "Paused. The watch will resume where it left off.", ...more) {
    this.#isPaused = true;
    const skip = () => [this.feed.skipToNow(), this.start()];
    this.stop(
      this.#say(
        text,
        button("Resume", () => this.start()),
        button("Skip to now", skip),
      ),
      more,
    );
  }

  opened() {
    const text = this.feed.first ? `Watching from revision ${number(this.feed.first)}.` : "Connecting…";
    patch(
      this.#status,
      this.#say(
        text,
        button("Pause", () => this.#pause()),
      ),
    );
  }

  crowdedOut() {
    this.#pause(`Paused, because the browser has connections for only ${STREAMS_MAX} watches at a time.`);
  }

  refused(error) {
    this.stop(explainer("The changes")(error, () => this.start()));
  }

  skipped(text) {
    const all = this.#gaps.children;
    this.#gaps.prepend(h("p.banner.warn", text));
    if (all.length <= GAPS_MAX) return;
    all[GAPS_MAX + 1]?.remove();
    fill(all[GAPS_MAX], "Earlier revisions were skipped too.");
  }

  /** Removes all lines, because they belong to a history that the cluster no longer has. */
  replaced() {
    for (const each of [this.#lines, this.#gaps, this.#removed]) fill(each);
    this.#removedCount = 0;
  }

  /** Returns how many more changes may be shown before the watch pauses. */
  room() {
    if (Date.now() > this.#recent.since + FLOOD.ms) this.#recent = { since: Date.now(), changes: [], bytes: 0 };
    return FLOOD.events - this.#recent.changes.length;
  }

  add(changes) {
    const [lines, recent] = [this.#lines, this.#recent];
    lines.prepend(...changes.map(lineView).reverse());
    for (; lines.children.length > LINES_MAX; this.#removedCount++) lines.lastChild.remove();
    if (this.#removedCount) {
      patch(
        this.#removed,
        `The list keeps ${number(LINES_MAX)} lines, so it no longer shows the first ${counted(this.#removedCount, "change")}.`,
      );
    }
    recent.changes.push(...changes);
    recent.bytes += changes.reduce((sum, { bytes }) => sum + bytes, 0);
    if (recent.changes.length < FLOOD.events && recent.bytes < FLOOD.bytes) return;
    const text = `Paused in revision ${number(changes.at(-1).revision)}, after ${counted(recent.changes.length, "change")} in a few seconds. Choose a longer prefix, or resume.`;
    this.#pause(text, busiest(recent.changes, this.parameters.prefix ?? ""));
  }
}

function watchForm({ key, prefix = "", from, only }, restart) {
  const name = input({ value: nameOf(key ?? prefix), class: "mono", placeholder: "empty for all keys" });
  const match = h("select", h("option", "Prefix"), h("option", { selected: !!key }, "One key"));
  const start = revisionInput(revisionOf(from), "now");
  const kinds = h(
    "select",
    Object.entries(KINDS).map(([value, text]) => h("option", { value, selected: value === only }, text)),
  );
  function submit() {
    const wanted = { [match.selectedIndex ? "key" : "prefix"]: parseName(name.value) };
    const hash = address("watch", { ...wanted, from: revisionOf(start.value), only: kinds.value });
    kept.delete(hash);
    if (hash === location.hash) restart();
    else location.hash = hash;
  }
  return form(
    "form.watch",
    submit,
    field("Match", match),
    field("Key or prefix", name),
    field("From revision", start),
    field("Show", kinds),
    h("button.primary", "Watch"),
    escapeHint(name).element,
  );
}

function watchOf(parameters) {
  const hash = address("watch", parameters);
  const watch = kept.get(hash) ?? new Watch(parameters);
  kept.delete(hash);
  kept.set(hash, watch);
  if (kept.size > KEPT_MAX) kept.delete(kept.keys().next().value);
  return watch;
}

export function watchPage(left) {
  const element = h("div.stack.narrow");
  let watch = null;
  function show(parameters) {
    const hadFocus = element.contains(document.activeElement);
    watch?.leave();
    watch = Object.keys(parameters).length ? watchOf(parameters) : null;
    const hint = h("p.empty", "Changes appear here as they happen, newest first. Expand one to see what changed.");
    fill(
      element,
      h("div.row.between", h("h1", "Watch"), watch?.freshness.age),
      watchForm(parameters, () => show(parameters)),
      watch ? watch.elements : hint,
    );
    if (hadFocus) element.querySelector("button").focus();
    watch?.enter();
  }
  listen("signed-in", () => watch?.feed.isRefused && watch.start(), left);
  left.onabort = () => watch?.leave();
  return { element, show };
}
