/** Checks that an option or argument is either honoured, or refused before anything is sent. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { Client, compare, op } from "../src/index.js";
import { connected, header, type Answer } from "./gateway.js";

/** Hides a value from the type checker, as plain JavaScript does. */
const js = (value: unknown): never => value as never;

/** Each call, with the text that its error must contain. */
const refusals: [string, (client: Client) => unknown][] = [
  ['"when"', (client) => client.txn(js({ when: [compare.version("a", "=", 0)], then: [op.put("a", "1")] }))],
  ["Array", (client) => client.txn(js([op.put("a", "1")]))],
  ['"if"', (client) => client.txn({ then: [op.put("a", "1")] }, js({ if: [] }))],
  ['"ttl"', (client) => client.put("a", "1", js({ ttl: 5 }))],
  ['"ttl"', () => op.put("a", "1", js({ ttl: 5 }))],
  ["Number", (client) => client.put("a", "1", js(5))],
  ["value", (client) => client.put("a", js(null))],
  ["value", (client) => client.putWithTtl("a", js(undefined), 5)],
  ['"lease"', (client) => client.putWithTtl("a", "1", 5, js({ lease: 1 }))],
  ['"prefix"', (client) => client.get("a", js({ prefix: true }))],
  ["AbortSignal", (client) => client.get("a", js(AbortSignal.abort()))],
  ["timeout", (client) => client.get("a", js({ timeout: "5000" }))],
  ['"timeout"', () => op.get("a", js({ timeout: 5 }))],
  ['"range_end"', (client) => client.range("a", js({ range_end: "b" }))],
  ["prefix", (client) => client.delete("a", js({ prefix: "false" }))],
  ["rangeEnd", (client) => client.delete("a", { prefix: true, rangeEnd: "ab" })],
  ['"limit"', (client) => client.delete("a", js({ prefix: true, limit: 1 }))],
  ['"revision"', (client) => client.watch("a", js({ revision: 5 }))],
  ["Function", (client) => client.watch("a", js(console.log))],
  ['"onChange"', (client) => client.cachePrefix("a", js({ onChange: console.log }))],
  ["timeout", (client) => client.cachePrefix("a", { timeout: 0 })],
  ["undefined", (client) => client.cachePrefix(js(undefined))],
  ['"autoKeepAlive"', (client) => client.lease(5, js({ autoKeepAlive: false }))],
  ["ttl 0", (client) => client.lease(0)],
  ['"TTL"', (client) => client.lock("a", js({ TTL: 5 }))],
  ["lease", (client) => client.tryLock("a", js({ lease: 1n }))],
  ["undefined", (client) => client.campaign("a", js(undefined))],
  ['"limit"', (client) => client.leader("a", js({ limit: 2 }))],
  ['"prefix"', (client) => client.observe("a", js({ prefix: false }))],
  ['"=="', () => compare.value("a", js("=="), "1")],
  ["operand", () => compare.modRevision("a", "=", js(undefined))],
  ["operand", () => compare.modRevision("a", "=", js("7"))],
  ["operand", () => compare.value("a", "=", js(7))],
  ['"prev_kv"', (client) => client.call(js({ kind: "PutRequest", key: "a", prev_kv: true }))],
  ['"value"', (client) => client.txn({ if: [js({ result: "EQUAL", target: "MOD", key: "a", value: 7 })] })],
  ['"hosts"', () => new Client(js({ hosts: "db1:2382" }))],
  ['"auth"', () => new Client(js({ auth: { username: "ann", password: "secret" } }))],
  ["Array", () => new Client(js(["db1:2382"]))],
  ["password", () => new Client({ password: "secret" })],
  ['"secretKey"', () => new Client({ curve: { serverKeysFile: "members.pub", secretKey: "" } })],
];

test("an argument that would have no effect, or another one, is refused by name", async (context) => {
  const [client, gateway] = await connected(context, (received, member) => {
    member.refuse(received, 54);
  });
  for (const [name, call] of refusals) {
    const expected = { reason: "InvalidArgument", outcome: "none", message: new RegExp(name) };
    await assert.rejects(Promise.resolve(client).then(call), expected, String(call));
  }
  assert.deepEqual(gateway.log, []);
});

/** Answers as a member at which the lock's oldest key has the given revision. It never creates a watch. */
function queue(createRevision: bigint, revoked: () => boolean): Answer {
  return (received, gateway) => {
    const { kind } = received.message;
    const oldest = { kind: "RangeResponse", header, kvs: [{ key: "job/2", createRevision }] };
    const responses = [{ kind: "PutResponse", header }, oldest];
    if (kind === "LeaseGrantRequest") gateway.reply(received, "LeaseGrantResponse", { header, id: 1, ttl: 3600 });
    else if (kind === "TxnRequest") gateway.reply(received, "TxnResponse", { header, succeeded: true, responses });
    else if (kind === "RangeRequest") gateway.reply(received, "RangeResponse", oldest);
    else if (kind === "LeaseRevokeRequest" && revoked()) gateway.reply(received, "LeaseRevokeResponse", { header });
  };
}

const waits: Record<string, (client: Client) => Promise<unknown>> = {
  lock: (client) => client.lock("job", { timeout: 1000 }),
  campaign: (client) => client.campaign("job", "me", { timeout: 1000 }),
};

for (const [name, wait] of Object.entries(waits)) {
  test(`${name} gives up at its timeout, and leaves the queue`, async (context) => {
    const left = Promise.withResolvers<undefined>();
    const revoked = (): boolean => {
      left.resolve(undefined);
      return true;
    };
    const [client] = await connected(context, queue(1n, revoked));
    await client.get("job/2");
    await assert.rejects(wait(client), { reason: "DeadlineExceeded", outcome: "none" });
    await left.promise;
  });
}

test("a release honours its timeout and its signal", async (context) => {
  const [client] = await connected(
    context,
    queue(header.revision, () => false),
  );
  const lock = await client.lock("job");
  await assert.rejects(lock.release({ timeout: 10 }), { reason: "UnknownOutcome" });
  await assert.rejects(lock.release({ signal: AbortSignal.abort(new Error("enough")) }), /enough/);
});

test("a lock refuses a ttl that its lease would override", async (context) => {
  const [client] = await connected(
    context,
    queue(header.revision, () => true),
  );
  await assert.rejects(client.lock("job", { lease: await client.lease(3600), ttl: 5 }), { reason: "InvalidArgument" });
});
