// Generates the message types in src/messages.ts from protocol/schema.json.
import { readFileSync, writeFileSync } from "node:fs";

const schema = JSON.parse(readFileSync(new URL("../../../protocol/schema.json", import.meta.url), "utf8"));
const target = new URL("../src/messages.ts", import.meta.url);
const { messages, enums, errors, frames, requests, protocol } = schema;

const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const comment = (text, indent = "") => (text ? `${indent}/** ${text.replaceAll("*/", "* /")} */\n` : "");
const lines = (entries) => entries.map((entry) => `  ${entry},\n`).join("");

/** Returns the names of all messages that a type refers to, at any nesting depth. */
function mentioned(type) {
  if (typeof type === "string" || type.enum) return [];
  if (type.message) return [type.message];
  return [type.array ?? type.nullable ?? type.one_of].flat().flatMap(mentioned);
}

/** Returns the names of the messages that one side can send, including nested messages. */
function reachable(side) {
  const found = new Set();
  const queue = frames.flatMap((frame) => frame[side] ?? []);
  for (let name = queue.pop(); name !== undefined; name = queue.pop()) {
    if (found.has(name)) continue;
    found.add(name);
    queue.push(...messages[name].fields.flatMap((field) => mentioned(field.type)));
  }
  return found;
}

const sent = reachable("client_sends");
const received = reachable("server_sends");
const inputName = (name) => (received.has(name) ? `${name}Input` : name);

const INPUT = { int: "Int", uint: "Int", bin: "Bytes", str: "string", bool: "boolean" };
const OUTPUT = { int: "bigint", uint: "bigint", bin: "Buffer", str: "string", bool: "boolean" };

function typeText(type, isInput) {
  if (typeof type === "string") return (isInput ? INPUT : OUTPUT)[type];
  if (type.enum) return type.enum;
  if (type.message) return isInput ? inputName(type.message) : type.message;
  if (type.nullable) return `${typeText(type.nullable, isInput)} | null`;
  if (type.one_of) return type.one_of.map((each) => typeText(each, isInput)).join(" | ");
  const element = typeText(type.array, isInput);
  return element.includes(" ") ? `readonly (${element})[]` : `readonly ${element}[]`;
}

function interfaceText(name, isInput) {
  const { tag, about, fields } = messages[name];
  const kind = tag === null ? "" : `  readonly kind: "${name}";\n`;
  const body = fields.map((field) => {
    const mark = isInput && "default" in field ? "?" : "";
    return `${comment(field.about, "  ")}  readonly ${camel(field.name)}${mark}: ${typeText(field.type, isInput)};\n`;
  });
  return `${comment(about)}export interface ${isInput ? inputName(name) : name} {\n${kind}${body.join("")}}\n`;
}

function schemaText(name) {
  const { tag, fields } = messages[name];
  const parts = fields.map((field) => {
    const fallback = "default" in field ? `, ${JSON.stringify(field.default)}` : "";
    return `["${camel(field.name)}", ${JSON.stringify(field.type)}${fallback}]`;
  });
  return `${name}: { tag: ${tag}, fields: [${parts.join(", ")}] }`;
}

const names = Object.keys(messages);
const text = `// Made from protocol/schema.json by scripts/generate.js: change nothing here.
// "The specification" is docs/reference/protocol.md.
/* eslint-disable */
import type { Bytes, Int, MessageSchema } from "./schema.js";

${Object.entries(enums)
  .map(([name, { about, values }]) => {
    const texts = Object.keys(values).map((value) => `"${value}"`);
    return `${comment(about)}export type ${name} = ${texts.join(" | ")};\n`;
  })
  .join("\n")}
${names
  .flatMap((name) => [
    ...(sent.has(name) ? [interfaceText(name, true)] : []),
    ...(received.has(name) ? [interfaceText(name, false)] : []),
  ])
  .join("\n")}
/** Maps each request name to its response type. */
export interface Responses {
${requests.map((each) => `  readonly ${each.request}: ${each.response};\n`).join("")}}

/** The messages that a server can send, keyed by name. */
export interface Messages {
${lines([...received].sort().map((name) => `readonly ${name}: ${name}`)).replaceAll(",\n", ";\n")}}

/** The union of all request types. */
export type Request = ${requests.map((each) => each.request).join(" | ")};

/** Each request's response kind, and whether the request can be resent after an unknown outcome. */
export const REQUESTS: { readonly [Name in Request["kind"]]: { readonly response: string; readonly repeat: string } } = {
${lines(requests.map((each) => `${each.request}: { response: "${each.response}", repeat: "${each.repeat}" }`))}};

export const MESSAGES: { readonly [name: string]: MessageSchema } = {
${lines(names.map(schemaText))}};

export const ENUMS: { readonly [name: string]: { readonly [value: string]: number } } = {
${lines(Object.entries(enums).map(([name, { values }]) => `${name}: ${JSON.stringify(values)}`))}};

/** The numeric code for each frame type. */
export const FRAMES = {
${lines(frames.map((frame) => `${frame.name}: ${frame.type}`))}} as const;

export const PROTOCOL = ${JSON.stringify(protocol)} as const;

/** Maps each error number to its name, gRPC code, retry class and message. */
export const ERRORS = {
${lines(errors.map((each) => `${each.number}: ["${each.name}", ${each.code}, ${each.retry}, ${JSON.stringify(each.text)}]`))}} as const;
`;

writeFileSync(target, text);
