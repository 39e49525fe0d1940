/** Checks that every frame in protocol/vectors/codec.json decodes to the expected value and re-encodes correctly. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { decode } from "../src/codec.js";
import { frameType, HEADER_BYTES, packFrame, pongTo, requestIdOf } from "../src/frame.js";
import { ENUMS, MESSAGES, REQUESTS } from "../src/messages.js";
import { CodecError } from "../src/msgpack.js";
import type { FieldType } from "../src/schema.js";

interface Vector {
  readonly name: string;
  readonly frame: string;
  readonly header: { readonly type: number; readonly request_id: string; readonly deadline_ms: number };
  readonly message: string | null;
  readonly body: readonly unknown[];
  readonly canonical: boolean;
  readonly canonical_body?: string;
}

const path = new URL("../../../../protocol/vectors/codec.json", import.meta.url);
const { vectors, unreadable } = JSON.parse(readFileSync(path, "utf8")) as {
  vectors: Vector[];
  unreadable: { name: string; frame: string; message: string }[];
};

/** Converts a value from a test vector to the client's representation. */
function value(type: FieldType, given: unknown): unknown {
  if (given !== null && typeof given === "object" && "int" in given) return BigInt(given.int as string);
  if (given !== null && typeof given === "object" && "hex" in given) return Buffer.from(given.hex as string, "hex");
  if (typeof type === "string") return typeof given === "number" ? BigInt(given) : given;
  if ("nullable" in type) return given === null ? null : value(type.nullable, given);
  if ("array" in type) return (given as unknown[]).map((each) => value(type.array, each));
  if ("enum" in type) return Object.entries(ENUMS[type.enum] ?? {}).find(([, number]) => number === given)?.[0];
  if ("message" in type) return message(type.message, given as unknown[]);
  if (!Array.isArray(given)) return value("int", given);
  const name = Object.keys(MESSAGES).find((each) => MESSAGES[each]?.tag === given[0]);
  return message(name ?? "", given);
}

function message(name: string, given: readonly unknown[]): Record<string, unknown> {
  const schema = MESSAGES[name];
  assert.ok(schema, name);
  const { tag, fields } = schema;
  const values = tag === null ? given : given.slice(1);
  const found = fields
    .slice(0, values.length)
    .map(([field, type], index) => [field, value(type, values[index])] as const);
  return { ...(tag === null ? {} : { kind: name }), ...Object.fromEntries<unknown>(found) };
}

for (const vector of vectors) {
  test(vector.name, () => {
    const frame = Buffer.from(vector.frame, "hex");
    assert.equal(frameType(frame), vector.header.type);
    assert.equal(requestIdOf(frame), Number(vector.header.request_id));
    assert.equal(String(pongTo(frame).readBigUInt64BE(4)), vector.header.request_id);
    if (vector.message === null) return;
    const found = decode(vector.message, frame, HEADER_BYTES);
    const again = packFrame(vector.header.type, BigInt(vector.header.request_id), vector.message, found);
    if (vector.canonical) {
      assert.deepEqual(found, message(vector.message, vector.body));
      again.writeUInt32BE(vector.header.deadline_ms, HEADER_BYTES - 4);
      assert.equal(again.toString("hex"), vector.frame);
    } else {
      assert.equal(again.toString("hex", HEADER_BYTES), vector.canonical_body);
      assert.deepEqual(decode(vector.message, again, HEADER_BYTES), found);
    }
  });
}

for (const vector of unreadable) {
  test(`refused: ${vector.name}`, () => {
    const frame = Buffer.from(vector.frame, "hex");
    assert.throws(() => [frameType(frame), decode(vector.message, frame, HEADER_BYTES)], CodecError);
  });
}

interface Refusal {
  readonly name: string;
  readonly refused: string;
  readonly frame: string;
}

test("what a server cannot decode is refused here too", () => {
  const file = new URL("../../../../protocol/vectors/server.json", import.meta.url);
  const known = JSON.parse(readFileSync(file, "utf8")) as { vectors: Refusal[] };
  // Skip unknown enum values. The client accepts these because they may come from a newer protocol version.
  const refused = known.vectors.filter((each) => each.refused === "body" && !/unknown (sort|compare)/.test(each.name));
  assert.ok(refused.length > 10);
  for (const { name, frame } of refused) {
    const bytes = Buffer.from(frame, "hex");
    const tag = bytes[HEADER_BYTES + 1];
    const message = Object.keys(REQUESTS).find((each) => MESSAGES[each]?.tag === tag) ?? "RangeRequest";
    assert.throws(() => decode(message, bytes, HEADER_BYTES), CodecError, name);
  }
});
