// The Watch page, which shows live changes to a key or prefix. It does not retain values.

import { CallError, asCallError, credentials, post } from "./api.js";
import { address, fromBase64, nameOf, parseName, prefixEnd, shortName } from "./bytes.js";
import { Region, button, field, fill, form, h, input, keyName, patch } from "./dom.js";
import { counted, number, size } from "./format.js";
import { differences, entriesAround } from "./key.js";
import { explainer } from "./session.js";

const LINES_MAX = 1000;
const RETRY_MS = 2000;
// Pause the watch above this rate, because the output would be too fast to read and would put load on the member.
const FLOOD = { ms: 10_000, events: 1000, bytes: 8 * 1024 * 1024 };
const KINDS = { all: "Puts and deletions", NODELETE: "Puts", NOPUT: "Deletions" };

async function* responses(request, signal) {
  const response = await post("watch", { create_request: request }, { signal, needsLeader: true });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const { result, error } of lines.map((line) => JSON.parse(line))) {
      if (error) throw new CallError(error.message, error.code);
      if (result.compact_revision)
        throw new CallError(`the history before revision ${number(result.compact_revision)} is compacted`, 11);
      if (result.canceled) throw new CallError(result.cancel_reason ?? "canceled", 9);
      yield result;
    }
  }
}

function changeOf({ type, kv }) {
  const version = type === "DELETE" ? 0 : Number(kv.version);
  return { key: fromBase64(kv.key), revision: Number(kv.mod_revision), version, bytes: fromBase64(kv.value).length };
}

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
  const ontoggle = ({ target }) => target.open && body.load(read);
  return h("li", { "data-revision": revision }, h("details", { ontoggle }, summary, body.element));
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

/**
 * A single watch. Its stream is open only while the watch is running and the tab is visible. When reopened, it resumes
 * from the revision where it left off.
 */
class Watch {
  status = h("div.stack", { role: "status" });
  lines = h("ol.lines");
  #controller = null;
  #isRunning = false;
  #recent = { since: 0, changes: [], bytes: 0 };

  constructor({ key, prefix = "", from, only }) {
    this.prefix = prefix;
    const range = key ? { key: btoa(key) } : { key: btoa(prefix || "\0"), range_end: btoa(prefixEnd(prefix)) };
    this.request = { ...range, fragment: true, filters: ["NOPUT", "NODELETE"].filter((each) => each === only) };
    /** The requested start revision, and the first revision that has not been fully displayed. */
    this.first = this.next = Number(from) || 0;
  }

  start() {
    this.#isRunning = true;
    this.#recent.since = 0;
    this.follow();
  }

  /** Opens the stream if the tab is visible, and otherwise closes it. */
  async follow() {
    this.#controller?.abort();
    if (!this.#isRunning || document.hidden) return;
    const { signal } = (this.#controller = new AbortController());
    try {
      for await (const result of responses({ ...this.request, start_revision: this.next }, signal)) {
        if (signal.aborted) return;
        this.#take(result);
      }
    } catch (error) {
      if (signal.aborted || !(await this.#recovers(asCallError(error)))) return;
    }
    setTimeout(() => signal.aborted || this.follow(), RETRY_MS);
  }

  stop(...why) {
    this.#isRunning = false;
    this.#controller?.abort();
    patch(this.status, why);
  }

  #say(text, label, action) {
    return h("div.row.between", h("p", text), button(label, action));
  }

  #pause(text = "Paused. The watch will resume where it left off, without missing changes.", ...more) {
    this.stop(
      this.#say(text, "Resume", () => this.start()),
      more,
    );
  }

  async #recovers(error) {
    if (error.code === 14) {
      patch(
        this.status,
        this.#say(`Interrupted: ${error.message}. Trying again.`, "Pause", () => this.#pause()),
      );
      return true;
    }
    if (error.needsUser && (await credentials.renew())) return true;
    this.stop(explainer("The changes")(error, () => this.start()));
    return false;
  }

  #take({ header, created, fragment, events = [] }) {
    if (created) {
      this.next ||= Number(header.revision) + 1;
      this.first ||= this.next;
      // Remove the lines for a partially received revision, because it will be resent in full.
      while (this.lines.firstChild?.dataset.revision >= this.next) this.lines.firstChild.remove();
      patch(
        this.status,
        this.#say(`Watching from revision ${number(this.first)}.`, "Pause", () => this.#pause()),
      );
    }
    if (!events.length) return;
    const changes = events.map(changeOf);
    this.lines.prepend(...changes.slice(-LINES_MAX).map(lineView).reverse());
    while (this.lines.children.length > LINES_MAX) this.lines.lastChild.remove();
    const last = changes.at(-1).revision;
    this.next = fragment ? last : last + 1;
    if (!this.#isFlood(changes)) return;
    this.next = last + 1;
    const cut = fragment ? ` Revision ${number(last)} has more changes that are not shown.` : "";
    const text = `Paused after ${counted(this.#recent.changes.length, "change")} in a few seconds.${cut} Choose a longer prefix, or resume.`;
    this.#pause(text, busiest(this.#recent.changes, this.prefix));
  }

  #isFlood(changes) {
    if (Date.now() > this.#recent.since + FLOOD.ms) this.#recent = { since: Date.now(), changes: [], bytes: 0 };
    const recent = this.#recent;
    recent.changes = recent.changes.concat(changes);
    recent.bytes += changes.reduce((sum, { bytes }) => sum + bytes, 0);
    return recent.changes.length >= FLOOD.events || recent.bytes >= FLOOD.bytes;
  }
}

function watchForm({ key, prefix = "", from = "", only }, restart) {
  const name = input({ value: nameOf(key ?? prefix), class: "mono", placeholder: "empty for all keys" });
  const match = h("select", h("option", "Prefix"), h("option", { selected: !!key }, "One key"));
  const start = input({ type: "number", min: 1, value: from, placeholder: "now" });
  const kinds = h(
    "select",
    Object.entries(KINDS).map(([value, text]) => h("option", { value, selected: value === only }, text)),
  );
  function submit() {
    const wanted = { [match.selectedIndex ? "key" : "prefix"]: parseName(name.value) };
    const hash = address("watch", { ...wanted, from: start.value, only: kinds.value });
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
  );
}

export function watchPage(left) {
  const element = h("div.stack.narrow");
  let watch = null;
  function show(parameters) {
    const hadFocus = element.contains(document.activeElement);
    watch?.stop();
    watch = Object.keys(parameters).length ? new Watch(parameters) : null;
    const hint = h("p.empty", "Changes appear here as they happen, newest first. Expand one to see what changed.");
    fill(
      element,
      h("h1", "Watch"),
      watchForm(parameters, () => show(parameters)),
      watch ? [watch.status, watch.lines] : hint,
    );
    if (hadFocus) element.querySelector("button").focus();
    watch?.start();
  }
  document.addEventListener("visibilitychange", () => watch?.follow(), { signal: left });
  left.onabort = () => watch?.stop();
  return { element, show };
}
