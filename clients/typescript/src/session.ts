/**
 * Manages calls across sessions, deciding when to send, retry or fail each call.
 *
 * Requests are sent only after WELCOME, so none can have been delivered if connecting fails.
 */
import type { Call } from "./call.js";
import type { Dialer } from "./connection.js";
import { backoff, Connector, now, type Owner } from "./connector.js";
import { closed, notConnected, refusalOf, refused, unknownOutcome, ZetcdError, type Refusal } from "./errors.js";
import { Fence, FENCE_FEATURE, type Sender } from "./fence.js";
import { address, bodyOf, DEADLINE_MS_MAX, packFrame } from "./frame.js";
import { Login } from "./login.js";
import { FRAMES, PROTOCOL, type KeyValue, type Messages, type Welcome } from "./messages.js";
import { CodecError } from "./msgpack.js";
import type { Settings } from "./options.js";
import { Progress } from "./progress.js";
import { REDIRECT_FEATURE } from "./search.js";
import { Survey, type Host } from "./survey.js";
import { Watches, type Carrier } from "./watches.js";

/** Limits on the number of pending calls and on their total request size. Further calls are rejected immediately. */
const CALLS_MAX = 65_536;
const CALL_BYTES_MAX = 2 ** 28;
/** Minimum time in milliseconds to keep a session before failing over from a member that is not serving requests. */
const SETTLE_MS = 1000;
/** Initial and maximum delay before retrying a rejected request. */
const RETRY_MS = [10, 500] as const;

export class Session implements Owner, Sender, Carrier, Host {
  readonly connector: Connector;
  readonly fence: Fence;
  readonly login: Login;
  readonly watches: Watches;
  readonly features = [FENCE_FEATURE, REDIRECT_FEATURE];
  readonly #settings: Settings;
  readonly #survey: Survey;
  #loginTimer: NodeJS.Timeout | undefined;
  /** Whether only the request for the member list needs the current login, whose failure then affects nothing else. */
  #isLoginOptional = false;
  /** Whether requests can be sent, meaning that the session is open and no login is in progress. */
  #isReady = false;
  #isClosed = false;
  /**
   * Set when a learner rejects a request. The client then stops sending requests, and disconnects once all outstanding
   * writes have received a response.
   */
  #learnerRefusal: ZetcdError | undefined;
  #lastId = 0;
  /** All pending calls, whether they are queued, in flight or waiting to be retried. */
  readonly #calls = new Set<Call>();
  #callBytes = 0;
  #waiting = new Set<Call>();
  /** Calls that are held until the pending fence completes. */
  readonly #heldBack = new Set<Call>();
  readonly #inflight = new Map<number, Call>();
  readonly #progress = new Progress();
  #ending = new AbortController();
  /** Whether a member has welcomed the session that `#ending` stands for. */
  #isWelcomed = false;

  constructor(settings: Settings, dialer: Dialer) {
    this.#settings = settings;
    this.login = new Login(settings);
    this.connector = new Connector(settings, dialer, this);
    this.fence = new Fence(settings, this);
    this.watches = new Watches(this, this.login);
    this.#survey = new Survey(settings, this, this.login);
  }

  // --- calls ------------------------------------------------------------------------------------

  submit(call: Call): void {
    if (this.#isClosed) {
      call.reject(closed());
    } else if (!call.isFence && (this.#calls.size >= CALLS_MAX || this.#callBytes + call.bodyBytes > CALL_BYTES_MAX)) {
      call.reject(new ZetcdError("TooManyCalls", "too many calls have no answer yet", { code: 8, retryable: true }));
    } else {
      this.#calls.add(call);
      this.#callBytes += call.bodyBytes;
      call.deadlineTimer = setTimeout(() => {
        this.#expire(call);
      }, call.deadline - now());
      this.connector.leaveIfStale();
      this.#enqueue(call);
    }
  }

  /**
   * Cancels a call that the caller is no longer waiting for. If the request was already sent, it may have been applied.
   */
  cancel(call: Call): void {
    this.#forget(call);
    this.#sendWaiting();
  }

  fenceCleared(): void {
    this.#waiting = new Set([...this.#heldBack, ...this.#waiting]);
    this.#heldBack.clear();
    this.#sendWaiting();
  }

  #enqueue(call: Call): void {
    this.#waiting.add(call);
    this.connector.want();
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    if (this.#learnerRefusal !== undefined) {
      if (!this.#isClosed && !this.hasUnansweredWrite()) this.connector.end(this.#learnerRefusal);
      return;
    }
    if (!this.#isReady || this.#waiting.size === 0) return;
    const limit = Math.max(Number(this.connector.welcome?.requestsInflightMax ?? 0), 1);
    for (const call of this.#waiting) {
      if (this.#inflight.size >= limit) return;
      this.#waiting.delete(call);
      if (call.waitsForFence && this.fence.isPending) this.#heldBack.add(call);
      else this.#send(call);
    }
  }

  /** Returns the number of call and watch responses that the member may send without receiving another request. */
  framesOwed(): number {
    return this.#inflight.size + PROTOCOL.watch_credit.messages * this.watches.openCount;
  }

  #send(call: Call): void {
    const limit = Number(this.connector.welcome?.requestBytesMax ?? 0);
    if (call.bodyBytes > limit) {
      const message = `etcdserver: request is too large: ${call.bodyBytes} bytes, at most ${limit} are allowed`;
      this.#fail(call, new ZetcdError("RequestTooLarge", message, { code: 3, number: 25 }));
      return;
    }
    // Copy the frame when retrying, because ZeroMQ may still be using the buffer from an earlier attempt.
    const frame = call.requestId === 0 ? call.frame : Buffer.from(call.frame);
    call.requestId = this.nextId();
    call.isSent = true;
    call.sentAt = now();
    call.parts = [];
    this.#inflight.set(call.requestId, call);
    const remaining = Math.max(Math.ceil(call.deadline - call.sentAt), 1);
    address(frame, call.requestId, Math.min(remaining, DEADLINE_MS_MAX));
    this.connector.send(frame, this.framesOwed());
  }

  /** Stops tracking a call. If the call is still in flight, sends CANCEL to the server and returns true. */
  #forget(call: Call): boolean {
    if (!this.#calls.delete(call)) return false;
    this.#callBytes -= call.bodyBytes;
    clearTimeout(call.deadlineTimer);
    clearTimeout(call.retryTimer);
    this.#waiting.delete(call);
    this.#heldBack.delete(call);
    if (this.#inflight.get(call.requestId) !== call) return false;
    this.#inflight.delete(call.requestId);
    this.fence.abandon(call);
    this.connector.send(packFrame(FRAMES.CANCEL, call.requestId));
    return true;
  }

  #fail(call: Call, error: ZetcdError): void {
    this.#forget(call);
    call.reject(error);
  }

  #expire(call: Call): void {
    const error = call.expired(this.#obstacle(call));
    const isUnanswered = this.#forget(call) && this.#progress.isSilentSince(call);
    call.reject(error);
    const isUrgent = this.#progress.endangersLease(call, error);
    if (isUnanswered || isUrgent) this.leave(error.message, isUrgent);
    this.#sendWaiting();
  }

  /** Returns an error that explains why a call cannot be sent, or undefined if nothing is blocking it. */
  #obstacle(call: Call): ZetcdError | undefined {
    const { lastError, endpoint } = this.connector;
    if (!this.#isReady) return notConnected(lastError?.message ?? `${endpoint}: no answer yet`, lastError?.problem);
    if (!this.#heldBack.has(call)) return undefined;
    const message = "it was not sent: an earlier write with an unknown outcome is not fenced yet";
    return new ZetcdError("DeadlineExceeded", message, { code: 4, retryable: true });
  }

  /** Retries a rejected call if that is allowed, and fails it otherwise. */
  #refused(call: Call, refusal: Refusal): void {
    const again = refusal.retry === "safe" || (refusal.retry === "ambiguous" && call.isRepeatable);
    const attempts = call.attempts++;
    if (this.login.fixes(refusal, attempts)) {
      call.postpone(refused(refusal));
      this.#waiting.add(call);
      this.logInAfter(call.requestId);
    } else if (again && call.isRetried && !this.login.concerns(refusal)) {
      call.postpone(refused(refusal));
      call.retryTimer = setTimeout(
        () => {
          this.#enqueue(call);
        },
        backoff(RETRY_MS, attempts),
      );
    } else if (refusal.retry === "ambiguous" && !call.isRepeatable) {
      this.fence.abandon(call);
      this.#fail(call, unknownOutcome(refusal.message, refusal));
    } else {
      this.#fail(call, refused(refusal));
    }
    if (this.#progress.refused(refusal, this.connector.heardAt)) this.leave(refusal.message);
  }

  // --- answers ----------------------------------------------------------------------------------

  received(type: number, id: number, frame: Buffer): void {
    if (this.#survey.awaits(id)) this.#survey.receive(type, frame);
    else if (type === FRAMES.RES) this.#onResponse(id, frame);
    else if (type === FRAMES.WATCH) this.watches.receive(id, frame);
    else if (type === FRAMES.ERR) this.#onError(id, refusalOf(bodyOf(frame, "ErrorBody")));
    else if (type === FRAMES.PARTIAL) this.#onPartial(id, frame);
    // Frame types from newer protocol versions are ignored.
  }

  #onResponse(id: number, frame: Buffer): void {
    const call = this.#inflight.get(id);
    if (call === undefined) {
      if (this.#loginTimer !== undefined && id === this.login.requestId) {
        this.login.token = bodyOf(frame, "AuthenticateResponse").token;
        this.#serve();
      }
      return;
    }
    const response = bodyOf(frame, call.response as keyof Messages) as unknown as Record<string, unknown>;
    if (call.parts.length > 0) response["kvs"] = [...call.parts, ...(response["kvs"] as KeyValue[])];
    if (call.login !== undefined) this.login.adopt(call.login, response["token"] as string);
    this.#inflight.delete(id);
    this.#forget(call);
    this.#progress.served(this.connector.heardAt);
    if (!call.isRepeatable) this.#progress.writtenAt = this.connector.heardAt;
    this.connector.failures = 0;
    call.resolve(response);
    this.#sendWaiting();
  }

  #onPartial(id: number, frame: Buffer): void {
    this.#progress.answeredAt = this.connector.heardAt;
    const call = this.#inflight.get(id);
    if (call === undefined) return;
    if (call.response !== "RangeResponse") throw new CodecError(`parts of a ${call.response}`);
    for (const kv of bodyOf(frame, "RangeResponse").kvs) call.parts.push(kv);
  }

  #onError(id: number, refusal: Refusal): void {
    const call = this.#inflight.get(id);
    if (refusal.reason === "NotSupportedForLearner" && this.connector.membership.hasSeveral) {
      this.#leaveLearner(call, refused(refusal));
    } else if (call !== undefined) {
      this.#inflight.delete(id);
      this.#refused(call, refusal);
      this.#sendWaiting();
    } else if (this.#loginTimer !== undefined && id === this.login.requestId) {
      this.#loginRefused(refusal);
    } else {
      this.watches.refused(id, refused(refusal));
    }
  }

  /** Fails over from a learner to the next member. A rejected watch or login is restarted in the new session. */
  #leaveLearner(call: Call | undefined, error: ZetcdError): void {
    if (call !== undefined) {
      this.#inflight.delete(call.requestId);
      call.postpone(error);
      this.#waiting.add(call);
    }
    this.#learnerRefusal = error;
    this.#sendWaiting();
  }

  hasUnansweredWrite(): boolean {
    for (const call of this.#inflight.values()) if (!call.isRepeatable) return true;
    return false;
  }

  // --- logging in -------------------------------------------------------------------------------

  /** Requests an auth token. No other requests are sent until the token arrives. */
  #logIn(isOptional = false): void {
    this.#isLoginOptional = isOptional;
    const { timeout } = this.#settings;
    this.#isReady = false;
    this.login.requestId = this.nextId();
    const frame = packFrame(FRAMES.REQ, 0, "AuthenticateRequest", this.login.request);
    address(frame, this.login.requestId, Math.ceil(timeout));
    this.connector.send(frame);
    this.#loginTimer = setTimeout(() => {
      if (isOptional) this.#serve(false);
      else this.connector.end(notConnected(`${this.connector.endpoint}: no log-in within ${timeout} ms`));
    }, timeout);
  }

  /** Logs in again after a request was rejected, unless the session has already done so since sending that request. */
  logInAfter(requestId: number, isOptional = false): void {
    // An optional login must not undo one that the application has sent, possibly as another user.
    if (isOptional && this.#inflight.values().some(({ login }) => login !== undefined)) return;
    if (this.#isReady && requestId > this.login.requestId) this.#logIn(isOptional);
  }

  #loginRefused(refusal: Refusal): void {
    this.login.token = "";
    const isNeedless = this.login.isNeedless(refusal);
    if (!isNeedless && !this.#isLoginOptional) {
      if (refusal.retry !== "never") {
        this.connector.end(refused(refusal));
        return;
      }
      this.excluded(refused(refusal));
    }
    this.#serve(isNeedless);
  }

  /** Marks the session as ready and starts the watches and calls that were waiting for it. */
  #serve(isLoggedIn = true): void {
    clearTimeout(this.#loginTimer);
    this.#loginTimer = undefined;
    this.#isReady = true;
    this.watches.resume();
    this.#sendWaiting();
    this.#survey.resume(isLoggedIn);
  }

  // --- sessions ---------------------------------------------------------------------------------

  get isWanted(): boolean {
    return this.#calls.size > 0 || this.watches.isWanted;
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /** Aborted when the open session is lost. If none is open, it stands for the next one. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  /** Returns the next request or stream id. Fencing relies on ids being assigned in increasing order. */
  nextId(): number {
    return ++this.#lastId;
  }

  get token(): string {
    return this.login.token;
  }

  opened(welcome: Welcome): void {
    this.#isWelcomed = true;
    this.fence.opened(welcome);
    const fields = { endpoint: this.connector.endpoint, fence: String(this.fence.isAvailable) };
    this.#settings.log("info", "session opened", fields);
    this.#progress.served(this.connector.openedAt);
    this.#progress.writtenAt = this.connector.openedAt;
    if (this.login.isDue) this.#logIn();
    else this.#serve();
  }

  ended(error: ZetcdError, firstUnreadId: number): void {
    this.#learnerRefusal = undefined;
    this.#isReady = false;
    clearTimeout(this.#loginTimer);
    this.#loginTimer = undefined;
    this.watches.suspend();
    this.#survey.stop();
    const inflight = [...this.#inflight.values()];
    this.#inflight.clear();
    for (const call of inflight) {
      if (call.isRepeatable || (firstUnreadId > 0 && call.requestId >= firstUnreadId)) {
        call.postpone(error);
      } else {
        this.fence.abandon(call);
        this.#fail(call, unknownOutcome(error.message));
      }
    }
    this.#waiting = new Set([...inflight.filter((call) => !call.isSent), ...this.#waiting]);
    if (!this.#isWelcomed) return;
    this.#isWelcomed = false;
    this.#ending.abort(error);
    this.#ending = new AbortController();
  }

  excluded(error: ZetcdError): void {
    for (const call of this.#calls) if (!this.#inflight.has(call.requestId)) this.#fail(call, error);
    this.watches.fail(error);
  }

  /**
   * Fails over from a member that is not serving requests, unless doing so would leave a write with an unknown outcome.
   * An urgent failover saves a lease, and does not wait for writes.
   */
  leave(reason: string, isUrgent = false): void {
    const { endpoint, openedAt } = this.connector;
    if (!this.#isReady || !this.connector.membership.hasSeveral || now() < openedAt + SETTLE_MS) return;
    if (!isUrgent && this.hasUnansweredWrite()) return;
    this.connector.end(notConnected(`${endpoint}: ${reason}`));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#isReady = false;
    this.connector.close();
    for (const call of this.#calls) {
      this.#fail(call, call.isSent && !call.isRepeatable ? unknownOutcome("the client was closed") : closed());
    }
    this.watches.close();
    this.#survey.stop();
    clearTimeout(this.#loginTimer);
  }
}
