/** Defines and validates the client options. */
import { TIMER_MS_MAX } from "./abort.js";
import { flag, only } from "./arguments.js";
import { invalidArgument } from "./errors.js";
import { keySource, type CurveFiles, type CurveOptions, type Keys } from "./keys.js";
import { detached, emitWarning, type Log } from "./log.js";

/** The default address on which a member listens for native protocol clients. */
export const DEFAULT_ENDPOINT = "tcp://127.0.0.1:2382";
const DEFAULT_PORT = 2382;
const ADDRESS = /^(?:tcp:\/\/)?(\[[0-9a-f:.%]+\]|[^\s:/[\]]+)(?::(\d{1,5}))?\/?$/i;

export interface ClientOptions {
  /** Member addresses, such as `tcp://db1:2382`. Pass multiple addresses as an array or a comma-separated string. */
  readonly endpoints?: string | readonly string[];
  /**
   * Whether to learn the members' addresses, and use them when none of `endpoints` serves. By default, a client does
   * so if it has several endpoints, and the members advertise one of them that is not loopback.
   */
  readonly follow?: boolean;
  /** Timeout for each call in milliseconds, including retries. Defaults to 5000. */
  readonly timeout?: number;
  /** How long to wait for a member to respond before trying the next one, in milliseconds. Defaults to 2000. */
  readonly connectTimeout?: number;
  /** The user to log in as, using `password`. The client logs in again whenever necessary. */
  readonly user?: string;
  readonly password?: string;
  /** An auth token from an earlier login, as an alternative to `user`. */
  readonly token?: string;
  /** Encryption keys. If omitted, connections are not encrypted. */
  readonly curve?: CurveOptions | CurveFiles;
  /** The name that identifies this client in the server logs. */
  readonly name?: string;
  /**
   * Receives background events about sessions, fences, leases and recipes. If omitted, only the warning that a recipe
   * makes no progress is logged, with `process.emitWarning`.
   */
  readonly log?: Log;
}

/** Timeout and cancellation options for a single call. */
export interface CallOptions {
  /** Timeout in milliseconds. Defaults to the client's timeout. */
  readonly timeout?: number;
  /**
   * Aborting this signal rejects the call with the signal's reason. A write that was already sent may have been
   * applied.
   */
  readonly signal?: AbortSignal;
}

export const CALL_OPTIONS = ["timeout", "signal"] as const;
export const CLIENT_OPTIONS = [
  "endpoints",
  "follow",
  "timeout",
  "connectTimeout",
  "user",
  "password",
  "token",
  "curve",
  "name",
  "log",
];

export interface Settings {
  readonly endpoints: readonly string[];
  readonly follow: boolean | undefined;
  readonly timeout: number;
  readonly connectTimeout: number;
  readonly user: string;
  readonly password: string;
  readonly token: string;
  /** Returns the current keys. */
  readonly keys: (() => Keys) | undefined;
  readonly log: Log;
  /** Like `log`, but it does not discard events if the program has no hook. */
  readonly visibleLog: Log;
  readonly name: string;
}

export function settingsOf(options: ClientOptions): Settings {
  const given = only("Client", options, CLIENT_OPTIONS).endpoints ?? DEFAULT_ENDPOINT;
  const texts = typeof given === "string" ? given.split(",") : given;
  const endpoints = [...new Set(texts.filter((text) => text.trim() !== "").map(parseEndpoint))];
  if (endpoints.length === 0) throw invalidArgument("endpoints: there is none");
  for (const name of ["user", "password", "token", "name"] as const) {
    const text: unknown = options[name] ?? "";
    if (typeof text !== "string" || !text.isWellFormed()) throw invalidArgument(`${name}: expected a text`);
  }
  if (options.password && !options.user) throw invalidArgument("password: it needs a user");
  const log = detached(options.log);
  return {
    endpoints,
    follow: options.follow === undefined ? undefined : flag("follow", options.follow),
    timeout: milliseconds("timeout", options.timeout ?? 5000),
    connectTimeout: milliseconds("connectTimeout", options.connectTimeout ?? 2000),
    user: options.user ?? "",
    password: options.password ?? "",
    token: options.token ?? "",
    keys: options.curve === undefined ? undefined : keySource(options.curve, log),
    log,
    visibleLog: options.log ? log : emitWarning,
    name: options.name ?? "zetcd-node/0.15.0",
  };
}

/** Converts `text` to a full endpoint URL, filling in the scheme and port if they are omitted. */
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

export function milliseconds(name: string, value: unknown): number {
  if (typeof value !== "number") {
    throw invalidArgument(`${name}: expected milliseconds as a number, not ${typeof value}`);
  }
  if (value >= 1 && value <= TIMER_MS_MAX) return value;
  throw invalidArgument(`${name} ${value}: expected 1 to ${TIMER_MS_MAX} milliseconds`);
}

/** Checks a call's options against `names`, and separates the timeout and the signal from the request's options. */
export function split<Options extends CallOptions>(
  what: string,
  options: Options,
  names: readonly string[],
): [Omit<Options, keyof CallOptions>, CallOptions] {
  const { timeout, signal, ...rest } = only(what, options, [...names, ...CALL_OPTIONS]);
  return [rest, { ...(timeout !== undefined && { timeout }), ...(signal && { signal }) }];
}
