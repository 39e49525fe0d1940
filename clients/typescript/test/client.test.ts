import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { curveKeyPair } from "zeromq";

import { Client, compare, op, prefixEnd, ZetcdError } from "../src/index.js";
import { keySource } from "../src/keys.js";
import { FRAMES } from "../src/messages.js";
import { connected, Gateway, header, type Answer, type Received } from "./gateway.js";

const fails = (reason: string, outcome: string) => (error: unknown) => {
  assert.ok(error instanceof ZetcdError);
  assert.deepEqual([error.reason, error.outcome], [reason, outcome]);
  return true;
};

test("a put says what it writes, and a get returns bytes", async (context) => {
  const [client] = await connected(context, (received, gateway) => {
    if (received.message["kind"] === "PutRequest") {
      assert.deepEqual(received.message["value"], Buffer.from([0, 255]));
      gateway.reply(received, "PutResponse", { header });
    } else {
      gateway.reply(received, "RangeResponse", { header, kvs: [{ key: "a", value: "ü", modRevision: 2n ** 60n }] });
    }
  });
  assert.equal((await client.put("a", new Uint8Array([0, 255]))).header.revision, 7n);
  const found = await client.get("a");
  assert.equal(found?.value.toString(), "ü");
  assert.equal(found.modRevision, 2n ** 60n);
});

test("a change without an answer has an unknown outcome, a read has none", async (context) => {
  const [client] = await connected(context, (received, gateway) => {
    if (received.message["kind"] === "DeleteRangeRequest") gateway.reply(received, "DeleteRangeResponse", { header });
  });
  // Each delete establishes a session first, so that the short timeouts below are not used up by connecting.
  await client.delete("a");
  await assert.rejects(client.put("a", "1", { timeout: 200 }), fails("UnknownOutcome", "unknown"));
  await client.delete("a");
  await assert.rejects(client.get("a", { timeout: 200 }), fails("DeadlineExceeded", "none"));
});

test("an aborted call fails with the reason of its signal, and the server is told", async (context) => {
  const abort = new AbortController();
  const canceled = Promise.withResolvers<number>();
  const [client] = await connected(context, ({ type, id }) => {
    if (type === FRAMES.CANCEL) canceled.resolve(id);
    else abort.abort(new Error("enough"));
  });
  await assert.rejects(client.get("a", { signal: abort.signal }), /enough/);
  assert.ok((await canceled.promise) > 0);
  await assert.rejects(client.get("a", { signal: abort.signal }), /enough/);
});

test("a client with a password logs in first, and again when its token has ended", async (context) => {
  let isOld = true;
  const [client, gateway] = await connected(
    context,
    (received, member) => {
      if (received.message["kind"] === "AuthenticateRequest") {
        member.reply(received, "AuthenticateResponse", { header, token: "t" });
      } else if (isOld) {
        isOld = false;
        member.refuse(received, 41);
      } else {
        member.reply(received, "PutResponse", { header });
      }
    },
    { user: "ann", password: "secret" },
  );
  await client.put("a", "1");
  const login = "AuthenticateRequest";
  assert.deepEqual(gateway.log, ["ClientHello", login, "PutRequest", login, "PutRequest"]);
});

test("a wrong password fails the call at once", async (context) => {
  const [client] = await connected(
    context,
    (received, gateway) => {
      gateway.refuse(received, 35);
    },
    { user: "ann", password: "wrong" },
  );
  await assert.rejects(client.put("a", "1"), fails("AuthFailed", "none"));
});

test("a client without a password is told that its token has ended", async (context) => {
  const [client] = await connected(context, (received, gateway) => {
    gateway.refuse(received, 43);
  });
  await assert.rejects(client.put("a", "1"), fails("AuthOldRevision", "none"));
});

test("an answer of another kind is no answer", async (context) => {
  const [client] = await connected(context, (received, gateway) => {
    gateway.reply(received, "DeleteRangeResponse", { header });
  });
  await assert.rejects(client.put("a", "1"), fails("UnknownOutcome", "unknown"));
});

test("a request that is larger than the server allows is not sent", async (context) => {
  const [client, gateway] = await connected(context, () => undefined);
  await assert.rejects(client.put("a", Buffer.alloc(2_000_000)), fails("RequestTooLarge", "none"));
  assert.deepEqual(gateway.log, ["ClientHello"]);
});

test("a member that hangs up at once: the call says so at its deadline", async (context) => {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = new Client({ endpoints: `127.0.0.1:${(server.address() as AddressInfo).port}`, timeout: 300 });
  context.after(() => {
    client.close();
    server.close();
  });
  await assert.rejects(client.put("a", "1"), fails("NotConnected", "none"));
});

test("with the key of the member a client is encrypted, also if the first key is an old one", async (context) => {
  const [old, current] = [curveKeyPair(), curveKeyPair()];
  const gateway = await new Gateway((received, member) => {
    member.reply(received, "RangeResponse", { header });
  }, current.secretKey).start();
  const serverKeys = [old.publicKey, current.publicKey];
  const client = new Client({ endpoints: gateway.endpoint, curve: { serverKeys }, timeout: 60_000 });
  const open = new Client({ endpoints: gateway.endpoint, timeout: 500 });
  context.after(() => {
    client.close();
    open.close();
    gateway.stop();
  });
  assert.equal((await client.range("a")).header.revision, 7n);
  await assert.rejects(open.get("a"), fails("NotConnected", "none"));
});

test("many watches may use their credit while the client has no turn", async (context) => {
  const creates: Received[] = [];
  const [client] = await connected(context, (received, gateway) => {
    if (received.message["kind"] === "WatchCreateRequest") {
      creates.push(received);
      gateway.reply(received, "WatchResponse", { header, sequence: 1, watchId: 0, created: true }, FRAMES.WATCH);
    } else if (received.type === FRAMES.REQ) {
      for (const create of creates) {
        for (let sequence = 2; sequence < 1000; sequence++) {
          gateway.reply(create, "WatchResponse", { header, sequence, watchId: 0 }, FRAMES.WATCH);
        }
      }
      gateway.reply(received, "PutResponse", { header });
    }
  });
  for (let count = 0; count < 30; count++) await client.watch("a");
  await client.put("a", "1");
});

test("a closed client ends what waits for it", async (context) => {
  const sent = Promise.withResolvers<undefined>();
  const [client] = await connected(context, () => {
    sent.resolve(undefined);
  });
  const put = client.put("a", "1");
  await sent.promise;
  client.close();
  await assert.rejects(put, fails("UnknownOutcome", "unknown"));
  await assert.rejects(client.get("a"), fails("ClientClosed", "none"));
  await assert.rejects(client.watch("a"), fails("ClientClosed", "none"));
});

test("what cannot be sent is refused with the name of the field", async (context) => {
  const [client, gateway] = await connected(context, () => undefined);
  const invalid = fails("InvalidArgument", "none");
  await assert.rejects(client.put("a", undefined as never), invalid);
  await assert.rejects(client.put("a", "1", { lease: 2 ** 60 }), /PutRequest\.lease: .* use a bigint/);
  await assert.rejects(client.put("a", "1", { lease: 2n ** 63n }), /PutRequest\.lease/);
  await assert.rejects(client.put("\ud800", "1"), /PutRequest\.key/);
  await assert.rejects(client.watch("a", { filters: ["NEVER" as never] }), /WatchCreateRequest\.filters/);
  await assert.rejects(client.get("a", { timeout: 0 }), /timeout 0/);
  assert.deepEqual(gateway.log, []);
});

test("options that could never work are refused", () => {
  for (const endpoints of ["", "http://a:1", "a:0", "a:65536", "a b"]) {
    assert.throws(() => new Client(endpoints), ZetcdError);
  }
  assert.throws(() => new Client({ curve: { serverKeys: "short" } }), /40 characters/);
  assert.throws(() => new Client({ timeout: -1 }), /timeout -1/);
});

test("a prefix becomes the range that the protocol names", () => {
  const cases = { "6162": "6163", "61ff": "62", ff: "00", "": "00" };
  for (const [prefix, end] of Object.entries(cases)) {
    assert.equal(prefixEnd(Buffer.from(prefix, "hex")).toString("hex"), end);
  }
  assert.equal(op.get("", { prefix: true }).key, "\0");
  assert.equal(compare.version("a", "!=", 0).result, "NOT_EQUAL");
});

test("an HTTP port fails the call, and is logged", async (context) => {
  const server = createHttpServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const endpoints = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lines: unknown[][] = [];
  using client = new Client({
    endpoints,
    timeout: 60_000,
    log: (level, message, { endpoint }) => lines.push([level, message, endpoint]),
  });
  context.after(() => server.close());
  await assert.rejects(client.get("a"), { reason: "NotConnected", problem: "WrongPort", retryable: false });
  assert.deepEqual(lines[0], ["warn", "connection failed", endpoints]);
});

test("key files are read again, and their keys stay while they are unreadable", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "zetcd-"));
  context.after(() => {
    rmSync(folder, { recursive: true });
  });
  const [serverKeysFile, keyFile] = [join(folder, "members.pub"), join(folder, "own.key")];
  const [own, first, second] = [curveKeyPair(), curveKeyPair().publicKey, curveKeyPair().publicKey];
  writeFileSync(keyFile, `# a comment\ncurve-secret ${own.secretKey} own\n`);
  writeFileSync(serverKeysFile, `curve-public ${first} members\n`);
  const messages: string[] = [];
  const keys = keySource({ serverKeysFile, keyFile }, (_, message) => messages.push(message));
  assert.deepEqual(keys(), { ...own, serverKeys: [first] });
  writeFileSync(serverKeysFile, `curve-public ${second} members\n`);
  assert.deepEqual(keys().serverKeys, [second]);
  writeFileSync(serverKeysFile, "curve-public short\n");
  assert.deepEqual([keys().serverKeys, messages], [[second], ["key file unreadable"]]);
  assert.throws(() => new Client({ curve: { serverKeysFile } }), /members\.pub:1: a key has 40 characters/);
  assert.throws(() => new Client({ curve: { serverKeysFile: keyFile } }), /holds no line curve-public/);
});

test("nextRevision is the first revision that the loop has not finished", async (context) => {
  const events = [8, 8, 10].map((modRevision) => ({ type: "PUT", kv: { key: "a", modRevision } }));
  const [client] = await connected(context, (received, gateway) => {
    if (received.message["kind"] !== "WatchCreateRequest") return;
    gateway.reply(received, "WatchResponse", { header, sequence: 1, watchId: 0, created: true }, FRAMES.WATCH);
    const later = { ...header, revision: 12 };
    gateway.reply(received, "WatchResponse", { header: later, sequence: 2, watchId: 0, events }, FRAMES.WATCH);
  });
  const watch = await client.watch("a");
  const seen: bigint[] = [];
  for await (const { kv } of watch) {
    seen.push(watch.nextRevision);
    if (kv.modRevision === 10n) break;
  }
  assert.deepEqual(seen, [8n, 8n, 10n]);
});

test("a lock with a lease of its own is released in the background after a refusal", async (context) => {
  let revocations = 0;
  const revoked = Promise.withResolvers<undefined>();
  const [client] = await connected(context, (received, gateway) => {
    const { kind } = received.message;
    const oldest = { kind: "RangeResponse", header, kvs: [{ key: "job/1", createRevision: header.revision }] };
    const responses = [{ kind: "PutResponse", header }, oldest];
    if (kind === "LeaseGrantRequest") gateway.reply(received, "LeaseGrantResponse", { header, id: 1, ttl: 3600 });
    else if (kind === "TxnRequest") gateway.reply(received, "TxnResponse", { header, succeeded: true, responses });
    else if (++revocations === 1) gateway.refuse(received, 54);
    else {
      gateway.reply(received, "LeaseRevokeResponse", { header });
      revoked.resolve(undefined);
    }
  });
  const lock = await client.lock("job");
  await assert.rejects(lock.release(), { number: 54 });
  assert.equal(lock.isHeld, false);
  await revoked.promise;
  await lock.release();
  assert.equal(revocations, 2);
});

test("a release after the lease's end accepts a fractional timeout, and fails with a ZetcdError", async (context) => {
  let transactions = 0;
  const [client] = await connected(context, (received, gateway) => {
    const { kind } = received.message;
    const oldest = { kind: "RangeResponse", header, kvs: [{ key: "job/1", createRevision: header.revision }] };
    const responses = [{ kind: "PutResponse", header }, oldest];
    if (kind === "LeaseGrantRequest") gateway.reply(received, "LeaseGrantResponse", { header, id: 1, ttl: 2 });
    else if (kind === "TxnRequest" && ++transactions === 1) {
      gateway.reply(received, "TxnResponse", { header, succeeded: true, responses });
    }
  });
  const lock = await client.lock("job", { lease: await client.lease(2) });
  await once(lock.signal, "abort");
  for (const timeout of [100.5, 100]) await assert.rejects(lock.release({ timeout }), ZetcdError);
});

const failedRenewals: Record<string, Answer> = {
  ignored: () => undefined,
  refused: (received, gateway) => {
    gateway.refuse(received, 54);
  },
  misunderstood: (received, gateway) => {
    gateway.reply(received, "PutResponse", { header });
  },
};

for (const [name, fail] of Object.entries(failedRenewals)) {
  test(`a lease whose renewals are ${name} is lost once`, async (context) => {
    const messages: string[] = [];
    const answer: Answer = (received, gateway) => {
      const { kind } = received.message;
      if (kind === "LeaseGrantRequest") gateway.reply(received, "LeaseGrantResponse", { header, id: 1, ttl: 1 });
      else if (kind === "LeaseKeepAliveRequest") fail(received, gateway);
    };
    const [client] = await connected(context, answer, { log: (_, message) => messages.push(message) });
    const lease = await client.lease(1);
    await once(lease.signal, "abort");
    client.close();
    await new Promise(setImmediate);
    assert.equal(messages.filter((each) => each === "lease lost").length, 1);
  });
}
