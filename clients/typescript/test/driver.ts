/**
 * The conformance test driver described in protocol/conformance/README.md. It reads commands and writes responses, one
 * JSON object per line.
 */
import { createInterface } from "node:readline";

import { Client, ZetcdError, type CurveFiles, type Lease, type Lock, type Watch } from "../src/index.js";

interface Command {
  readonly id: number;
  readonly do: string;
  readonly endpoints: string[];
  readonly follow?: boolean;
  readonly timeout_ms: number;
  readonly key: string;
  readonly value: string;
  readonly start_revision?: string;
  readonly count: number;
  readonly user?: string;
  readonly password?: string;
  readonly need_leader?: boolean;
  readonly server_keys_file?: string;
  readonly key_file?: string;
  readonly handle?: string;
  readonly ttl?: number;
  readonly wait_ms?: number;
}

let client = new Client();
let watch: Watch | undefined;
/** The lease that all locks share. */
let lease: Promise<Lease | undefined> = Promise.resolve(undefined);
const locks = new Map<string, Lock>();

async function carryOut(command: Command): Promise<object> {
  switch (command.do) {
    case "open":
      client.close();
      lease = Promise.resolve(undefined);
      locks.clear();
      client = new Client({
        endpoints: command.endpoints,
        timeout: command.timeout_ms,
        user: command.user ?? "",
        password: command.password ?? "",
        ...(command.follow !== undefined && { follow: command.follow }),
        ...curveOf(command),
      });
      return {};
    case "put":
      return { revision: String((await client.put(command.key, command.value)).header.revision) };
    case "authenticate":
      await client.call({ kind: "AuthenticateRequest", name: command.user ?? "", password: command.password ?? "" });
      return {};
    case "get": {
      const { header, kvs } = await client.range(command.key);
      const found = kvs.map(({ key, value }) => ({ key: key.toString(), value: value.toString() }));
      return { revision: String(header.revision), kvs: found };
    }
    case "watch":
      watch = await client.watch(command.key, {
        startRevision: BigInt(command.start_revision ?? 0),
        needLeader: command.need_leader ?? false,
      });
      return {};
    case "events":
      return { events: await read(command.count) };
    case "lock":
    case "try_lock":
      return acquire(command);
    case "unlock":
      await locks.get(command.handle ?? command.key)?.release();
      return {};
    case "is_held":
      return { held: locks.get(command.handle ?? command.key)?.isHeld ?? false };
    case "end_lease":
      await (await lease)?.revoke();
      return {};
    case "has_fence":
      return { fence: client.hasFence };
    case "close":
      client.close();
      return {};
    default:
      throw new Error(`${command.do} is no command`);
  }
}

async function acquire({ do: verb, key, handle = key, ttl = 3600, wait_ms: wait }: Command): Promise<object> {
  const live = lease.then((last) => (last?.isLost === false ? last : client.lease(ttl)));
  lease = live.catch(() => undefined);
  const options = { lease: await live, ...(wait && { signal: AbortSignal.timeout(wait) }) };
  const lock = await client[verb === "lock" ? "lock" : "tryLock"](key, options);
  if (lock === undefined) return { token: "0" };
  locks.set(handle, lock);
  return { token: String(lock.fencingToken), key: lock.key.toString() };
}

function curveOf({ server_keys_file: serverKeysFile, key_file: keyFile }: Command): { curve?: CurveFiles } {
  return serverKeysFile === undefined ? {} : { curve: { serverKeysFile, ...(keyFile && { keyFile }) } };
}

async function read(count: number): Promise<object[]> {
  const found: object[] = [];
  const events = watch?.[Symbol.asyncIterator]();
  while (found.length < count) {
    const next = await events?.next();
    if (next?.value === undefined) break;
    const { type, kv } = next.value;
    found.push({ type, key: kv.key.toString(), revision: String(kv.modRevision) });
  }
  return found;
}

async function answer(command: Command): Promise<void> {
  let result: object;
  try {
    result = { ok: await carryOut(command) };
  } catch (error) {
    const outcome = error instanceof ZetcdError ? error.outcome : "none";
    result = { error: { outcome, text: String(error) } };
  }
  process.stdout.write(`${JSON.stringify({ id: command.id, ...result })}\n`);
}

const lines = createInterface({ input: process.stdin });
lines.on("line", (line) => void answer(JSON.parse(line) as Command));
lines.on("close", () => {
  client.close();
});
