/**
 * Integration tests against a real cluster. Run them with `ZETCD_ENDPOINTS=tcp://127.0.0.1:2382 npm test`. They write
 * keys under `zetcd-node-test/`.
 */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { describe, it } from "node:test";

import { Client, compare, op } from "../src/index.js";

const endpoints = process.env["ZETCD_ENDPOINTS"] ?? "";
const options = { endpoints, timeout: 60_000 };
const root = `zetcd-node-test/${randomUUID()}/`;

describe("a real cluster", { skip: endpoints === "" && "ZETCD_ENDPOINTS is not set" }, () => {
  it("writes, reads and deletes", async () => {
    using client = new Client(options);
    const { header } = await client.put(`${root}a`, "1");
    const found = await client.get(`${root}a`);
    assert.deepEqual([found?.value.toString(), found?.modRevision], ["1", header.revision]);
    const txn = {
      if: [compare.value(`${root}a`, "=", "1")],
      then: [op.put(`${root}b`, "2"), op.get(root, { prefix: true })],
    };
    const { succeeded, responses } = await client.txn(txn);
    assert.equal(succeeded, true);
    assert.equal(responses[1]?.kind === "RangeResponse" && responses[1].count, 2n);
    assert.equal((await client.delete(root, { prefix: true })).deleted, 2n);
    assert.equal(await client.get(`${root}a`), undefined);
  });

  it("merges a cache's updates for a late reader, and ends them when the cache closes", async () => {
    using client = new Client(options);
    const [a, b, brief, same] = [`${root}c/a`, `${root}c/b`, `${root}c/brief`, `${root}c/same`];
    await client.txn({ then: [op.put(a, "1"), op.put(same, "")] });
    using cache = await client.cachePrefix(`${root}c/`);
    assert.throws(() => cache.updates({ timeout: 5 } as never), { reason: "InvalidArgument" });
    const updates = cache.updates();
    const next = async () => {
      const { value: update } = await updates.next();
      return update && [update.isCurrent, ...update.changes.map(({ key, value }) => `${String(key)}=${String(value)}`)];
    };
    assert.deepEqual(await next(), [true, `${a}=1`, `${same}=`]);
    await client.txn({ then: [op.put(brief, "1"), op.put(b, "1"), op.put(same, "other")] });
    await client.txn({ then: [op.delete(brief), op.delete(a), op.put(same, "")] });
    const { header } = await client.put(b, "2");
    for await (const { revision } of cache.updates()) if (revision >= header.revision) break;
    assert.deepEqual(await next(), [true, `${a}=undefined`, `${b}=2`]);
    cache.close();
    assert.deepEqual([await next(), await next()], [[false], undefined]);
    assert.deepEqual([cache.get(b)?.toString(), cache.has(a), cache.size], ["2", false, 2]);
  });

  it("stops a cache or one of its loops with a signal, and all caches with the client", async () => {
    using client = new Client(options);
    const controller = new AbortController();
    const aborted = await client.cachePrefix(`${root}none/`, { signal: controller.signal });
    const other = await client.cachePrefix(`${root}none/`);
    const [loop, lasting] = [other.updates({ signal: controller.signal }), other.updates()];
    await Promise.all([loop.next(), lasting.next()]);
    const waiting = loop.next();
    controller.abort(new Error("enough"));
    await assert.rejects(waiting, /enough/);
    assert.deepEqual([aborted.error, other.isCurrent], [controller.signal.reason, true]);
    client.close();
    assert.equal((await lasting.next()).value?.isCurrent, false);
    assert.equal((await lasting.next()).done, true);
    await assert.rejects(client.cachePrefix(root), { reason: "ClientClosed" });
  });

  it("watches every change once, also one that is read late", async () => {
    using client = new Client(options);
    const watch = await client.watch(`${root}w/`, { prefix: true });
    const count = 3000;
    await Promise.all(Array.from({ length: count }, (_, index) => client.put(`${root}w/${index}`, "v")));
    const seen = new Set<string>();
    let last = 0n;
    for await (const { kv } of watch) {
      assert.ok(kv.modRevision > last);
      last = kv.modRevision;
      seen.add(kv.key.toString());
      if (seen.size === count) break;
    }
    assert.equal(watch.isClosed, true);
    await client.delete(`${root}w/`, { prefix: true });
  });

  it("gives a lock to one after the other, with a growing token", async () => {
    using client = new Client(options);
    const first = await client.lock(`${root}lock`, { ttl: 10 });
    assert.equal(await client.tryLock(`${root}lock`), undefined);
    const impatient = client.lock(`${root}lock`, { signal: AbortSignal.timeout(200) });
    await assert.rejects(impatient, { name: "TimeoutError" });
    const next = client.lock(`${root}lock`, { ttl: 10 });
    await first.release();
    assert.equal(first.isHeld, false);
    const second = await next;
    assert.ok(second.fencingToken > first.fencingToken);
    await second.release();
  });

  it("lets one lease hold a name once, and protects a transaction while it does", async () => {
    using client = new Client(options);
    const lease = await client.lease(60);
    const first = await client.lock(`${root}shared`, { lease });
    assert.equal(await client.tryLock(`${root}shared`, { lease }), undefined);
    const next = client.lock(`${root}shared`, { lease });
    assert.equal((await client.txn({ if: [first.isOwner()] })).succeeded, true);
    await first.release();
    const second = await next;
    assert.equal((await client.txn({ if: [first.isOwner()] })).succeeded, false);
    assert.equal(second.isHeld, true);
    await client.call({ kind: "LeaseRevokeRequest", id: lease.id });
    assert.equal(second.isHeld, false);
    await second.release();
  });

  it("frees a lock even if the revocation of its lease is aborted", async () => {
    using client = new Client(options);
    const lease = await client.lease(3600);
    const first = await client.lock(`${root}aborted`, { lease });
    await assert.rejects(lease.revoke({ signal: AbortSignal.abort() }), { name: "AbortError" });
    await using second = await client.lock(`${root}aborted`);
    assert.ok(second.fencingToken > first.fencingToken);
  });

  it("reports an unknown outcome for the writes that close interrupts", async () => {
    const client = new Client(options);
    const [lease, lock] = [await client.lease(60), await client.lock(`${root}closed`)];
    const writes = [client.put(`${root}last`, "1"), lease.revoke(), lock.release()];
    client.close();
    await Promise.all(writes.map((write) => assert.rejects(write, { outcome: "unknown" })));
  });

  it("elects a leader whom others see", async () => {
    using client = new Client(options);
    const seen = client.observe(`${root}election`);
    assert.equal((await seen.next()).value, undefined);
    const leadership = await client.campaign(`${root}election`, "one", { ttl: 10 });
    assert.equal((await seen.next()).value?.value.toString(), "one");
    await leadership.proclaim("two");
    assert.equal((await seen.next()).value?.value.toString(), "two");
    await leadership.release();
    assert.equal((await seen.next()).value, undefined);
    assert.equal(await client.leader(`${root}election`), undefined);
  });

  it("loses a lease that somebody revokes", async () => {
    using client = new Client(options);
    const lease = await client.lease(5);
    await client.put(`${root}leased`, "1", { lease: lease.id });
    const lost = once(lease.signal, "abort");
    using other = new Client(options);
    await other.call({ kind: "LeaseRevokeRequest", id: lease.id });
    assert.equal(await client.get(`${root}leased`), undefined);
    await lost;
    assert.equal(lease.isLost, true);
  });
});
