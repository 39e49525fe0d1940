/** Diagnoses a failed or stalled handshake by reading the peer's greeting, because ZeroMQ does not report the cause. */
import { connect } from "node:net";

import type { Problem } from "./errors.js";

/**
 * The ZMTP signature and version. The padding, which ZeroMQ ignores, includes a blank line so that an HTTP server
 * responds immediately.
 */
const GREETING_HEAD = Buffer.from("\xff\r\n\r\n\0\0\0\0\x7f\x03\0", "latin1");
const GREETING_BYTES = 64;
const NULL_GREETING_REST = Buffer.from("NULL".padEnd(GREETING_BYTES - GREETING_HEAD.length, "\0"));
/** Maximum number of bytes to read. This is more than enough for a greeting and a READY command. */
const ANSWER_BYTES_MAX = 1024;

/** Describes why the client cannot open a session with a member. */
export interface Diagnosis {
  readonly problem: Problem;
  readonly reason: string;
  /** True if a ZeroMQ peer explicitly reported the problem, and false if it was inferred. */
  readonly isStated: boolean;
}

/**
 * Diagnoses the endpoint at `tcp://address:port`. Returns undefined if its greeting reveals no problem or `signal` is
 * aborted.
 */
export async function probe(address: string, hasKeys: boolean, signal: AbortSignal): Promise<Diagnosis | undefined> {
  const [, host, port] = /^tcp:\/\/\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  if (host === undefined) return undefined;
  const socket = connect({ host, port: Number(port), signal });
  // Do not announce a security mechanism yet, because ZeroMQ discards its own greeting when it sees a mechanism
  // mismatch.
  socket.write(GREETING_HEAD);
  let answer = Buffer.alloc(0);
  try {
    for await (const chunk of socket) {
      const wasGreeted = answer.length >= GREETING_BYTES;
      answer = Buffer.concat([answer, chunk as Buffer]);
      const found = diagnose(answer, hasKeys);
      if (found !== undefined || answer.length > ANSWER_BYTES_MAX || answer.includes("ROUTER")) return found;
      if (wasGreeted || answer.length < GREETING_BYTES) continue;
      if (hasKeys) break;
      socket.write(NULL_GREETING_REST);
    }
  } catch {
    // The connection failed or was aborted.
  }
  return undefined;
}

function diagnose(answer: Buffer, hasKeys: boolean): Diagnosis | undefined {
  if (answer[0] !== GREETING_HEAD[0]) return wrongPort("does not speak the native protocol; it may be the etcd API");
  if (answer.length < GREETING_BYTES) return undefined;
  if (answer.includes("PULL", GREETING_BYTES)) return wrongPort("is for the other members");
  if (answer.subarray(0, GREETING_BYTES).includes("CURVE") === hasKeys) return undefined;
  const reason = hasKeys ? "does not encrypt and the client has keys" : "encrypts and the client has no keys";
  return { problem: "KeysRefused", reason: `the member ${reason}`, isStated: true };
}

function wrongPort(what: string): Diagnosis {
  const reason = `this port ${what} (the native protocol's default port is 2382)`;
  return { problem: "WrongPort", reason, isStated: false };
}
