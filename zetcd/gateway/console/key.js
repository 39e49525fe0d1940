// The detail view for a key, which shows its value and its history with a diff for each change.

import { announce, get, read } from "./api.js";
import { address, nameOf } from "./bytes.js";
import { deleteKey, putBack } from "./change.js";
import { Region, button, fill, h, keyName, patch, reveal } from "./dom.js";
import { Editor, editors } from "./editor.js";
import { clock, counted, leaseName, number, size } from "./format.js";
import { changeButton } from "./life.js";
import { allowChanges, explainer, mayWrite, session } from "./session.js";
import { SHOWN_BYTES_MAX, changeView, isKubernetes, valueView } from "./value.js";

const PAGE_CHANGES = 20;
// If the earliest and latest possible times of a change are at most this far apart, a single time is shown.
const EXACT_SECONDS = 10;

const verbOf = (version) => ({ 0: "deleted", 1: "created" })[version] ?? "changed";
const isWritable = (key, entry) => mayWrite(key) && !isKubernetes(key, entry?.value);

async function readHistory(key, before, signal) {
  const page = await read("zetcd/history", { key: btoa(key), before, limit: PAGE_CHANGES }, signal);
  const changes = (page.changes ?? []).map(({ revision, version = 0, value_bytes = 0, earliest = 0, latest = 0 }) => ({
    revision: Number(revision),
    version: Number(version),
    bytes: Number(value_bytes),
    earliest: Number(earliest),
    latest: Number(latest),
  }));
  return { changes, more: page.more, compacted: Number(page.compact_revision ?? 0) };
}

function when({ earliest, latest }) {
  if (!latest) return earliest ? `after ${clock(earliest)}` : "";
  if (!earliest) return `before ${clock(latest)}`;
  return latest - earliest <= EXACT_SECONDS ? `about ${clock(latest)}` : `${clock(earliest)} to ${clock(latest)}`;
}

/** Returns a key's entries before and after a change. The earlier entry is undefined if it has been compacted. */
export function entriesAround(key, { revision, version }, compacted, signal) {
  const earlier = () => (revision > compacted ? get(key, revision - 1, signal) : undefined);
  return Promise.all([
    version === 1 ? null : earlier(),
    version ? get(key, Math.max(revision, compacted), signal) : null,
  ]);
}

export async function differences(key, before, after) {
  if (before !== undefined) return changeView(key, before?.value ?? null, after?.value ?? null);
  const text = "The value before this change has been compacted.";
  return [h("p.soft", text), after && (await changeView(key, null, after.value))];
}

async function changeDetail(key, change, { compacted, newest }, signal) {
  const [before, after] = await entriesAround(key, change, compacted, signal);
  const offer = (entry, label) =>
    entry && entry.revision !== newest && isWritable(key, entry) && changeButton(label, () => putBack(key, entry));
  const tree = address("keys", { key, rev: Math.max(change.revision, compacted) });
  return [
    h("h4", `Revision ${number(change.revision)} ${verbOf(change.version)} the key`),
    await differences(key, before, after),
    h(
      "div.row",
      offer(before, "Put back the value before"),
      offer(after, "Put back this value"),
      h("a", { href: tree }, "All keys at this revision"),
    ),
  ];
}

function historyView(key, first, isCurrent) {
  const list = h("div.changes");
  const detail = new Region(h("div.stack"), explainer("The change"));
  const state = { ...first, newest: isCurrent && first.changes[0].revision };
  const load = (chosen) => {
    draw({ chosen });
    return detail.load((signal) => changeDetail(key, chosen, state, signal));
  };
  const showDetail = () => reveal(detail.element.firstElementChild, detail.element);
  const choose = (chosen) => load(chosen).then(showDetail);
  function loadOlder() {
    const { changes } = state;
    readHistory(key, changes.at(-1).revision).then(
      (page) => draw({ ...page, changes: [...changes, ...page.changes] }),
      (error) => {
        fill(detail.element, explainer("The history")(error, loadOlder));
        showDetail();
      },
    );
  }
  function draw(news) {
    const { changes, chosen, more, compacted } = Object.assign(state, news);
    const item = (change) =>
      h(
        "li",
        h(
          "button",
          { "aria-pressed": String(change === chosen), onclick: () => choose(change) },
          h("strong", number(change.revision)),
          " ",
          h("span", verbOf(change.version)),
          " ",
          h("span.small.soft", when(change)),
        ),
      );
    const end = compacted > 0 && h("p.small.soft", `History before revision ${number(compacted)} has been compacted.`);
    patch(list, h("ol", changes.map(item)), more ? button("Show older", loadOlder, "link") : end);
  }
  // Do not load large values until the user selects the change.
  if (first.changes.slice(0, 2).every(({ bytes }) => bytes <= SHOWN_BYTES_MAX)) load(first.changes[0]);
  else draw({});
  return h("div.history", list, detail.element);
}

function summary(key, entry, revision) {
  if (!entry) return revision ? `This key did not exist at revision ${number(revision)}.` : "This key does not exist.";
  const lease = entry.lease && [
    ", lease ",
    h("a", { href: address("leases", { id: leaseName(entry.lease) }) }, leaseName(entry.lease)),
  ];
  const written = entry.version === 1 ? "written once, at" : `written ${counted(entry.version, "time")}, last at`;
  const owner = isKubernetes(key, entry.value) && " Only the Kubernetes API server may change it.";
  return [`${size(entry.value.length)}, ${written} revision ${number(entry.revision)}`, lease, ".", owner];
}

export async function openEditor(key, entry, prefix) {
  if (!(await allowChanges())) return;
  announce("opened", editors.get(key) ?? new Editor(key, entry, prefix));
}

function actions(key, entry, revision) {
  const mayChange = session.mode === "edit" && !revision && isWritable(key, entry) && !editors.has(key);
  return h(
    "div.row",
    h("a.button", { href: address("watch", { key }) }, "Watch"),
    mayChange && button(entry ? "Edit" : "Create", () => openEditor(key, entry)),
    mayChange && entry && changeButton("Delete", () => deleteKey(key, entry)),
  );
}

const heading = (key, entry, revision) =>
  h("div.row.between", h("h2.key", { tabindex: -1 }, keyName(key, nameOf)), actions(key, entry, revision));

export const editorView = ({ key, seen, element }) => [key ? heading(key, seen, 0) : h("h2.key", "New key"), element];

/**
 * Renders a key as of the given revision. Revision 0 means the current revision. If the key is being edited, the
 * editor takes the place of its name and value. Passes the entry to `noteEntry`.
 */
export async function keyView(key, revision, signal, noteEntry) {
  const [entry, history] = await Promise.all([
    get(key, revision, signal),
    readHistory(key, revision && revision + 1, signal),
  ]);
  noteEntry(entry);
  const editor = !revision && editors.get(key);
  const facts = h("p.soft", summary(key, entry, revision));
  const gone = history.compacted ? ` History before revision ${number(history.compacted)} has been compacted.` : "";
  return [
    !editor && [heading(key, entry, revision), facts, entry && (await valueView(key, entry.value))],
    h("h3", revision ? `History up to revision ${number(revision)}` : "History"),
    editor && facts,
    history.changes.length ? historyView(key, history, !revision) : h("p.soft", `This key has no history.${gone}`),
  ];
}
