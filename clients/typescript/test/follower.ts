/** Caches a prefix for tests/integration/native_clients/test_caches.py, which describes the output. */
import { createInterface } from "node:readline";

import { Client } from "../src/index.js";

const [endpoints = "", prefix = ""] = process.argv.slice(2);
const client = new Client({ endpoints, log: console.error });
const cache = await client.cachePrefix(prefix, { timeout: 60_000 });

function inHex(pairs: Iterable<readonly [Buffer, Buffer | undefined]>): Record<string, string | null> {
  return Object.fromEntries(Array.from(pairs, ([key, value]) => [key.toString("hex"), value?.toString("hex") ?? null]));
}

createInterface({ input: process.stdin })
  .on("line", () => {
    console.log(JSON.stringify({ values: inHex(cache), revision: Number(cache.revision), current: cache.isCurrent }));
  })
  .on("close", () => {
    client.close();
  });
for await (const { changes, isCurrent } of cache.updates()) {
  console.log(JSON.stringify({ changes: inHex(changes.map(({ key, value }) => [key, value])), current: isCurrent }));
}
