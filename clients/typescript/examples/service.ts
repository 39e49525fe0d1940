/**
 * A service that stays registered, caches its settings, and works while it is the leader.
 * Usage: node examples/service.ts CLUSTER NAME
 * CLUSTER is the directory from `zetcd grant`, or the URLs of a development cluster.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { Client, type Leadership } from "zetcd";

const [cluster, name = ""] = process.argv.slice(2);
if (cluster === undefined || name === "") {
  console.error("usage: service.ts DIRECTORY|URLS NAME");
  process.exit(2);
}

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.once(signal, () => {
    stop.abort();
  });
}

try {
  const log = console.error;
  using client = cluster.includes("://")
    ? new Client({ endpoints: cluster, log })
    : Client.fromDirectory(cluster, { log });
  await using registration = await client.register(`services/${name}`, name, { ttl: 10, signal: stop.signal });
  console.error(`registered as ${registration.key.toString()}`);
  using settings = await client.cachePrefix("settings/", { signal: stop.signal });

  const work = async (signal: AbortSignal, { fencingToken }: Leadership) => {
    console.log(`${name} leads with token ${fencingToken}`);
    try {
      while (!signal.aborted) {
        console.log(`${name} says ${settings.get("settings/greeting")?.toString() ?? "hello"}`);
        await sleep(1000, undefined, { signal });
      }
    } finally {
      console.log(`${name} stopped leading`);
    }
  };
  await client.lead("scheduler", work, { value: name, ttl: 10, signal: stop.signal });
} catch (error) {
  if (!stop.signal.aborted) throw error;
}
