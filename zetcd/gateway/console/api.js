// Sends API requests to the JSON gateway.

import { fromBase64 } from "./bytes.js";

const NEEDS_USER = /invalid auth token|user name is empty|revision of auth store is old/;
// gRPC status codes for which a write may have been applied: canceled, unknown, deadline exceeded, internal and
// unavailable.
const AMBIGUOUS = new Set([1, 2, 4, 13, 14]);
// The statuses with which a proxy reports that it cannot reach the member.
const UNREACHABLE = new Set([502, 503, 504]);
const NO_LEADER = "etcdserver: no leader";
const HIDDEN = "zetcd: a key is hidden after a recovery";

// The console's event bus. The events are `session` (the session changed), `signed-in` (a user signed in), `changed`
// (a key was modified), `opened` and `closed` (for the editor), and `local` (whether a read was served locally).
const events = new EventTarget();
export const announce = (type, detail) => events.dispatchEvent(new CustomEvent(type, { detail }));
export const listen = (type, then, signal) =>
  events.addEventListener(type, (/** @type {CustomEvent} */ event) => then(event.detail), { signal });

/** The auth token, and a function that prompts the user to sign in again. Both are set by `session.js`. */
export const credentials = { token: "", renew: async () => false };

export class CallError extends Error {
  constructor(message, code) {
    super(message);
    this.code = code;
    this.needsUser = NEEDS_USER.test(message);
    this.isDenied = message.includes("etcdserver: permission denied");
    this.isCompacted = message.includes("has been compacted");
    this.isHidden = message.startsWith(HIDDEN);
    this.isAmbiguous = AMBIGUOUS.has(code) && !message.startsWith(NO_LEADER) && !this.isHidden;
  }
}

/** Sends a POST request, and returns the response once its headers arrive. */
export async function post(path, body, { signal, needsLeader, isAnonymous = false, metadata = {} }) {
  const headers = { "Content-Type": "application/json", ...metadata };
  // Avoid the Authorization header, because a proxy may be using it.
  if (credentials.token && !isAnonymous) headers["Grpc-Metadata-Token"] = credentials.token;
  if (needsLeader) headers["Grpc-Metadata-Hasleader"] = "true";
  const options = { method: "POST", headers, body: JSON.stringify(body), signal };
  const response = await fetch(`../v3/${path}`, options);
  if (response.ok) return response;
  const text = await response.text();
  let failure;
  try {
    const parsed = JSON.parse(text);
    failure = parsed.error?.message ? parsed.error : parsed;
  } catch {
    const isPage = response.headers.get("Content-Type")?.includes("html");
    const code = UNREACHABLE.has(response.status) ? 14 : response.status < 500 ? 3 : 2;
    failure = { message: isPage ? "" : text.trim().slice(0, 300), code };
  }
  const message = [failure.message || `HTTP ${response.status}`, failure.hint].filter(Boolean);
  throw new CallError(message.join(": "), failure.code ?? 2);
}

export const asCallError = (error) =>
  error instanceof CallError ? error : new CallError("the member is not responding", 14);

/** Makes a call without retrying it. */
export async function attempt(
  path,
  body,
  { signal = null, needsLeader = false, isAnonymous = false, seconds = 15 } = {},
) {
  const signals = [AbortSignal.timeout(seconds * 1000), signal].filter(Boolean);
  // A member that knows the deadline says in time why a key is hidden.
  const metadata = path.startsWith("kv/") ? { "Grpc-Timeout": `${Math.ceil(seconds)}S` } : {};
  try {
    const response = await post(path, body, { signal: AbortSignal.any(signals), needsLeader, isAnonymous, metadata });
    return await response.json();
  } catch (error) {
    throw asCallError(error);
  }
}

/**
 * Makes a call, and retries it after sign-in if authentication is required. The retry is safe because the rejected call
 * had no effect.
 */
export async function call(path, body, options) {
  for (;;) {
    const token = credentials.token;
    try {
      return await attempt(path, body, options);
    } catch (error) {
      if (!error.needsUser || !(token !== credentials.token || (await credentials.renew()))) throw error;
    }
  }
}

/** Performs a linearizable read, falling back to a serializable read if necessary. */
export async function read(path, body, signal) {
  try {
    const response = await call(path, body, { signal, needsLeader: true, seconds: 5 });
    announce("local", false);
    return response;
  } catch (error) {
    if (signal?.aborted || error.isHidden) throw error;
    if (!(AMBIGUOUS.has(error.code) || /learner/.test(error.message))) throw error;
  }
  const response = await call(path, { ...body, serializable: true }, { signal });
  announce("local", true);
  return response;
}

/** Returns the first key in a range response as { value, revision, version, lease }, or null if there is none. */
export function entryOf(response) {
  const found = response.kvs?.[0];
  if (!found) return null;
  const { value, mod_revision: revision, version, lease } = found;
  return { value: fromBase64(value), revision: Number(revision), version: Number(version), lease };
}

export const get = async (key, revision, signal) =>
  entryOf(await read("kv/range", { key: btoa(key), revision }, signal));
