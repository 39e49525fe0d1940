/** Responsible for what a client is told once, and for refusing what could never work. */
import { invalidArgument } from "./errors.js";

/** Where a member listens for native clients if nothing else is configured. */
export const DEFAULT_ENDPOINT = "tcp://127.0.0.1:2382";
const DEFAULT_PORT = 2382;
/** The longest time that a timer of Node.js can wait. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const Z85_KEY = /^[0-9a-zA-Z.\-:+=^!/*?&<>()[\]{}@%$#]{40}$/;
const ADDRESS = /^(?:tcp:\/\/)?(\[[0-9a-f:.%]+\]|[^\s:/[\]]+)(?::(\d{1,5}))?\/?$/i;

/** Keys for members that require encryption, each in Z85 (40 characters). */
export interface CurveOptions {
  /** Public keys that a member may have; several while they are being changed. */
  readonly serverKeys: string | readonly string[];
  /** The client's own pair; without it, a new one for each client. */
  readonly publicKey?: string;
  readonly secretKey?: string;
}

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
  readonly curve?: CurveOptions;
  /** What the client calls itself in the logs of the servers. */
  readonly name?: string;
}

/** How long one call may take, and what ends it early. */
export interface CallOptions {
  /** Milliseconds; otherwise that of the client. */
  readonly timeout?: number;
  /** Ends the call with the reason of the signal. A change that was sent may still happen. */
  readonly signal?: AbortSignal;
}

export interface Settings {
  readonly endpoints: readonly string[];
  readonly timeout: number;
  readonly connectTimeout: number;
  readonly user: string;
  readonly password: string;
  readonly token: string;
  readonly curve: { serverKeys: readonly string[]; publicKey?: string; secretKey?: string } | undefined;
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
  return {
    endpoints,
    timeout: milliseconds("timeout", options.timeout ?? 5000),
    connectTimeout: milliseconds("connectTimeout", options.connectTimeout ?? 2000),
    user: options.user ?? "",
    password: options.password ?? "",
    token: options.token ?? "",
    curve: options.curve === undefined ? undefined : keysOf(options.curve),
    name: options.name ?? "zetcd-node/0.3.0",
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

function keysOf(options: CurveOptions): NonNullable<Settings["curve"]> {
  const { serverKeys: given, ...own } = options;
  const serverKeys = typeof given === "string" ? [given] : given;
  const isPair = (own.publicKey === undefined) === (own.secretKey === undefined);
  if (serverKeys.length === 0) throw invalidArgument("curve.serverKeys: there is none");
  if (!isPair) throw invalidArgument("curve: publicKey and secretKey belong together");
  for (const key of [...serverKeys, ...Object.values(own)]) {
    // The key itself is not said: it may be the secret one.
    if (!Z85_KEY.test(key)) throw invalidArgument("curve: a key has 40 characters of Z85");
  }
  return { serverKeys, ...own };
}
