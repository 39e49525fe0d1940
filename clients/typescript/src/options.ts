/** The options of a client, and their validation. */
import { invalidArgument } from "./errors.js";
import { keySource, type CurveFiles, type CurveOptions, type Keys } from "./keys.js";
import { detached, type Log } from "./log.js";

/** Where a member listens for native clients if nothing else is configured. */
export const DEFAULT_ENDPOINT = "tcp://127.0.0.1:2382";
const DEFAULT_PORT = 2382;
/** The longest time that a timer of Node.js can wait. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const ADDRESS = /^(?:tcp:\/\/)?(\[[0-9a-f:.%]+\]|[^\s:/[\]]+)(?::(\d{1,5}))?\/?$/i;

export interface ClientOptions {
  /** Addresses of members, such as `tcp://db1:2382`; several as a list or with commas. */
  readonly endpoints?: string | readonly string[];
  /** Milliseconds that a call may take, with everything that is tried again; 5000. */
  readonly timeout?: number;
  /** Milliseconds that a member has to answer before the next one is tried; 2000. */
  readonly connectTimeout?: number;
  /** Who logs in with `password`, now and whenever it is necessary. */
  readonly user?: string;
  readonly password?: string;
  /** Of somebody who has logged in already; instead of `user`. */
  readonly token?: string;
  /** Without it nothing is encrypted. */
  readonly curve?: CurveOptions | CurveFiles;
  /** What the client calls itself in the logs of the servers. */
  readonly name?: string;
  /** Gets what happens in the background: sessions, fences, lost leases. Without it nothing is logged. */
  readonly log?: Log;
}

/** How long one call may take, and what ends it early. */
export interface CallOptions {
  /** Milliseconds; otherwise that of the client. */
  readonly timeout?: number;
  /** Ends the call with the reason of the signal. A change that was sent may have happened. */
  readonly signal?: AbortSignal;
}

export interface Settings {
  readonly endpoints: readonly string[];
  readonly timeout: number;
  readonly connectTimeout: number;
  readonly user: string;
  readonly password: string;
  readonly token: string;
  /** Returns the current keys. */
  readonly keys: (() => Keys) | undefined;
  readonly log: Log;
  readonly name: string;
}

export function settingsOf(options: ClientOptions): Settings {
  const given = options.endpoints ?? DEFAULT_ENDPOINT;
  const texts = typeof given === "string" ? given.split(",") : given;
  const endpoints = [...new Set(texts.filter((text) => text.trim() !== "").map(parseEndpoint))];
  if (endpoints.length === 0) throw invalidArgument("endpoints: there is none");
  for (const name of ["user", "password", "token", "name"] as const) {
    const text: unknown = options[name] ?? "";
    if (typeof text !== "string" || !text.isWellFormed()) throw invalidArgument(`${name}: expected a text`);
  }
  const log = detached(options.log);
  return {
    endpoints,
    timeout: milliseconds("timeout", options.timeout ?? 5000),
    connectTimeout: milliseconds("connectTimeout", options.connectTimeout ?? 2000),
    user: options.user ?? "",
    password: options.password ?? "",
    token: options.token ?? "",
    keys: options.curve === undefined ? undefined : keySource(options.curve, log),
    log,
    name: options.name ?? "zetcd-node/0.5.0",
  };
}

/** `text` as a whole address; scheme and port may be missing. */
export function parseEndpoint(text: string): string {
  const trimmed = text.trim();
  if (/^ipc:\/\/./.test(trimmed)) return trimmed;
  const [, host, port = String(DEFAULT_PORT)] = ADDRESS.exec(trimmed) ?? [];
  if (host === undefined) throw invalidArgument(`endpoint ${JSON.stringify(text)}: expected tcp://host:port`);
  if (Number(port) < 1 || Number(port) > 65_535) {
    throw invalidArgument(`endpoint ${JSON.stringify(text)}: the port must be in 1..65535`);
  }
  return `tcp://${host}:${Number(port)}`;
}

export function milliseconds(name: string, value: number): number {
  if (value >= 1 && value <= TIMEOUT_MS_MAX) return value;
  throw invalidArgument(`${name} ${value}: expected 1 to ${TIMEOUT_MS_MAX} milliseconds`);
}
