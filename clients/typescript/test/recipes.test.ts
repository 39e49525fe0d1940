/** Tests the recipes against scripted members, and against the one that ZETCD_ENDPOINTS names. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { describe, it, type TestContext } from "node:test";

import { Client, type Leadership, type LeadOptions, type Log } from "../src/index.js";
import { ERRORS, FRAMES } from "../src/messages.js";
import { connected, header, type Answer } from "./gateway.js";

const endpoints = process.env["ZETCD_ENDPOINTS"] ?? "";
const options = { endpoints, timeout: 60_000 };
const suite = { skip: endpoints === "" && "ZETCD_ENDPOINTS is not set", concurrency: true };

const [NO_SPACE, DENIED, KEY_HIDDEN] = [11, 37, 193] as const;
const KV = { key: "a", value: "", createRevision: 1, modRevision: 1, version: 1 };

function newKey(): string {
  return `zetcd-node-test/${randomUUID()}`;
}

/** Starts a proxy for the member. After `cut`, the member is unreachable until `isCut` is reset. */
async function proxy(context: TestContext) {
  const { hostname, port } = new URL(endpoints.split(",")[0] ?? "");
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    if (state.isCut) socket.destroy();
    else pipeline(socket, connect(Number(port), hostname), socket, () => socket.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const state = {
    endpoints: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`,
    isCut: false,
    cut() {
      state.isCut = true;
      for (const socket of sockets) socket.destroy();
    },
  };
  context.after(() => {
    state.cut();
    server.close();
  });
  return state;
}

interface Term {
  readonly signal: AbortSignal;
  readonly leadership: Leadership;
  /** Makes the function return. Until then, it ignores its signal. */
  readonly finish: (result: string) => void;
}

/** Calls `lead` with a function that the test controls. `next` resolves when the function next starts. */
function candidate(client: Client, name: string, leadOptions: LeadOptions = {}) {
  const events = new EventEmitter();
  const work = (signal: AbortSignal, leadership: Leadership) =>
    new Promise<string>((finish) => events.emit("term", { signal, leadership, finish }));
  const next = async () => ((await once(events, "term")) as [Term])[0];
  return { result: client.lead(name, work, leadOptions), next };
}

async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}

describe("a recipe that keeps failing", { concurrency: true }, () => {
  /** Returns a client of a scripted member, and the errors that it has logged with `message`. */
  async function logging(context: TestContext, message: string, answer: Answer, timeout = 60_000) {
    const errors: string[] = [];
    const log: Log = (_, said, { error = "" }) => {
      if (said === message) errors.push(error);
    };
    return [(await connected(context, answer, { log, timeout }))[0], errors] as const;
  }

  it("warns once while it campaigns, even without a log function", async (context) => {
    const warnings: string[] = [];
    const listener = ({ message, detail }: Error & { detail?: string }) => warnings.push(`${message} ${detail}`);
    process.on("warning", listener);
    context.after(() => process.off("warning", listener));
    let afterWarning = 0;
    const [client] = await connected(context, (request, gateway) => {
      gateway.refuse(request, warnings.length > 0 && ++afterWarning > 2 ? DENIED : NO_SPACE);
    });
    await assert.rejects(
      client.lead("e", () => assert.fail("it must not run")),
      { reason: "PermissionDenied" },
    );
    assert.deepEqual(
      warnings.map((each) => each.includes(ERRORS[NO_SPACE][3])),
      [true],
    );
  });

  it("writes a registration's failed update later, and logs why", async (context) => {
    const [events, values] = [new EventEmitter(), [] as string[]];
    const [client, errors] = await logging(context, "registration not renewed", (request, gateway) => {
      const { kind, value } = request.message;
      if (kind === "LeaseGrantRequest") gateway.reply(request, "LeaseGrantResponse", { header, id: 11, ttl: 1 });
      if (kind === "LeaseKeepAliveRequest") {
        gateway.reply(request, "LeaseKeepAliveResponse", { header, id: 11, ttl: 60 });
      }
      if (kind === "RangeRequest") gateway.reply(request, "RangeResponse", { header, kvs: [{ ...KV, lease: 11 }] });
      if (kind !== "PutRequest") return;
      values.push(String(value));
      if (values.length > 1 && values.length < 5) gateway.refuse(request, NO_SPACE);
      else gateway.reply(request, "PutResponse", { header });
      if (values.length === 5) events.emit("written");
    });
    const registration = await client.register("a", "ready");
    await assert.rejects(registration.update("draining"), { reason: "NoSpace" });
    await once(events, "written");
    assert.deepEqual([values.at(-1), errors], ["draining", [ERRORS[NO_SPACE][3]]]);
  });

  it("forgets a registration's overlapping updates that are refused", async (context) => {
    const events = new EventEmitter();
    const [client] = await logging(context, "", (request, gateway) => {
      const { kind, value } = request.message;
      if (kind === "LeaseGrantRequest") gateway.reply(request, "LeaseGrantResponse", { header, id: 11, ttl: 3 });
      if (kind === "LeaseKeepAliveRequest") {
        gateway.reply(request, "LeaseKeepAliveResponse", { header, id: 11, ttl: 3 });
      }
      if (kind === "RangeRequest") gateway.reply(request, "RangeResponse", { header, kvs: [] });
      if (kind !== "PutRequest") return;
      if (String(value) === "ready") gateway.reply(request, "PutResponse", { header });
      else gateway.refuse(request, DENIED);
      events.emit("put", String(value));
    });
    const registration = await client.register("a", "ready");
    await Promise.all(["one", "two"].map((each) => assert.rejects(registration.update(each))));
    assert.deepEqual(await once(events, "put"), ["ready"]);
  });

  it("lets a new cache wait for hidden keys beyond the timeout", async (context) => {
    let until: number | undefined;
    const hiding: Answer = (request, gateway) => {
      const { kind } = request.message;
      until ??= performance.now() + 3000;
      if (kind === "WatchCreateRequest") {
        gateway.reply(request, "WatchResponse", { header, watchId: 0, created: true, sequence: 1 }, FRAMES.WATCH);
      } else if (kind === "RangeRequest" && performance.now() < until) gateway.refuse(request, KEY_HIDDEN);
      else if (kind === "RangeRequest") gateway.reply(request, "RangeResponse", { header, kvs: [KV] });
    };
    const [client, errors] = await logging(context, "cache waits for hidden keys", hiding, 2000);
    assert.deepEqual([(await client.cachePrefix("a")).size, errors], [1, [ERRORS[KEY_HIDDEN][3]]]);
  });
});

describe("recipes", suite, () => {
  it("registers again after a deletion, a revocation and an outage, and deregisters", async (context) => {
    const [path, key, events, calls] = [await proxy(context), newKey(), new EventEmitter(), [] as string[]];
    using client = new Client({ ...options, endpoints: path.endpoints });
    using other = new Client(options);
    const hook = (name: string) => () => {
      calls.push(`${name} ${registration.isRegistered}`);
      events.emit(name);
      throw new Error("a callback's mistake ends nothing");
    };
    const registration = await client.register(key, "v", { ttl: 3, onLost: hook("lost"), onRestored: hook("back") });
    await registration.update("draining");
    assert.equal((await other.get(key))?.value.toString(), "draining");
    await assert.rejects(registration.update("x".repeat(2 ** 22)), { reason: "RequestTooLarge" });
    let value = "draining";
    const outage = async () => {
      path.cut();
      await once(events, "lost");
      value = "set in the outage";
      await assert.rejects(registration.update(value, { timeout: 100 }), { retryable: true });
      path.isCut = false;
    };
    const revoke = () => other.call({ kind: "LeaseRevokeRequest", id: registration.leaseId });
    for (const harm of [() => other.delete(key), revoke, outage]) {
      await Promise.all([once(events, "back"), harm()]);
      const found = await other.get(key);
      assert.deepEqual([found?.value.toString(), found?.lease], [value, registration.leaseId]);
    }
    assert.match(calls.join(), /^(lost false,back true,?){3,}$/);
    await other.put(key, "without the lease");
    await registration.close();
    assert.deepEqual([await other.get(key), registration.isRegistered], [undefined, false]);
    await assert.rejects(registration.update("late"), { reason: "ClientClosed" });
  });

  it("names a key ahead in the queue once, unless it is a contender's", async () => {
    const [name, events, named] = [newKey(), new EventEmitter(), [] as unknown[]];
    const log: Log = (_, message, { key }) => {
      if (message.includes("no contender's")) events.emit("warning", named.push(key));
    };
    using client = new Client({ ...options, log });
    using other = new Client(options);
    const holder = await other.lock(name);
    assert.deepEqual([await client.tryLock(name), named], [undefined, []]);
    const registration = await other.register(`${name}/host-1`);
    const result = client.lead(name, () => "led");
    await once(events, "warning");
    await holder.release();
    assert.equal(await client.tryLock(name), undefined);
    await registration.close();
    assert.deepEqual([await result, named], ["led", [`${name}/host-1`]]);
    await other.put(`${name}-plain/key`, "");
    await Promise.all([client.leader(`${name}-plain`), client.leader(`${name}-plain`)]);
    assert.deepEqual(named.slice(1), [`${name}-plain/key`]);
  });

  it("refuses bad arguments", async () => {
    using client = new Client(options);
    const work = () => assert.fail("it must not run");
    const calls = [
      client.register(newKey(), "", { onLost: 1 as never }),
      client.register(newKey(), "", { ttl: 0 }),
      client.lead(newKey(), "work" as never),
      client.lead(newKey(), work, { ttl: 10, grace: 5 }),
      client.lead(newKey(), work, { ttl: 1.5 }),
      client.lead(newKey(), work, { timeout: 1 } as never),
    ];
    await Promise.all(calls.map((call) => assert.rejects(call, { reason: "InvalidArgument" })));
    await assert.rejects(client.register(""), { reason: "EmptyKey" });
  });

  it("resigns with the function's result or error, even one that it would retry itself", async () => {
    using client = new Client(options);
    const name = newKey();
    const value = await client.lead(name, async () => (await client.leader(name))?.value.toString(), { value: "me" });
    assert.deepEqual([value, await client.leader(name)], ["me", undefined]);
    const failing = client.lead(name, () => client.put(name, "", { lease: 1n }));
    await assert.rejects(failing, { reason: "LeaseNotFound" });
    assert.equal(await client.leader(name), undefined);
  });

  it("cancels the function and leads again when its key or its lease is gone", async () => {
    using client = new Client(options);
    using other = new Client(options);
    const name = newKey();
    const { result, next } = candidate(client, name);
    let term = await next();
    const revoke = async () => other.call({ kind: "LeaseRevokeRequest", id: (await other.leader(name))?.lease ?? 0n });
    for (const harm of [() => other.delete(term.leadership.key), revoke]) {
      await harm();
      await aborted(term.signal);
      const { fencingToken } = term.leadership;
      term.finish("ignored");
      term = await next();
      assert.ok(term.leadership.fencingToken > fencingToken);
    }
    term.finish("done");
    assert.equal(await result, "done");
  });

  it("cancels the function before an unreachable lease expires, and leads again", async (context) => {
    const path = await proxy(context);
    using client = new Client({ ...options, endpoints: path.endpoints });
    const { result, next } = candidate(client, newKey(), { ttl: 3, grace: 1.4 });
    const { signal, leadership, finish } = await next();
    let wasLost: boolean | undefined;
    signal.addEventListener("abort", () => (wasLost = leadership.signal.aborted));
    path.cut();
    await aborted(signal);
    assert.equal(wasLost, false);
    path.isCut = false;
    finish("ignored");
    (await next()).finish("done");
    assert.equal(await result, "done");
  });

  it("keeps the leadership for a slow function that its caller has canceled", async () => {
    using client = new Client(options);
    const [name, stop] = [newKey(), new AbortController()];
    const { result, next } = candidate(client, name, { ttl: 4, signal: stop.signal });
    const { signal, leadership, finish } = await next();
    stop.abort(new Error("enough"));
    assert.equal(signal.aborted, true);
    // A key with a longer TTL serves as the clock: without renewals, the leader's would expire first.
    using clock = await client.watch(name, { filters: ["NOPUT"] });
    await client.putWithTtl(name, "", 5);
    await clock[Symbol.asyncIterator]().next();
    assert.equal((await client.leader(name))?.createRevision, leadership.fencingToken);
    finish("ignored");
    await assert.rejects(result, /enough/);
    assert.equal(await client.leader(name), undefined);
  });

  it("ends a leader, a waiting candidate and a registration with the client", async () => {
    const [client, name] = [new Client(options), newKey()];
    const registration = await client.register(newKey());
    const first = candidate(client, name);
    const { signal, finish } = await first.next();
    const second = candidate(client, name);
    client.close();
    assert.deepEqual([signal.aborted, registration.isRegistered], [true, false]);
    finish("ignored");
    await Promise.all([first, second].map(({ result }) => assert.rejects(result, { reason: "ClientClosed" })));
    await registration.close();
  });
});
