// The form for editing a value or creating a key. Concurrent changes are merged into the user's edit.

import { announce, timeline } from "./api.js";
import { address, fromArray, fromText, nameOf, parseName } from "./bytes.js";
import { change, notice, tell } from "./change.js";
import { merge } from "./diff.js";
import { confirmed, escapeHint, field, fill, h, input, reveal } from "./dom.js";
import { listed, number, size } from "./format.js";
import { changeButton, refused, showState } from "./life.js";
import { allowChanges } from "./session.js";
import { SHOWN_BYTES_MAX, changeView, isJson, isKubernetes, textOf } from "./value.js";

// The highest value that max-request-bytes can be set to.
const FILE_BYTES_MAX = 32 * 1024 * 1024;
const PREVIEW_MS = 150;
const CLASHES_LISTED = 5;

/** Maps each key to its open editor, using "" for a new key. Editors remain open when the user leaves the page. */
export const editors = new Map();

addEventListener("beforeunload", (event) => {
  if ([...editors.values()].some((editor) => editor.isChanged)) event.preventDefault();
});

/**
 * Returns { lines, newline } if the value can be edited in a text box without being altered, or null otherwise. Text
 * boxes convert every CR to LF.
 */
function editable(value) {
  const text = value.length <= SHOWN_BYTES_MAX ? textOf(value) : null;
  const newline = text?.includes("\r\n") ? "\r\n" : "\n";
  const lines = text?.split(newline);
  return lines && !lines.some((line) => /[\r\n]/.test(line)) ? { lines, newline } : null;
}

const whyNoBox = (value) =>
  value.length > SHOWN_BYTES_MAX
    ? `Values larger than ${size(SHOWN_BYTES_MAX)} cannot be edited as text.`
    : "This value cannot be edited as text without corrupting it.";

/** Returns a file's contents as { value }, or the reason why they cannot be saved as { problem }. */
async function contentsOf(file) {
  if (file.size > FILE_BYTES_MAX) {
    return {
      problem: `the file is ${size(file.size)}, but no member accepts more than ${size(FILE_BYTES_MAX)}. Choose another file, or edit the value`,
    };
  }
  try {
    return { value: fromArray(new Uint8Array(await file.arrayBuffer())) };
  } catch {
    return { problem: "the file has changed since you chose it, or cannot be read. Choose it again" };
  }
}

function clashText(clashes) {
  const more = clashes.length - CLASHES_LISTED;
  const places = listed([
    ...clashes.slice(0, CLASHES_LISTED).map(String),
    ...(more > 0 ? [`${number(more)} more`] : []),
  ]);
  const where = `${clashes.length > 1 ? "lines" : "line"} ${places}`;
  return `You both changed ${where}, where your text still has your version. Any other lines are merged.`;
}

export class Editor {
  #state = h("div", { role: "alert", tabindex: -1 });
  #warning = h("p.warn");
  #meanwhile = h("div.stack");
  #preview = h("div.stack");
  #save = changeButton("Save", () => this.#submit(), "primary");
  #cancel = changeButton("Cancel", () => this.#discard());
  #buttons = h("div.row", this.#save, this.#cancel);
  /** The selected file, if any, as `contentsOf` returns it. It is saved instead of the text in the box. */
  #file = null;
  #timer;
  /** The lines that the text in the box derives from. */
  #base;
  /** The last entry that was merged, or that the user chose to overwrite. Save refuses while `seen` is a later one. */
  #included;
  /** The outcome of the last save that met another client's change. */
  #conflict;
  /** The lease that the key last had. The key gets it back if it is created again. */
  #lease;
  /** The saves whose outcome is unknown. */
  #unanswered = [];
  /** How many restores the tab had noticed when the editor last got an entry. */
  restores = timeline.restores;

  /**
   * Creates an editor for `key`, whose last known entry is `seen`. If `key` is empty, the editor prompts for a name,
   * prefilled with `prefix`.
   */
  constructor(key, seen, prefix = "") {
    this.key = key;
    this.prefix = prefix;
    this.seen = this.#included = seen;
    const text = editable(seen?.value ?? "");
    this.#base = text?.lines;
    this.newline = text?.newline;
    this.name = !key && input({ value: nameOf(prefix), required: true, class: "mono" });
    const rows = Math.min(18, Math.max(6, (text?.lines.length ?? 0) + 1));
    this.box = text && h("textarea", { rows, spellcheck: "false", value: text.lines.join("\n") });
    // Chromium reports a file that is chosen again as a cancellation, even if its contents have changed.
    this.chooser = input({ type: "file", onchange: () => this.#readFile(), oncancel: () => this.#readFile() });
    if (this.box) this.box.oninput = () => this.#typed();
    this.box?.setSelectionRange(0, 0);
    this.#save.type = "submit";
    this.element = h(
      "form.stack.editor",
      this.name && [field("Key", this.name), escapeHint(this.name).element],
      this.box ? field("Value", this.box) : h("p.soft", whyNoBox(seen.value)),
      field(this.box ? "Or from a file" : "Replace it by a file", this.chooser),
      this.#state,
      this.#warning,
      this.#buttons,
      this.#meanwhile,
      this.#preview,
    );
    editors.set(key, this);
  }

  get value() {
    if (this.#file || !this.box) return this.#file?.value ?? this.seen?.value ?? "";
    return fromText(this.box.value.replaceAll("\n", this.newline));
  }

  get revision() {
    return this.seen?.revision;
  }

  get isChanged() {
    const isNamed = this.name && this.name.value !== nameOf(this.prefix);
    return isNamed || this.value !== (this.seen?.value ?? "");
  }

  focus() {
    (this.name || this.box || this.chooser).focus();
  }

  #close(key) {
    editors.delete(this.key);
    fill(this.#state);
    announce("closed", { editor: this, key });
  }

  async #discard() {
    const text = h("p", "What you have entered will be lost.");
    if (!this.isChanged || (await confirmed("Discard your edit?", text, "Discard", "Keep editing", "danger")))
      this.#close();
  }

  #dropFile() {
    if (this.#file?.problem) fill(this.#state);
    this.#file = null;
  }

  #typed() {
    this.#dropFile();
    this.chooser.value = "";
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#showPreview(), PREVIEW_MS);
  }

  async #readFile() {
    const [file] = this.chooser.files;
    const contents = file && (await contentsOf(file));
    if (file !== this.chooser.files[0]) return this.#readFile();
    this.#dropFile();
    this.#file = contents;
    await this.#showPreview();
    if (contents?.problem) this.#show(refused(contents.problem));
  }

  async #showPreview() {
    if (this.#file?.problem) return [this.#warning, this.#preview].forEach((each) => fill(each));
    const [before, after] = [this.seen?.value ?? null, this.value];
    const breaksJson = before && isJson(textOf(before)) && !isJson(textOf(after));
    fill(this.#warning, breaksJson && "The old value was JSON, but the new one is not.");
    fill(this.#preview, h("h3", "What Save changes"), await changeView(this.key, before, after));
  }

  /** Shows the state of the save. The edit cannot be altered while it is under way. */
  #show({ state, text }, ...actions) {
    // Clear any earlier success message so that it is not taken for the result of this save.
    fill(notice);
    // While the fields are frozen, they give up the focus.
    this.#freeze(true);
    showState(this.#state, state, h("p", text), actions.length > 0 && h("div.row", actions));
    this.#freeze(state === "under way");
    if (this.element.isConnected) return reveal(this.#state, this.#buttons, this.#meanwhile);
    const href = address("keys", this.key ? { key: this.key } : { in: this.prefix, new: 1 });
    tell(this.#target, { state, text }, h("a", { href }, "Back to your edit"));
  }

  #freeze(isFrozen) {
    for (const each of [this.name, this.box].filter(Boolean)) each.readOnly = isFrozen;
    this.chooser.disabled = isFrozen;
  }

  get #target() {
    return this.key || parseName(this.name.value);
  }

  async #submit(overwrites = false) {
    if (!this.element.reportValidity() || !(await allowChanges())) return;
    if (this.#file || this.chooser.files.length) await this.#readFile();
    if (this.#file?.problem) return this.#show(refused(this.#file.problem));
    if (overwrites) this.#included = this.seen;
    if (this.seen !== this.#included) return this.#resolve(this.#conflict);
    if (this.seen && !this.isChanged && !this.#unanswered.length) return this.#close(this.key);
    const [key, value] = [this.#target, this.value];
    if (isKubernetes(key)) return this.#show(refused("only the Kubernetes API server may write this key"));
    if (this.seen) this.#lease = this.seen.lease;
    const options = { lease: this.seen ? undefined : this.#lease, unanswered: this.#unanswered };
    const outcome = await change(key, this.seen, value, (state) => this.#show(state), options);
    if (outcome.state === "done") {
      tell(key, outcome);
      return this.#close(key);
    }
    if (!("found" in outcome) || (!this.key && outcome.own)) return this.#show(outcome);
    if (!this.key) return this.#show(refused("this key already exists"));
    if (outcome.own) [this.#included, this.#base] = [outcome.own, editable(outcome.own.value)?.lines ?? this.#base];
    // The key has changed, so no earlier save can still be applied.
    this.#unanswered = [];
    await this.#resolve(outcome);
  }

  /** Merges the entry into the box, keeping the `winner`'s lines at each clash. Returns the clashes, or null. */
  #merge(found, winner) {
    // Merging an older value would take the changes that a restore has lost out of the user's text too.
    const theirs = found && !this.#conflict.isRestored && this.box && !this.#file && editable(found.value);
    const merged = theirs && merge(this.#base, this.box.value.split("\n"), theirs.lines);
    if (!merged) return null;
    const clashes = winner === "mine" ? merged.clashes : [];
    this.box.value = merged[winner].join("\n");
    if (theirs.lines.length > 1) this.newline = theirs.newline;
    this.#base = clashes.length ? merged.base : theirs.lines;
    if (!clashes.length) this.#included = found;
    return clashes;
  }

  /** Merges another client's write into the edit. What cannot be merged is overwritten only by a button of its own. */
  async #resolve(conflict, winner = "mine") {
    const { state, text, found } = (this.#conflict = conflict);
    const before = this.#included?.value ?? null;
    [this.seen, this.restores] = [found, timeline.restores];
    const clashes = this.#merge(found, winner);
    fill(
      this.#meanwhile,
      found && [h("h3", "What changed meanwhile"), await changeView(this.key, before, found.value)],
    );
    await this.#showPreview();
    const say = (next, ...actions) => this.#show({ state, text: `${text} ${next}` }, ...actions);
    const overwrite = (label) => changeButton(label, () => this.#submit(true));
    if (!found) return say("Your edit is kept.", overwrite("Create it again"));
    const over = overwrite(`Overwrite revision ${number(found.revision)}`);
    if (conflict.isRestored) return say("Your edit is kept.", over);
    if (!clashes) return say("That change cannot be merged into your value.", over);
    if (!clashes.length) return say("That change is now merged into your text. Check it, and save again.");
    say(
      clashText(clashes),
      changeButton("Use their lines", () => this.#resolve(conflict, "theirs")),
      over,
    );
  }
}
