// Helpers that create all of the page's elements. Strings become text nodes, with invisible characters shown as
// escape sequences.

import { lenient, parseName, shortName, spelled } from "./bytes.js";

const SVG = new Set(["svg", "path"]);
const LOADING_MS = 300;
const BREAKS_MAX = 12;

function nodes(children) {
  const present = children.flat(Infinity).filter((each) => each || each === 0);
  return present.map((each) => (each instanceof Node ? each : spelled(String(each))));
}

/** Creates an element, as in h("a.small", { href }, "text"). The attributes object is optional. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  if (classes.length) element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on") || name === "value") element[name] = value;
    else if (value || value === 0) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...nodes(children));
  return element;
}

export const fill = (element, ...children) => element.replaceChildren(...nodes(children));

/** Like `fill`, but updates only the nodes that differ, so that polling does not disturb focus or selection. */
export function patch(element, ...children) {
  patchChildren(element, [...h("div", children).childNodes]);
}

function patchChildren(element, wanted) {
  wanted.forEach((fresh, place) => {
    const old = element.childNodes[place];
    if (!old) element.append(fresh);
    else if (old.nodeName !== fresh.nodeName) old.replaceWith(fresh);
    else if (old instanceof Element) patchElement(old, fresh);
    else if (old.data !== fresh.data) old.data = fresh.data;
  });
  while (element.childNodes.length > wanted.length) element.lastChild.remove();
}

function patchElement(old, fresh) {
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  old.onclick = fresh.onclick;
  patchChildren(old, [...fresh.childNodes]);
}

/** Scrolls as little as possible to show the elements. If they do not all fit on the screen, the earlier ones win. */
export function reveal(...elements) {
  for (const element of elements.reverse()) element?.scrollIntoView({ block: "nearest" });
}

/** Moves the focus to an element without scrolling, unless the user is typing elsewhere. */
export function offerFocus(element) {
  if (!document.activeElement.matches(":read-write:not([type=file])")) element?.focus({ preventScroll: true });
}

export const button = (label, onclick, kind = "plain") => h(`button.${kind}`, { type: "button", onclick }, label);

export const field = (label, input) => h("label.field", h("span", label), input);

export const input = (attributes) =>
  h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });

/** Returns a note that shows how a field for a name is read, while it has a backslash, and a function to update it. */
export function escapeHint(box) {
  const element = h("p.small.soft.escapes", { "aria-live": "polite" });
  const [slash, byte, point] = ["\\\\", "\\xNN", "\\u{N}"].map((each) => h("code", each));
  const rules = [". Type ", slash, " for a backslash, ", byte, " for a byte, and ", point, " for a character."];
  const update = () =>
    fill(element, box.value.includes("\\") && ["Read as ", h("code", lenient(parseName(box.value))), rules]);
  box.addEventListener("input", update);
  update();
  return { element, update };
}

export function form(selector, submit, ...children) {
  const onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return h(selector, { onsubmit }, children);
}

/** Returns a table whose numeric columns start at `numbersFrom`. On a phone, each cell shows its heading. */
export function table(caption, headings, numbersFrom, rows) {
  const attributes = (place) => ({
    class: place >= numbersFrom && "number",
    "data-heading": headings[place],
  });
  const cells = (row) => row.map((cell, place) => h("td", attributes(place), cell));
  return h(
    "table",
    { "aria-label": caption },
    h(
      "thead",
      h(
        "tr",
        headings.map((text, place) => h("th", attributes(place), text)),
      ),
    ),
    h(
      "tbody",
      rows.map((row) => h("tr", cells(row))),
    ),
  );
}

/** Formats a key for display, allowing a line break after each of its first few slashes. */
export function keyName(bytes, write = shortName) {
  const parts = write(bytes).split(/(?<=\/)/);
  return parts.map((part, place) => [part, place < BREAKS_MAX && h("wbr")]);
}

/** Returns a command element whose text is selected on click. */
export const command = (text) => h("code.command", text);

/** Shows a modal dialog. `build` is passed a function that closes the dialog with a result. */
export function dialog(title, build) {
  return new Promise((resolve) => {
    const element = h("dialog", { "aria-label": title }, h("h2", title));
    const close = (result) => {
      element.close();
      element.remove();
      resolve(result);
    };
    element.onclose = () => close(false);
    element.append(...nodes([build(close)]));
    document.body.append(element);
    element.showModal();
  });
}

/** Shows a confirmation dialog with the initial focus on the safe option. */
export const confirmed = (title, content, yes, no = "Cancel", kind = "primary") =>
  dialog(title, (close) => [
    content,
    h(
      "div.row.end",
      h("button.plain", { type: "button", autofocus: true, onclick: () => close(false) }, no),
      button(yes, () => close(true), kind),
    ),
  ]);

/**
 * A page section that loads its content asynchronously. The previous content remains visible until the latest load
 * finishes.
 */
export class Region {
  #controller = new AbortController();

  /** `explain(error, retry)` returns the content to show when loading fails. */
  constructor(element, explain) {
    this.element = element;
    this.explain = explain;
  }

  stop() {
    this.#controller.abort();
  }

  /** Calls `read` and displays the result. `read` is passed a signal that is aborted when a newer load starts. */
  async load(read) {
    this.stop();
    const { signal } = (this.#controller = new AbortController());
    const waiting = () => signal.aborted || this.element.setAttribute("aria-busy", "true");
    const timer = setTimeout(waiting, LOADING_MS);
    const content = await read(signal).catch((error) => this.explain(error, () => this.load(read)));
    clearTimeout(timer);
    if (signal.aborted) return;
    this.element.removeAttribute("aria-busy");
    fill(this.element, content);
  }
}
