/** Reads the directory that `zetcd grant` writes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";

import { invalidArgument } from "./errors.js";
import { messageOf } from "./log.js";
import type { ClientOptions } from "./options.js";

/** How far a member's native port lies above that of its etcd API, which `client.env` lists. */
const NATIVE_PORT_OFFSET = 3;

/** Completes `options` with a directory's endpoints, login and keys. It reads no file for an option that is set. */
export function withDirectory(path: string, options: ClientOptions): ClientOptions {
  try {
    return {
      ...options,
      endpoints: options.endpoints ?? endpointsIn(join(path, "client.env")),
      // The file says "NAME at CLUSTER".
      user: options.user ?? textOf(join(path, "owner")).trim().replace(/\s.*/s, ""),
      password: options.password ?? passwordIn(join(path, "password")),
      curve: options.curve ?? keysAt(join(path, "members.pub")),
    };
  } catch (error) {
    const message = `cannot use ${JSON.stringify(path)} as a directory from zetcd grant: ${messageOf(error)}`;
    throw invalidArgument(`${message}; copy the whole directory, and let this user read its files`, error);
  }
}

function passwordIn(file: string): string {
  try {
    return textOf(file);
  } catch (error) {
    const advice = "only the user's first grant writes this file, so you can also set the password option";
    throw new Error(`${messageOf(error)} (${advice})`, { cause: error });
  }
}

/** Checks the file of the members' keys now, so that its error has the same remedy as the others. */
function keysAt(serverKeysFile: string): { serverKeysFile: string } {
  textOf(serverKeysFile);
  return { serverKeysFile };
}

/** Returns the native URLs of the members that an environment file lists. */
function endpointsIn(file: string): string[] {
  const urls = parseEnv(textOf(file))["ETCDCTL_ENDPOINTS"];
  if (!urls) throw new Error(`${file} does not set ETCDCTL_ENDPOINTS`);
  return urls.split(",").map((url) => {
    const [, host, port] = /^https:\/\/(.+):(\d+)\/?$/.exec(url.trim()) ?? [];
    if (host === undefined) throw new Error(`${file}: the endpoint ${JSON.stringify(url)} is not https://host:port`);
    return `tcp://${host}:${Number(port) + NATIVE_PORT_OFFSET}`;
  });
}

/** Returns a file's text, which is not empty, without the byte order mark and line ends that editors add. */
function textOf(file: string): string {
  let text: string;
  try {
    text = new TextDecoder("utf-8", { fatal: true }).decode(readFileSync(file));
  } catch (error) {
    // Node.js omits the path from the errors of a read.
    throw new Error(`cannot read ${file}: ${messageOf(error)}`, { cause: error });
  }
  if (text.trim() === "") throw new Error(`${file} is empty`);
  return text.replace(/[\r\n]+$/, "");
}
