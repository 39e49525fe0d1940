/**
 * Error types, which report why a call failed, whether it can be retried, and whether a write may have been applied.
 */
import { ERRORS, type ErrorBody } from "./messages.js";
import { CodecError } from "./msgpack.js";

type Entry = (typeof ERRORS)[keyof typeof ERRORS];

/**
 * Error names. These include the protocol errors from docs/reference/protocol.md, "Errors", spelled as in
 * schema.json, and the client's own errors.
 */
export type ErrorReason = Entry[0] | "NotConnected" | "ClientClosed" | "TooManyCalls" | "Unknown";

/**
 * The effect of a failed call. `unknown` means that a write may have been applied, so check before retrying. `none`
 * means that nothing was changed.
 */
export type Outcome = "none" | "unknown";

/**
 * A configuration problem that prevents connecting: an endpoint does not speak the native protocol, or the keys do not
 * match.
 */
export type Problem = "WrongPort" | "KeysRefused";

export interface ErrorDetails {
  readonly problem?: Problem | undefined;
  readonly outcome?: Outcome;
  readonly retryable?: boolean;
  readonly code?: number;
  readonly number?: number;
  readonly cause?: unknown;
}

/** The base class for all client errors. */
export class ZetcdError extends Error {
  override readonly name: string = "ZetcdError";
  /** A machine-readable name that identifies the error. */
  readonly reason: ErrorReason;
  /** The configuration problem that prevented connecting, if known. Set only when `reason` is "NotConnected". */
  readonly problem: Problem | undefined;
  /** Indicates whether a write may have been applied. */
  readonly outcome: Outcome;
  /** Whether the call can safely be retried later. Always false if the outcome is unknown. */
  readonly retryable: boolean;
  /** The gRPC status code that etcd uses for this error. */
  readonly code: number;
  /** The protocol error number, or 0 if the error originated in the client. */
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

/** Thrown when a watch cannot continue because the history that it needs has been compacted. */
export class WatchCompactedError extends ZetcdError {
  override readonly name = "WatchCompactedError";

  constructor(
    /** The oldest revision at which a new watch can start. */
    readonly compactRevision: bigint,
  ) {
    super("Compacted", `the history is gone; a new watch can start at revision ${compactRevision}`, { code: 11 });
  }
}

const UNKNOWN = 2;
export const RESOURCE_EXHAUSTED = 8;
export const UNAVAILABLE = 14;
export const UNAUTHENTICATED = 16;

export function hasReason(error: unknown, ...reasons: readonly ErrorReason[]): boolean {
  return error instanceof ZetcdError && reasons.includes(error.reason);
}

/** Errors that a later attempt can overcome, although repeating the same request would not. */
const PASSING: readonly ErrorReason[] = [
  "LeaseNotFound",
  "MutexSessionExpired",
  "ElectionNotLeader",
  "IsStandby",
  "Compacted",
  "WatchCanceled",
];

/** Returns whether a recipe that starts over can outlast `error`. */
export function canPass(error: ZetcdError): boolean {
  if (error.reason === "NotConnected") return error.retryable;
  const isOutage = error.outcome === "unknown" || error.code === UNAVAILABLE || error.code === RESOURCE_EXHAUSTED;
  return error.retryable || isOutage || hasReason(error, ...PASSING);
}

export type Retry = "safe" | "ambiguous" | "never";

/** An error that a server sent in an ERR frame. */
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

/** Interprets the body of an ERR frame. The error is looked up by number, falling back to its text. */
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

/** Creates the error for a call that was rejected and had no effect. */
export function refused(refusal: Refusal): ZetcdError {
  const { reason, message, code, number } = refusal;
  return new ZetcdError(reason, message, { code, number, retryable: refusal.retry !== "never" });
}

/** Creates the error for a write that may or may not have been applied. */
export function unknownOutcome(message: string, cause?: Refusal): ZetcdError {
  const { code = UNAVAILABLE, number = 0, reason = "UnknownOutcome" as const } = cause ?? {};
  return new ZetcdError(reason, `the outcome is unknown: ${message}`, { code, number, outcome: "unknown" });
}

/**
 * Creates the error for a watch that the server canceled. `cancelReason` is etcd's error text, possibly with a gRPC
 * prefix.
 */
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

/**
 * Returns the result of `encode`. If encoding fails, throws an error that identifies the offending message and field.
 */
export function encodable<T>(name: string, encode: () => T): T {
  try {
    return encode();
  } catch (error) {
    throw error instanceof CodecError ? invalidArgument(`${name}.${error.message}`, error) : error;
  }
}
