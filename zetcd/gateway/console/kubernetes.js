// Decodes Kubernetes objects from their protobuf storage format and renders them as YAML.
//
// kubernetes.json lists each type's fields by field number, in the form "name type flags". The scalar types are s
// (string), b (bytes), i (integer) and t (boolean). The flags are * (list), { (map), ? (omitted if empty) and <
// (inline).

import { lenient } from "./bytes.js";

export const MAGIC = "k8s\0";
const PLAIN = /^(?!(true|false|null|yes|no|on|off|y|n)$)[a-z/][\w./@-]*(:[\w./@-]+)*$|^\d+[a-df-z]i?$/i;
let types = null;

/** Returns a message's fields as [number, bytes or BigInt]. Throws if the message is malformed. */
function fieldsOf(bytes) {
  let at = 0;
  const varint = () => {
    for (let value = 0n, shift = 0n; at < bytes.length && shift < 70n; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw new RangeError("not protobuf");
  };
  const fields = [];
  while (at < bytes.length) {
    const tag = Number(varint());
    const length = tag % 8 === 2 ? Number(varint()) : { 0: 0, 1: 8, 5: 4 }[tag % 8];
    if (!(at + length <= bytes.length)) throw new RangeError("not protobuf");
    fields.push([Math.floor(tag / 8), tag % 8 ? bytes.slice(at, (at += length)) : BigInt.asIntN(64, varint())]);
  }
  return fields;
}

const record = (bytes = "") => Object.fromEntries(fieldsOf(bytes));

function timestamp(bytes) {
  const { 1: seconds, 2: nanos = 0n } = record(bytes);
  if (seconds === undefined) return null;
  return new Date(Number(seconds) * 1000 + Number(nanos) / 1e6).toISOString().replace(".000", "");
}

const SPECIAL = {
  s: lenient,
  b: (bytes) => btoa(bytes),
  i: (value) => value,
  t: (value) => value !== 0n,
  "meta.v1.Time": timestamp,
  "meta.v1.MicroTime": timestamp,
  "meta.v1.FieldsV1": (bytes) => lenient(record(bytes)[1] ?? ""),
  "runtime.RawExtension": (bytes) => lenient(record(bytes)[1] ?? ""),
  "resource.Quantity": (bytes) => lenient(record(bytes)[1] ?? ""),
  "intstr.IntOrString": (bytes) => (record(bytes)[1] ? lenient(record(bytes)[3]) : record(bytes)[2]),
};

function decode(type, raw) {
  if (Object.hasOwn(SPECIAL, type)) return SPECIAL[type](raw);
  const object = new Map();
  const within = (name, empty) => object.get(name) ?? object.set(name, empty).get(name);
  for (const [number, value] of fieldsOf(raw)) {
    const unknown = [`field ${number}`, typeof value === "string" ? "s" : "i", "*"];
    const [name, kind, flags = ""] = types.get(type)?.[number]?.split(" ") ?? unknown;
    if (flags.includes("{")) {
      const entry = record(value);
      within(name, new Map()).set(lenient(entry[1] ?? ""), decode(kind, entry[2] ?? ""));
      continue;
    }
    const decoded = decode(kind, value);
    if (flags.includes("*")) within(name, []).push(decoded);
    else if (flags.includes("<")) decoded.forEach((each, key) => object.set(key, each));
    else if (decoded || !flags.includes("?")) object.set(name, decoded);
  }
  return object;
}

function scalar(value) {
  if (value instanceof Map) return "{}";
  return typeof value !== "string" || PLAIN.test(value) ? String(value) : JSON.stringify(value);
}

function yaml(object) {
  const indented = (lines, first) => lines.map((line, place) => (place ? "  " : first) + line);
  return [...object].flatMap(([key, value]) => {
    const name = /^field \d+$/.test(key) ? key : scalar(key);
    if (value?.size) return [`${name}:`, ...indented(yaml(value), "  ")];
    if (!Array.isArray(value)) return [`${name}: ${scalar(value)}`];
    return [`${name}:`, ...value.flatMap((each) => indented(each?.size ? yaml(each) : [scalar(each)], "- "))];
  });
}

/** Decodes a value that starts with MAGIC. Returns { kind, text }, or null if decoding fails. */
export async function decodeObject(bytes) {
  try {
    types ??= new Map(Object.entries(await (await fetch("kubernetes.json")).json()));
    const envelope = record(bytes.slice(MAGIC.length));
    const [apiVersion, kind] = [1, 2].map((number) => lenient(record(envelope[1])[number]));
    const [version, group = "core"] = apiVersion.split("/").reverse();
    const fields = decode(`${group.split(".")[0]}.${version}.${kind}`, envelope[2]);
    return { kind, text: yaml(new Map([["apiVersion", apiVersion], ["kind", kind], ...fields])).join("\n") };
  } catch {
    return null;
  }
}
