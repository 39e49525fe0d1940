// Sends API requests to the JSON gateway.

import { fromBase64 } from "./bytes.js";

const NEEDS_USER = /invalid auth token|user name is empty|revision of auth store is old/;
// gRPC status codes for which a write may have been applied: canceled, unknown, deadline exceeded, internal and
// unavailable.
const AMBIGUOUS = new Set([1, 2, 4, 13, 14]);
// The statuses with which a proxy reports that it cannot reach the member.
const UNREACHABLE = new Set([502, 503, 504]);
const KEY_READS = new Set(["kv/range", "zetcd/history"]);
const NO_LEADER = "etcdserver: no leader";
export const HIDDEN = "zetcd: a key is hidden after a recovery";
// By default, a first restore adds at least this much to the revision.
const RESTORE_JUMP = 1e9;
// A later one adds a term and 100,000 revisions for each second since the one before. Elections and writes add fewer.
const RESTORE_TERMS = 5;
const REVISIONS_PER_TERM = 50_000;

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

// Avoid the Authorization header, because a proxy may be using it.
const TOKEN = "Grpc-Metadata-Token";

/** Returns a copy of a valid token that is dated now, or "" if the member gives none. */
export const freshToken = (token) =>
  fetch("token", { headers: { [TOKEN]: token }, signal: AbortSignal.timeout(3000) })
    .then((response) => (response.ok ? response.text() : ""))
    // A proxy may answer with a page of its own.
    .then((text) => (/^[\w-]+$/.test(text) ? text : ""))
    .catch(() => "");

/** Sends a POST request, and returns the response once its headers arrive. */
export async function post(path, body, { signal, needsLeader, isAnonymous = false, metadata = {} }) {
  const headers = { "Content-Type": "application/json", ...metadata };
  if (credentials.token && !isAnonymous) headers[TOKEN] = credentials.token;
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

/** Returns whether the cluster was restored or replaced between two linearizable reads, given their headers. */
export function isRestored(before, after) {
  const growth = after.revision - before.revision;
  const terms = after.raft_term - before.raft_term;
  const hasJumped = growth >= RESTORE_JUMP || (terms >= RESTORE_TERMS && growth >= terms * REVISIONS_PER_TERM);
  return before.cluster_id !== after.cluster_id || growth < 0 || hasJumped;
}

/** The header of the tab's last linearizable read of a key, and how often those reads have shown a restore. */
export const timeline = { header: null, restores: 0 };

/** Makes a call without retrying it. */
export async function attempt(
  path,
  body,
  { signal = null, needsLeader = false, isAnonymous = false, seconds = 15 } = {},
) {
  const signals = [AbortSignal.timeout(seconds * 1000), signal].filter(Boolean);
  // A member that knows the deadline says in time why a key is hidden.
  const metadata = path.startsWith("kv/") ? { "Grpc-Timeout": `${Math.ceil(seconds)}S` } : {};
  // Responses may overtake each other, so compare this one only with one that had arrived before the request.
  const { header, restores } = timeline;
  try {
    const response = await post(path, body, { signal: AbortSignal.any(signals), needsLeader, isAnonymous, metadata });
    const answer = await response.json();
    if (needsLeader && KEY_READS.has(path) && restores === timeline.restores) {
      if (header && isRestored(header, answer.header)) timeline.restores++;
      timeline.header = answer.header;
    }
    return answer;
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

/** Returns the response's header and the key's latest change, if any. Unlike a range, this works for a hidden key. */
export async function lastChange(ask, key, signal) {
  const { header, changes } = await ask("zetcd/history", { key: btoa(key), limit: 1 }, { signal, needsLeader: true });
  return { header, change: changes?.[0] };
}

export const get = async (key, revision, signal) =>
  entryOf(await read("kv/range", { key: btoa(key), revision }, signal));
