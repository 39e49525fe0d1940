/** What a user learns of a failure: why, whether to try again, and whether a change may have happened. */
import { ERRORS, type ErrorBody } from "./messages.js";
import { CodecError } from "./msgpack.js";

type Entry = (typeof ERRORS)[keyof typeof ERRORS];

/** Names of the errors: those of docs/protocol.md, section 8.2, as in schema.json, and those of the client itself. */
export type ErrorReason = Entry[0] | "NotConnected" | "ClientClosed" | "TooManyCalls" | "Unknown";

/** `unknown`: a change may have happened; look before you repeat it. `none`: nothing was changed. */
export type Outcome = "none" | "unknown";

/** Why there is no session: an endpoint does not speak the native protocol, or the keys do not fit. */
export type Problem = "WrongPort" | "KeysRefused";

export interface ErrorDetails {
  readonly problem?: Problem | undefined;
  readonly outcome?: Outcome;
  readonly retryable?: boolean;
  readonly code?: number;
  readonly number?: number;
  readonly cause?: unknown;
}

/** Every failure of the client. */
export class ZetcdError extends Error {
  override readonly name: string = "ZetcdError";
  /** Which error it is, for programs. */
  readonly reason: ErrorReason;
  /** With the reason "NotConnected": what is wrong with the options of the client, if that is known. */
  readonly problem: Problem | undefined;
  /** Whether a change may have happened. */
  readonly outcome: Outcome;
  /** Whether the same call may simply be made again later. Never true if the outcome is unknown. */
  readonly retryable: boolean;
  /** The gRPC status code that etcd has for it. */
  readonly code: number;
  /** Its number in the protocol; 0 if the client itself gave up. */
  readonly number: number;

  constructor(reason: ErrorReason, message: string, details: ErrorDetails = {}) {
    super(message, "cause" in details ? { cause: details.cause } : undefined);
    this.reason = reason;
    this.problem = details.problem;
    this.outcome = details.outcome ?? "none";
    this.retryable = details.retryable ?? false;
    this.code = details.code ?? UNKNOWN;
    this.number = details.number ?? 0;
  }
}

/** A watch ended because history that it still needed was compacted. */
export class WatchCompactedError extends ZetcdError {
  override readonly name = "WatchCompactedError";

  constructor(
    /** The first revision at which a new watch can start. */
    readonly compactRevision: bigint,
  ) {
    super("Compacted", `the history is gone; a new watch can start at revision ${compactRevision}`, { code: 11 });
  }
}

const UNKNOWN = 2;
export const UNAVAILABLE = 14;
export const UNAUTHENTICATED = 16;

export type Retry = "safe" | "ambiguous" | "never";

/** An ERR of a server. */
export interface Refusal {
  readonly reason: ErrorReason;
  readonly retry: Retry;
  readonly code: number;
  readonly number: number;
  readonly message: string;
}

const known = new Map(Object.entries(ERRORS).map(([number, entry]) => [Number(number), entry]));
const byText = new Map([...known].map(([number, entry]) => [entry[3] as string, number]));
const RETRIES = ["safe", "ambiguous", "never"] as const;

/** What an ERR says; it is recognised by its number, then by its text. */
export function refusalOf(body: ErrorBody): Refusal {
  const number = known.has(Number(body.number)) ? Number(body.number) : (byText.get(body.text) ?? 0);
  return {
    reason: known.get(number)?.[0] ?? "Unknown",
    retry: RETRIES[Number(body.retry)] ?? "ambiguous",
    code: Number(body.code),
    number: Number(body.number),
    message: body.detail === "" ? body.text : `${body.text}: ${body.detail}`,
  };
}

/** The error of a call that was refused and changed nothing. */
export function refused(refusal: Refusal): ZetcdError {
  const { reason, message, code, number } = refusal;
  return new ZetcdError(reason, message, { code, number, retryable: refusal.retry !== "never" });
}

/** The error of a mutation that may have happened. */
export function unknownOutcome(message: string, cause?: Refusal): ZetcdError {
  const { code = UNAVAILABLE, number = 0, reason = "UnknownOutcome" as const } = cause ?? {};
  return new ZetcdError(reason, `the outcome is unknown: ${message}`, { code, number, outcome: "unknown" });
}

/** Why the server ended a watch: the reason is etcd's text, perhaps behind that of gRPC. */
export function watchEnded(cancelReason: string): ZetcdError {
  const text = cancelReason.split(" desc = ").at(-1) ?? "";
  const entry = known.get(byText.get(text) ?? 0);
  if (entry === undefined) return new ZetcdError("WatchCanceled", text || "the server ended the watch", { code: 1 });
  return new ZetcdError(entry[0], text, { code: entry[1], number: byText.get(text) ?? 0 });
}

export function notConnected(message: string, problem?: Problem, retryable = true): ZetcdError {
  return new ZetcdError("NotConnected", message, { code: UNAVAILABLE, retryable, problem });
}

export function closed(): ZetcdError {
  return new ZetcdError("ClientClosed", "the client is closed", { code: 1 });
}

export function invalidArgument(message: string, cause?: unknown): ZetcdError {
  return new ZetcdError("InvalidArgument", message, { code: 3, cause });
}

/** What `encode` returns; says which field of which message is at fault if it cannot be encoded. */
export function encodable<T>(name: string, encode: () => T): T {
  try {
    return encode();
  } catch (error) {
    throw error instanceof CodecError ? invalidArgument(`${name}.${error.message}`, error) : error;
  }
}
