/** One request, from the moment it is made until it has its answer. */
import { encodable, invalidArgument, unknownOutcome, ZetcdError } from "./errors.js";
import { HEADER_BYTES, packFrame } from "./frame.js";
import { FRAMES, REQUESTS, type AuthenticateRequest, type KeyValue, type Request } from "./messages.js";

/** Requests that cannot overtake an abandoned write, or miss it. */
const UNORDERED: ReadonlySet<Request["kind"]> = new Set([
  "FenceRequest",
  "LeaseKeepAliveRequest",
  "AuthenticateRequest",
  "StatusRequest",
  "HealthRequest",
]);

/**
 * Invariants: `isSent` exactly if the current session may have carried it to the server. A call that is not
 * repeatable and was sent ends without a second attempt, unless the server itself said that nothing was done.
 */
export class Call {
  readonly frame: Buffer;
  readonly response: string;
  readonly isRepeatable: boolean;
  /** Who asks a member to give up its leadership wants to hear that it does not lead. */
  readonly isRetried: boolean;
  readonly waitsForFence: boolean;
  /** The client's own: no limit on calls refuses it. */
  readonly isFence: boolean;
  /** The request, if it is a log-in. */
  readonly login: AuthenticateRequest | undefined;
  requestId = 0;
  isSent = false;
  sentAt = 0;
  attempts = 0;
  /** What PARTIAL frames have brought. */
  parts: KeyValue[] = [];
  /** Why the last attempt did not succeed. */
  lastError: ZetcdError | undefined;
  /** Ends it at its deadline. */
  deadlineTimer: NodeJS.Timeout | undefined;
  /** Sends it again after a pause. */
  retryTimer: NodeJS.Timeout | undefined;

  constructor(
    request: Request,
    /** Milliseconds of `performance.now()`. */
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
    this.isFence = request.kind === "FenceRequest";
    this.waitsForFence = request.kind === "RangeRequest" ? !request.serializable : !UNORDERED.has(request.kind);
  }

  get bodyBytes(): number {
    return this.frame.length - HEADER_BYTES;
  }

  /** It has to be sent again: nothing was done, or nothing that matters. */
  postpone(error: ZetcdError): void {
    this.isSent = false;
    this.lastError = error;
  }

  /** The error if its time is over; `obstacle` says why nothing can be sent, if so. */
  expired(obstacle: ZetcdError | undefined): ZetcdError {
    if (this.isSent && !this.isRepeatable) return unknownOutcome("there was no answer in time");
    if (this.lastError !== undefined) return this.lastError;
    if (!this.isSent && obstacle !== undefined) return obstacle;
    return new ZetcdError("DeadlineExceeded", "there was no answer in time", { code: 4, retryable: true });
  }
}

/** Whether sending a request twice does no more than sending it once. */
export function isRepeatable(request: Request): boolean {
  if (request.kind !== "TxnRequest") return REQUESTS[request.kind].repeat === "always";
  return [...(request.success ?? []), ...(request.failure ?? [])].every((each) => each.kind === "RangeRequest");
}
