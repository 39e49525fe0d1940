/** The driver of protocol/conformance/README.md: commands in, answers out, a line of JSON each. */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

import { Client, ZetcdError, type CurveOptions, type Event } from "../src/index.js";

interface Command {
  readonly id: number;
  readonly do: string;
  readonly endpoints: string[];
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
}

let client = new Client();
let events: AsyncGenerator<Event, undefined> | undefined;

async function carryOut(command: Command): Promise<object> {
  switch (command.do) {
    case "open":
      client.close();
      client = new Client({
        endpoints: command.endpoints,
        timeout: command.timeout_ms,
        user: command.user ?? "",
        password: command.password ?? "",
        ...curveOf(command),
      });
      return {};
    case "put":
      return { revision: String((await client.put(command.key, command.value)).header.revision) };
    case "get": {
      const { header, kvs } = await client.range(command.key);
      const found = kvs.map(({ key, value }) => ({ key: key.toString(), value: value.toString() }));
      return { revision: String(header.revision), kvs: found };
    }
    case "watch": {
      const watch = await client.watch(command.key, {
        startRevision: BigInt(command.start_revision ?? 0),
        needLeader: command.need_leader ?? false,
      });
      events = watch[Symbol.asyncIterator]();
      return {};
    }
    case "events":
      return { events: await read(command.count) };
    case "lock":
    case "try_lock": {
      const options = { lease: await client.lease(3600) };
      const lock = await client[command.do === "lock" ? "lock" : "tryLock"](command.key, options);
      return { token: String(lock?.fencingToken ?? 0) };
    }
    case "close":
      client.close();
      return {};
    default:
      throw new Error(`${command.do} is no command`);
  }
}

function keysIn(file: string): string[] {
  return readFileSync(file, "utf8").match(/(?<=^curve-\w+ )\S+/gm) ?? [];
}

function curveOf({ server_keys_file: servers, key_file: own }: Command): { curve?: CurveOptions } {
  if (servers === undefined) return {};
  const serverKeys = keysIn(servers);
  if (own === undefined) return { curve: { serverKeys } };
  const [secretKey = ""] = keysIn(own);
  const [publicKey = ""] = keysIn(own.replace(/key$/, "pub"));
  return { curve: { serverKeys, publicKey, secretKey } };
}

async function read(count: number): Promise<object[]> {
  const found: object[] = [];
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
