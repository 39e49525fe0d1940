/**
 * Runs a function while this process leads an election.
 *
 * Invariant: the key and the lease are given up only after the function has ended, and the lease is renewed until then.
 */
import { onAbort, pause } from "./abort.js";
import { callable, only } from "./arguments.js";
import type { Context } from "./claim.js";
import { backoff, now, PAUSE_MS } from "./connector.js";
import { canPass, invalidArgument, UNAUTHENTICATED, ZetcdError } from "./errors.js";
import { Lease } from "./lease.js";
import type { Leadership } from "./lock.js";
import { messageOf } from "./log.js";
import { bytesOf } from "./requests.js";
import type { Bytes } from "./schema.js";
import type { Session } from "./session.js";
import { FailureLog } from "./warnings.js";

const TTL_SECONDS = 20;
const GRACE_SHARE = 1 / 5;

export interface LeadOptions {
  /** The value that observers of the election see. Empty by default. */
  readonly value?: Bytes;
  /** Number of seconds after which another process leads if this one dies. Defaults to 20. */
  readonly ttl?: number;
  /**
   * Number of seconds that the function has to end before the lease can expire. It must be less than half of `ttl`, and
   * defaults to a fifth.
   */
  readonly grace?: number;
  /** Aborting this signal cancels the function. Once it has ended, `lead` resigns and rejects with the reason. */
  readonly signal?: AbortSignal;
}

/** The work of a leader. It must end soon after `signal` is aborted. */
export type LeaderWork<Result> = (signal: AbortSignal, leadership: Leadership) => Result | PromiseLike<Result>;

/** One call of `Client.lead`. */
export class Candidate<Result> {
  readonly #context: Context;
  readonly #session: Session;
  readonly #name: Buffer;
  readonly #work: LeaderWork<Result>;
  readonly #value: Buffer;
  readonly #ttl: number;
  readonly #grace: number | undefined;
  /** Aborted when the caller cancels or the client is closed. */
  readonly #life: AbortSignal;
  readonly #failureLog: FailureLog;
  /** Number of attempts that have failed since the function last ran. */
  #failures = 0;
  /** The lease of the latest campaign. */
  #lease: Lease | undefined;

  constructor(context: Context, session: Session, name: Bytes, work: LeaderWork<Result>, options: LeadOptions) {
    const { value = "", ttl = TTL_SECONDS, grace, signal } = only("lead", options, ["value", "ttl", "grace", "signal"]);
    callable("lead", work);
    if (grace !== undefined && !(typeof grace === "number" && grace >= 0 && grace < ttl / 2)) {
      throw invalidArgument(`grace ${grace}: expected at least 0 and less than ${ttl / 2} seconds, half of the ttl`);
    }
    this.#context = context;
    this.#session = session;
    this.#name = bytesOf(name);
    this.#failureLog = new FailureLog(context.settings, "campaigning again", { election: this.#name.toString() });
    this.#work = work;
    this.#value = bytesOf(value);
    this.#ttl = ttl;
    this.#grace = grace;
    this.#life = AbortSignal.any([...(signal ? [signal] : []), context.closed]);
  }

  async run(): Promise<Result> {
    for (;;) {
      let outcome: PromiseSettledResult<Result>;
      try {
        outcome = await this.#attempt();
      } catch (error) {
        this.#life.throwIfAborted();
        if (!this.#canPass(error)) throw error;
        this.#failureLog.record(error);
        await pause(backoff(PAUSE_MS, this.#failures++), this.#life);
        continue;
      }
      if (outcome.status === "rejected") throw outcome.reason;
      return outcome.value;
    }
  }

  /** Campaigns with a new lease. Resolves to the function's outcome, or rejects with what prevented or canceled it. */
  async #attempt(): Promise<PromiseSettledResult<Result>> {
    const { client, settings } = this.#context;
    // The key of a lease that an outage has left behind would block the election for another TTL.
    await this.#lease?.revoke({ signal: this.#life });
    const lease = (this.#lease = await Lease.grant(this.#context, this.#ttl, { signal: this.#life }));
    let leadership: Leadership | undefined;
    try {
      leadership = await client.campaign(this.#name, this.#value, { lease, signal: this.#life });
      return await this.#serve(lease, leadership);
    } finally {
      // The key is deleted on its own, because a put may have detached it.
      const signal = AbortSignal.timeout(Math.ceil(settings.timeout));
      await leadership?.release({ signal }).catch(() => undefined);
      await lease.revoke({ signal }).catch(() => undefined);
    }
  }

  async #serve(lease: Lease, leadership: Leadership): Promise<PromiseSettledResult<Result>> {
    const term = new AbortController();
    const signal = AbortSignal.any([this.#life, lease.signal, term.signal]);
    void this.#guardLease(lease, term, signal);
    signal.throwIfAborted();
    this.#guardKey(leadership, signal).catch((error: unknown) => {
      term.abort(error);
    });
    this.#failures = 0;
    this.#failureLog.reset();
    lease.persist();
    const warn = (): void => {
      this.#warn("the lease may have expired before the leader's function ended", lease.signal.reason ?? expiring());
    };
    const forget = onAbort(lease.signal, warn);
    try {
      const [outcome] = await Promise.allSettled([Promise.try(this.#work, signal, leadership)]);
      // The function may have blocked the event loop, and with it the lease's timer.
      if (lease.isLost && !lease.signal.aborted) warn();
      if (signal.aborted && outcome.status === "rejected" && !isEcho(outcome.reason, signal)) {
        this.#warn("the leader's function failed after its cancellation", outcome.reason);
      }
      signal.throwIfAborted();
      return outcome;
    } finally {
      forget();
      term.abort(notLeader("the function has ended"));
    }
  }

  /** Aborts `term` once the lease is certain for no more than the grace. If that is so now, it does not wait. */
  async #guardLease(lease: Lease, term: AbortController, stop: AbortSignal): Promise<void> {
    const grace = (this.#grace ?? lease.ttl * GRACE_SHARE) * 1000;
    for (let left; (left = lease.expiry - grace - now()) > 0;) {
      if (!(await pause(left, stop))) return;
    }
    term.abort(expiring());
  }

  /** Rejects once the leader's key is gone or cannot be watched, or once `stop` is aborted. */
  async #guardKey({ key, fencingToken }: Leadership, stop: AbortSignal): Promise<never> {
    const { client } = this.#context;
    for (let failures = 0; ; await pause(backoff(PAUSE_MS, failures++), stop)) {
      // Each session reads the key again, because a restore can reuse the revisions from which a watch would resume.
      const signal = AbortSignal.any([stop, this.#session.ending]);
      try {
        const { header, kvs } = await client.range(key, { signal });
        if (kvs[0]?.createRevision !== fencingToken) break;
        const options = { startRevision: header.revision + 1n, filters: ["NOPUT"], signal } as const;
        using watch = await client.watch(key, options);
        failures = 0;
        if (!(await watch[Symbol.asyncIterator]().next()).done) break;
      } catch (error) {
        stop.throwIfAborted();
        if (!signal.aborted && !this.#canPass(error)) throw error;
      }
    }
    throw notLeader("the leader's key is gone");
  }

  #canPass(error: unknown): boolean {
    if (!(error instanceof ZetcdError)) return false;
    // A client without a password cannot replace its token.
    if (error.code === UNAUTHENTICATED || error.reason === "AuthOldRevision") return this.#session.login.hasUser;
    return canPass(error);
  }

  #warn(message: string, error: unknown): void {
    this.#context.settings.log("warn", message, { election: this.#name.toString(), error: messageOf(error) });
  }
}

/** Returns whether `error` only reports the abort of `signal`. Node.js wraps the reason in an AbortError. */
function isEcho(error: unknown, signal: AbortSignal): boolean {
  return error === signal.reason || (error instanceof Error && error.cause === signal.reason);
}

function expiring(): ZetcdError {
  return notLeader("the lease was not renewed in time");
}

function notLeader(why: string): ZetcdError {
  return new ZetcdError("ElectionNotLeader", `election: not leader: ${why}`);
}
