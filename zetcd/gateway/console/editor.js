// The form for editing a value or creating a key. Concurrent changes are merged into the user's edit.

import { announce } from "./api.js";
import { fromArray, fromText, nameOf, parseName } from "./bytes.js";
import { change, conflictText, failureText, notice } from "./change.js";
import { merge } from "./diff.js";
import { button, field, fill, form, h, input } from "./dom.js";
import { number, size } from "./format.js";
import { allowChanges } from "./session.js";
import { SHOWN_BYTES_MAX, changeView, isJson, isKubernetes, textOf } from "./value.js";

// The highest value that max-request-bytes can be set to.
const FILE_BYTES_MAX = 32 * 1024 * 1024;
const PREVIEW_MS = 150;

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

export class Editor {
  #problem = h("div.stack", { role: "alert" });
  #preview = h("div.stack");
  #save = h("button.primary", "Save");
  /** The contents of the selected file, if any. They are saved instead of the text in the box. */
  #file = null;
  #timer;
  #isSaving = false;

  /**
   * Creates an editor for `key`, whose last known entry is `seen`. If `key` is empty, the editor prompts for a name,
   * prefilled with `prefix`.
   */
  constructor(key, seen, prefix = "") {
    this.key = key;
    this.seen = seen;
    const text = editable(seen?.value ?? "");
    this.newline = text?.newline;
    this.name = !key && input({ value: nameOf(prefix), required: true, class: "mono" });
    const rows = Math.min(24, Math.max(6, (text?.lines.length ?? 0) + 1));
    this.box = text && h("textarea", { rows, spellcheck: "false", value: text.lines.join("\n") });
    this.chooser = input({ type: "file", onchange: () => this.#readFile() });
    if (this.box) this.box.oninput = () => this.#typed();
    this.element = form(
      "form.stack.editor",
      () => this.#submit(),
      this.name && field("Key", this.name),
      this.box ? field("Value", this.box) : h("p.soft", whyNoBox(seen.value)),
      field(this.box ? "Or from a file" : "Replace it by a file", this.chooser),
      this.#problem,
      this.#preview,
      h(
        "div.row",
        this.#save,
        button("Cancel", () => this.#close()),
      ),
    );
    editors.set(key, this);
  }

  get value() {
    if (this.#file !== null || !this.box) return this.#file ?? this.seen?.value ?? "";
    return fromText(this.box.value.replaceAll("\n", this.newline));
  }

  get isChanged() {
    return this.value !== (this.seen?.value ?? "");
  }

  focus() {
    (this.name || this.box || this.chooser).focus();
  }

  #close(key) {
    editors.delete(this.key);
    announce("closed", key);
  }

  #typed() {
    [this.#file, this.chooser.value] = [null, ""];
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#showPreview(), PREVIEW_MS);
  }

  async #readFile() {
    const [file] = this.chooser.files;
    this.#file = null;
    if (file?.size > FILE_BYTES_MAX) {
      this.#say(`The file is ${size(file.size)}, but no member accepts more than ${size(FILE_BYTES_MAX)}.`);
    } else if (file) {
      this.#file = fromArray(new Uint8Array(await file.arrayBuffer()));
    }
    await this.#showPreview();
  }

  async #showPreview() {
    const [before, after] = [this.seen?.value ?? null, this.value];
    const breaksJson = before && isJson(textOf(before)) && !isJson(textOf(after));
    fill(
      this.#preview,
      breaksJson && h("p.warn", "The old value was JSON, but the new one is not."),
      h("h3", "What Save changes"),
      await changeView(this.key, before, after),
    );
  }

  #say(text, ...more) {
    // Clear any earlier success message so that it does not appear above this error.
    fill(notice);
    fill(this.#problem, h("p.banner.warn", text), more);
  }

  async #submit() {
    if (this.#isSaving || !(await allowChanges())) return;
    if (this.seen && !this.isChanged) return this.#close(this.key);
    const key = this.key || parseName(this.name.value);
    if (isKubernetes(key)) return this.#say("Only the Kubernetes API server may write this key.");
    this.#isSaving = true;
    try {
      const value = this.value;
      const conflict = await change(key, this.seen, value);
      if (!conflict || (this.key && conflict.found?.value === value)) this.#close(key);
      else if (this.key) await this.#resolve(conflict.found);
      else this.#say("Nothing was saved: this key already exists.");
    } catch (error) {
      this.#say(failureText(error));
      if (error.isAmbiguous) announce("changed");
    } finally {
      this.#isSaving = false;
    }
  }

  /** Rebases the edit on another client's write, so that the next Save does not revert that write. */
  async #resolve(found) {
    const before = this.seen?.value ?? null;
    const [base, theirs] = [before, found?.value].map((each) => typeof each === "string" && editable(each));
    const canMerge = base && theirs && this.box && this.#file === null;
    const merged = canMerge && merge(base.lines, this.box.value.split("\n"), theirs.lines);
    let next = found
      ? "Your value does not include that change. Saving will overwrite the change."
      : "Saving will recreate the key.";
    if (merged) {
      [this.box.value, this.newline] = [merged.join("\n"), theirs.newline];
      next = "That change is now merged into your text. Check it, and save again.";
    }
    this.seen = found;
    fill(this.#save, found && !merged ? `Save over revision ${number(found.revision)}` : "Save");
    const other = found && [h("h3", "What changed meanwhile"), await changeView(this.key, before, found.value)];
    this.#say(`${conflictText(found)} ${next}`, other);
    await this.#showPreview();
    announce("changed");
  }
}
