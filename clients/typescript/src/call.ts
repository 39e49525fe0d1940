/** Tracks the state of one request from submission to completion. */
import { encodable, invalidArgument, unknownOutcome, ZetcdError } from "./errors.js";
import { HEADER_BYTES, packFrame } from "./frame.js";
import { FRAMES, REQUESTS, type AuthenticateRequest, type KeyValue, type Request } from "./messages.js";

/** Requests that do not wait for a fence, because their order relative to an abandoned write does not matter. */
const UNORDERED: ReadonlySet<Request["kind"]> = new Set([
  "FenceRequest",
  "LeaseKeepAliveRequest",
  "AuthenticateRequest",
  "StatusRequest",
  "HealthRequest",
]);

/**
 * Invariants: `isSent` is true if and only if the request may have reached the server in the current session. Once
 * sent, a non-repeatable call is retried only if the server reports that it had no effect.
 */
export class Call {
  readonly frame: Buffer;
  readonly response: string;
  readonly isRepeatable: boolean;
  /** False for a leadership transfer, because the caller needs to know if the member is not the leader. */
  readonly isRetried: boolean;
  readonly waitsForFence: boolean;
  /** True for the client's internal fence requests, which are exempt from the limit on pending calls. */
  readonly isFence: boolean;
  /** A copy of the request, retained only for logins. */
  readonly login: AuthenticateRequest | undefined;
  /** The time at which the call began, retained only for lease renewals. */
  readonly renewingSince: number | undefined;
  requestId = 0;
  isSent = false;
  sentAt = 0;
  attempts = 0;
  /** The key-value pairs received so far in PARTIAL frames. */
  parts: KeyValue[] = [];
  /** The error from the most recent failed attempt. */
  lastError: ZetcdError | undefined;
  /** The timer that fails the call when its deadline passes. */
  deadlineTimer: NodeJS.Timeout | undefined;
  /** The timer that resends the request after a backoff delay. */
  retryTimer: NodeJS.Timeout | undefined;

  constructor(
    request: Request,
    /** The deadline in milliseconds, on the `performance.now()` clock. */
    readonly deadline: number,
    readonly resolve: (response: Record<string, unknown>) => void,
    readonly reject: (reason: unknown) => void,
  ) {
    if (!Object.hasOwn(REQUESTS, request.kind)) throw invalidArgument(`${request.kind} is no request`);
    this.frame = encodable(request.kind, () => packFrame(FRAMES.REQ, 0, request.kind, request));
    this.response = REQUESTS[request.kind].response;
    this.isRepeatable = isRepeatable(request);
    this.isRetried = request.kind !== "MoveLeaderRequest";
    this.login = request.kind === "AuthenticateRequest" ? { ...request } : undefined;
    this.renewingSince = request.kind === "LeaseKeepAliveRequest" ? performance.now() : undefined;
    this.isFence = request.kind === "FenceRequest";
    this.waitsForFence = request.kind === "RangeRequest" ? !request.serializable : !UNORDERED.has(request.kind);
  }

  get bodyBytes(): number {
    return this.frame.length - HEADER_BYTES;
  }

  /** Marks the call for resending after an attempt that had no effect or is safe to repeat. */
  postpone(error: ZetcdError): void {
    this.isSent = false;
    this.lastError = error;
  }

  /**
   * Returns the error to report when the deadline passes. `obstacle`, if set, is the reason why requests cannot be
   * sent.
   */
  expired(obstacle: ZetcdError | undefined): ZetcdError {
    if (this.isSent && !this.isRepeatable) return unknownOutcome("there was no answer in time");
    if (this.lastError !== undefined) return this.lastError;
    if (!this.isSent && obstacle !== undefined) return obstacle;
    return new ZetcdError("DeadlineExceeded", "there was no answer in time", { code: 4, retryable: true });
  }
}

/** Returns whether a request is idempotent. */
export function isRepeatable(request: Request): boolean {
  if (request.kind !== "TxnRequest") return REQUESTS[request.kind].repeat === "always";
  return [...(request.success ?? []), ...(request.failure ?? [])].every((each) => each.kind === "RangeRequest");
}
