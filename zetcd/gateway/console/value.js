// Renders a value as a Kubernetes object, JSON, text or hex, and renders diffs between two values.

import { hex, lenient, toArray, toText } from "./bytes.js";
import { diffView } from "./diff.js";
import { button, fill, h, patch } from "./dom.js";
import { size } from "./format.js";
import { MAGIC, decodeObject } from "./kubernetes.js";

export const SHOWN_BYTES_MAX = 256 * 1024;
const HEX_BYTES_MAX = 32 * 1024;
const INDENT_MAX = 40;
const ENCRYPTED = "k8s:enc:";
/** The keys of the Kubernetes Secrets that the user has chosen to reveal. */
const uncovered = new Set();

/** Returns whether a key belongs to Kubernetes. Only the API server may modify such keys. */
export const isKubernetes = (key, value = "") =>
  key.startsWith("/registry/") || value.startsWith(MAGIC) || value.startsWith(ENCRYPTED);

export function isJson(text) {
  try {
    return typeof JSON.parse(text) === "object" && text.trim() !== "null";
  } catch {
    return false;
  }
}

/** Indents JSON token by token, because parsing it would round large numbers and drop duplicate keys. */
function indented(text) {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token.length > 1 || !token.trim()) return token.startsWith('"') ? token : token.replace(/\s/g, "");
    if (token === ":") return ": ";
    return "{[,".includes(token) ? token + line() : line() + token;
  });
}

function hexDump(bytes, isNarrow = matchMedia("(max-width: 800px)").matches) {
  const width = isNarrow ? 8 : 16;
  const lines = [];
  for (let at = 0; at < bytes.length; at += width) {
    const part = bytes.slice(at, at + width);
    const digits = [...part]
      .map(hex)
      .join(" ")
      .padEnd(3 * width);
    lines.push(`${at.toString(16).padStart(5, "0")}  ${digits} ${part.replace(/[^ -~]/g, ".")}`);
  }
  return lines.join("\n");
}

/** Returns a value as text, or null if it is binary. */
export function textOf(value) {
  const text = toText(value);
  return text === null || /(?![\t\n\r])\p{Cc}/u.test(text) ? null : text;
}

/**
 * Returns the available display formats for a value in order of preference, and whether the value is a Kubernetes
 * Secret.
 */
async function formsOf(key, value) {
  const object = value.startsWith(MAGIC) ? await decodeObject(value) : null;
  const text = textOf(value);
  const forms = new Map();
  if (object) forms.set("Kubernetes", () => object.text);
  if (value.length <= SHOWN_BYTES_MAX && isJson(text)) forms.set("JSON", () => indented(text));
  if (text === null) forms.set("Hex", null);
  forms.set("Text", (bytesMax) => lenient(value.slice(0, bytesMax)));
  forms.set("Hex", (bytesMax, isNarrow) => hexDump(value.slice(0, bytesMax), isNarrow));
  const isSecret = object?.kind === "Secret" || key.startsWith("/registry/secrets/");
  return { forms, isSecret: isSecret && !value.startsWith(ENCRYPTED) };
}

function covered(key, isSecret, view) {
  if (!isSecret || uncovered.has(key)) return view();
  const element = h("div", { tabindex: -1 });
  const uncover = () => {
    uncovered.add(key);
    fill(element, view());
    element.focus();
  };
  fill(element, h("p.empty", "This is a Kubernetes Secret. ", button("Show it", uncover)));
  return element;
}

function download(value) {
  const url = URL.createObjectURL(new Blob([toArray(value)], { type: "application/octet-stream" }));
  h("a", { href: url, download: "value.bin" }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}

export const downloadButton = (value) => button("Download", () => download(value), "quiet");

export async function valueView(key, value) {
  if (!value) return h("p.empty", "The value is empty.");
  const { forms, isSecret } = await formsOf(key, value);
  const element = h("div.stack");
  function show(chosen) {
    const bytesMax = { Hex: HEX_BYTES_MAX, Text: SHOWN_BYTES_MAX }[chosen] ?? Infinity;
    const choice = (name) => h("button", { "aria-pressed": String(name === chosen), onclick: () => show(name) }, name);
    patch(
      element,
      h("div.row.between", h("div.choices", [...forms.keys()].map(choice)), downloadButton(value)),
      h("pre.value", { tabindex: 0, role: "region", "aria-label": "Value" }, forms.get(chosen)(bytesMax)),
      value.length > bytesMax && h("p.soft", `Showing the first ${size(bytesMax)}. Download to see the rest.`),
      value.startsWith(ENCRYPTED) && h("p.soft", "The Kubernetes API server has encrypted this value."),
    );
    return element;
  }
  return covered(key, isSecret, () => show([...forms.keys()][0]));
}

/** Renders a diff of two values, using the most readable format in which they differ. Pass null for a missing value. */
export async function changeView(key, before, after) {
  const values = [before, after];
  if (values.some((each) => each?.length > SHOWN_BYTES_MAX)) {
    return h("p.soft", `Values larger than ${size(SHOWN_BYTES_MAX)} cannot be compared.`);
  }
  if (!before && !after) return h("p.soft", "The value is empty.");
  const sides = await Promise.all(values.map((each) => (each ? formsOf(key, each) : null)));
  const present = sides.filter(Boolean);
  const isBinary = values.some((each) => each && textOf(each) === null);
  const pairs = ["Kubernetes", "JSON", isBinary ? "Hex" : "Text"]
    .filter((name) => present.every(({ forms }) => forms.has(name)))
    .map((name) => sides.map((side) => side?.forms.get(name)(Infinity, true)));
  const texts = pairs.find(([one, other]) => one !== other) ?? pairs[0];
  const view = () => diffView(...texts.map((text) => text?.split("\n") ?? []));
  return covered(
    key,
    present.some(({ isSecret }) => isSecret),
    view,
  );
}
