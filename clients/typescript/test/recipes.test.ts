/** Tests `register` and `lead` against the member that ZETCD_ENDPOINTS names, like cluster.test.ts. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { describe, it, type TestContext } from "node:test";

import { Client, type Leadership, type LeadOptions } from "../src/index.js";

const endpoints = process.env["ZETCD_ENDPOINTS"] ?? "";
const options = { endpoints, timeout: 60_000 };
const suite = { skip: endpoints === "" && "ZETCD_ENDPOINTS is not set", concurrency: true };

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
    const outage = async () => {
      path.cut();
      await once(events, "lost");
      path.isCut = false;
    };
    const revoke = () => other.call({ kind: "LeaseRevokeRequest", id: registration.leaseId });
    for (const harm of [() => other.delete(key), revoke, outage]) {
      await Promise.all([once(events, "back"), harm()]);
      const found = await other.get(key);
      assert.deepEqual([found?.value.toString(), found?.lease], ["v", registration.leaseId]);
    }
    assert.match(calls.join(), /^(lost false,back true,?){3,}$/);
    await other.put(key, "without the lease");
    await registration.close();
    assert.deepEqual([await other.get(key), registration.isRegistered], [undefined, false]);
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
