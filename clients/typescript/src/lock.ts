/**
 * Locks and elections, based on etcd's recipes. Each contender creates the key `name/<lease id in hex>`, and the
 * contender with the oldest key holds the lock. Each waiter watches only the key immediately ahead of its own.
 */
import { pause, unlessAborted } from "./abort.js";
import { only } from "./arguments.js";
import { Claim, Cleanup, type Context } from "./claim.js";
import type { Client, WatchOptions } from "./client.js";
import { invalidArgument, WatchCompactedError, ZetcdError } from "./errors.js";
import { Lease } from "./lease.js";
import type { Compare, KeyValue, TxnResponse } from "./messages.js";
import { CALL_OPTIONS, milliseconds, split, type CallOptions, type Settings } from "./options.js";
import { bytesOf, compare, op, type Txn } from "./requests.js";
import type { Bytes } from "./schema.js";
import { FailureLog, warnOfStranger } from "./warnings.js";

const TTL_SECONDS = 60;
/** Number of times a transaction is attempted before an unknown outcome is reported to the caller. */
const ATTEMPTS = 3;
/**
 * How long a contender waits for its key to be deleted after giving up, in milliseconds. After that, the deletion
 * continues in the background.
 */
const LEAVE_MS = 1000;
/** Delay in milliseconds before a contender retries after an error. */
const RETRY_MS = 500;
const OLDEST = { prefix: true, limit: 1, sortOrder: "ASCEND", sortTarget: "CREATE" } as const;
const YOUNGEST = { ...OLDEST, sortOrder: "DESCEND" } as const;

export interface LockOptions {
  /** Number of seconds after which the lock is released if this process dies. Defaults to 60. */
  readonly ttl?: number;
  /**
   * An existing lease to use instead of creating one. Attempts that share both a lease and a name run one at a time.
   */
  readonly lease?: Lease;
  /** How long to wait for the lock, in milliseconds. By default, there is no limit. */
  readonly timeout?: number;
  /** A signal that cancels the wait. */
  readonly signal?: AbortSignal;
}

/** A lock held by this process. */
export class Lock {
  /** The key that represents this owner. */
  readonly key: Buffer;
  /** Increases with each new owner of the lock, so that a storage system can reject requests from a former owner. */
  readonly fencingToken: bigint;
  protected readonly lease: Lease;
  protected readonly client: Client;
  readonly #contender: Contender;
  #isReleased = false;

  constructor(contender: Contender, fencingToken: bigint) {
    this.#contender = contender;
    this.client = contender.context.client;
    this.key = contender.key;
    this.lease = contender.lease;
    this.fencingToken = fencingToken;
  }

  /** A signal that is aborted once the lock may have passed to another owner. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /**
   * Whether the lock is still held. The check is local, so it does not detect that another client has deleted the key.
   */
  get isHeld(): boolean {
    return !this.#isReleased && !this.lease.isLost;
  }

  /**
   * Returns a comparison that succeeds only while the lock is held. Use it to guard a transaction:
   * `txn({ if: [lock.isOwner()], … })`.
   */
  isOwner(): Compare {
    return compare.createRevision(this.key, "=", this.fencingToken);
  }

  /**
   * Releases the lock. If this fails, the client keeps trying for as long as the lease is alive, and calling the method
   * again waits for that pending release.
   */
  async release(options: CallOptions = {}): Promise<void> {
    const { timeout = this.#contender.context.settings.timeout, signal } = only("release", options, CALL_OPTIONS);
    const patience = milliseconds("timeout", timeout);
    this.#isReleased = true;
    // Ignore the lock's own signal, which the release itself may abort.
    await unlessAborted(this.#contender.leave(patience), signal === this.signal ? undefined : signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}

/** The leadership held by the winner of an election. Call `release` to resign. */
export class Leadership extends Lock {
  /** Updates the value that observers see for the leader. Fails if this process is no longer the leader. */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    const write = op.put(this.key, value, { lease: this.lease.id });
    const { succeeded } = await transact(this.client, { if: [this.isOwner()], then: [write] }, options);
    if (!succeeded) throw new ZetcdError("ElectionNotLeader", "election: not leader", { number: 70 });
  }
}

/** A single attempt to acquire a lock or win an election. */
export class Contender {
  readonly key: Buffer;
  readonly #client: Client;
  readonly #prefix: Buffer;
  #claim: Claim | undefined;
  /** The key's create revision, or 0 if it is not known yet. */
  #token = 0n;
  #cleanup: Cleanup | undefined;

  private constructor(
    readonly context: Context,
    prefix: Buffer,
    readonly lease: Lease,
    readonly ownsLease: boolean,
    /** The caller's signal, and the deadline on the `performance.now()` clock. */
    readonly patience: { readonly signal: AbortSignal | undefined; readonly deadline: number | undefined },
  ) {
    this.#client = context.client;
    this.#prefix = prefix;
    this.key = this.#keyOf(lease.id);
  }

  static async enter(context: Context, name: Bytes, options: LockOptions): Promise<Contender> {
    const [{ ttl, lease }, patience] = split("lock", options, ["ttl", "lease"]);
    if (lease !== undefined && !(lease instanceof Lease)) {
      throw invalidArgument("lease: expected what client.lease() returns");
    }
    if (lease !== undefined && ttl !== undefined) {
      throw invalidArgument("a lease has its own ttl; pass only one of them");
    }
    const { timeout, signal } = patience;
    const deadline = timeout === undefined ? undefined : performance.now() + milliseconds("timeout", timeout);
    const prefix = prefixOf(name);
    signal?.throwIfAborted();
    const own = lease ?? (await context.client.lease(ttl ?? TTL_SECONDS, patience));
    return new Contender(context, prefix, own, lease === undefined, { signal, deadline });
  }

  /**
   * Waits until the lock is acquired and returns the fencing token. If `isPatient` is false and the lock has another
   * owner, returns undefined instead of waiting.
   */
  async win(value: Bytes, isPatient: boolean): Promise<bigint | undefined> {
    const { signal: given, deadline } = this.patience;
    const late = new AbortController();
    const giveUp = (): void => {
      late.abort(new ZetcdError("DeadlineExceeded", "the lock was not acquired in time", { code: 4, retryable: true }));
    };
    const timer = deadline === undefined ? undefined : setTimeout(giveUp, Math.max(deadline - performance.now(), 1));
    const signal = AbortSignal.any([...(given ? [given] : []), this.lease.signal, late.signal]);
    let isOwner = false;
    try {
      this.#claim = await Claim.take(this.context, this, isPatient, signal);
      if (this.#claim === undefined) return undefined;
      const isFirst = await this.#enqueue(value, this.#claim, signal);
      if (!isFirst && !isPatient) return undefined;
      if (!isFirst) await this.#waitForOthers(signal);
      if (this.lease.isLost) throw expired();
      isOwner = true;
      return this.#token;
    } finally {
      clearTimeout(timer);
      // Leave the queue, so that other contenders do not wait behind an abandoned attempt.
      if (!isOwner) await this.leave(LEAVE_MS).catch(() => undefined);
    }
  }

  /**
   * Deletes the key. If that takes longer than `timeout` milliseconds, the call fails but the deletion continues in the
   * background.
   */
  async leave(timeout: number): Promise<void> {
    this.#cleanup ??= this.ownsLease ? this.#revoke() : this.#claim?.leave(this.#token);
    if (this.#cleanup === undefined || (await this.#cleanup.wait(timeout)) || this.lease.isGone) return;
    // Delete the key directly, because background cleanup has stopped and the lease may still exist in the cluster
    // for a short time.
    if (this.#token === 0n) return;
    await this.#claim?.remove({ token: this.#token }, { timeout }).catch((error: unknown) => {
      if (!(error instanceof ZetcdError)) throw error;
      // The background cleanup may have deleted the key.
      throw new ZetcdError(error.reason, error.message, { code: error.code, number: error.number, outcome: "unknown" });
    });
  }

  /** Revokes the contender's private lease. This deletes the key and prevents a delayed request from recreating it. */
  #revoke(): Cleanup {
    const expiry = performance.now() + this.lease.ttl * 1000;
    const isOver = (): boolean => performance.now() >= expiry;
    return new Cleanup(this.context.settings, this.key, () => this.lease.revoke(), isOver);
  }

  /** Creates the key and returns whether it is the oldest key in the queue. */
  async #enqueue(value: Bytes, claim: Claim, signal: AbortSignal): Promise<boolean> {
    const { key, lease } = this;
    const oldest = op.get(this.#prefix, OLDEST);
    const write = op.put(key, value, { lease: lease.id });
    const txn = { if: [compare.createRevision(key, "=", 0)], then: [write, oldest], else: [op.get(key), oldest] };
    const response = await transact(this.#client, txn, { signal }, claim.doubt);
    // The key may already exist if an earlier attempt had an unknown outcome.
    const found = response.succeeded ? undefined : firstOf(response, 0);
    if (!response.succeeded && found === undefined) {
      claim.doubt();
      throw new ZetcdError("BadFrame", "the answer of the server lacks the key");
    }
    this.#token = found?.createRevision ?? response.header.revision;
    if (found?.value.equals(bytesOf(value)) === false) {
      const rewrite = { if: [compare.createRevision(key, "=", this.#token)], then: [write] };
      if (!(await transact(this.#client, rewrite, { signal })).succeeded) throw expired();
    }
    const first = firstOf(response, 1);
    if (first?.createRevision === this.#token) return true;
    if (first !== undefined) warnIfStranger(this.context.settings, this.#prefix, first);
    return false;
  }

  /** Waits until all older keys have been deleted. The wait continues through cluster outages. */
  async #waitForOthers(signal: AbortSignal): Promise<void> {
    const earlier = { ...YOUNGEST, signal, maxCreateRevision: this.#token - 1n };
    const failureLog = new FailureLog(this.context.settings, "queue not read", { key: this.key.toString() });
    for (;;) {
      try {
        const { header, kvs } = await this.#client.range(this.#prefix, earlier);
        failureLog.reset();
        if (kvs[0] !== undefined) await this.#deleted(kvs[0], header.revision, { signal });
        else if ((await this.#client.get(this.key, { signal }))?.createRevision === this.#token) return;
        else throw expired();
      } catch (error) {
        signal.throwIfAborted();
        if (!(error instanceof ZetcdError) || !error.retryable) throw error;
        failureLog.record(error);
        await pause(RETRY_MS, signal);
      }
    }
  }

  #keyOf(leaseId: bigint): Buffer {
    return contenderKey(this.#prefix, leaseId);
  }

  async #deleted(ahead: KeyValue, revision: bigint, end: CallOptions): Promise<void> {
    warnIfStranger(this.context.settings, this.#prefix, ahead);
    const options = { ...end, startRevision: revision + 1n, filters: ["NOPUT"], progressNotify: true } as const;
    try {
      for await (const _ of await this.#client.watch(ahead.key, options)) return;
    } catch (error) {
      // After a compaction, return so that the caller rechecks the queue.
      if (!(error instanceof WatchCompactedError)) throw error;
    }
  }
}

function contenderKey(prefix: Buffer, leaseId: bigint): Buffer {
  return Buffer.concat([prefix, Buffer.from(leaseId.toString(16))]);
}

/** A key that is no contender's still counts, as in etcd's recipes. */
function warnIfStranger(settings: Settings, prefix: Buffer, { key, lease }: KeyValue): void {
  if (key.equals(contenderKey(prefix, lease))) return;
  warnOfStranger(settings, prefix.subarray(0, -1).toString(), key.toString());
}

/** Returns the leader's key and value, or undefined if there is no leader. */
export async function findLeader(context: Context, name: Bytes, options: CallOptions): Promise<KeyValue | undefined> {
  const prefix = prefixOf(name);
  const [leader] = (await context.client.range(prefix, { ...OLDEST, ...options })).kvs;
  if (leader !== undefined) warnIfStranger(context.settings, prefix, leader);
  return leader;
}

/**
 * Yields the current leader's key, and yields again whenever the leader or its value changes. Yields undefined when
 * there is no leader.
 */
export async function* observe(
  client: Client,
  name: Bytes,
  options: CallOptions,
): AsyncGenerator<KeyValue | undefined, undefined> {
  const prefix = prefixOf(name);
  let last: KeyValue | undefined | null = null;
  for (;;) {
    try {
      const { header, kvs } = await client.range(prefix, { ...OLDEST, ...options });
      const [leader] = kvs;
      if (last === null || leader?.modRevision !== last?.modRevision) yield leader;
      last = leader;
      const next: WatchOptions = {
        ...options,
        startRevision: header.revision + 1n,
        progressNotify: true,
        prefix: leader === undefined,
      };
      for await (const { type, kv } of await client.watch(leader?.key ?? prefix, next)) {
        if (type === "DELETE" || leader === undefined) break;
        last = kv;
        yield kv;
      }
    } catch (error) {
      if (error instanceof ZetcdError && error.reason === "ClientClosed") return undefined;
      // After a compaction, start over by reading the current leader.
      if (!(error instanceof WatchCompactedError)) throw error;
    }
  }
}

/**
 * Runs a lock or election transaction, retrying if its outcome is unknown. This is safe because each transaction is
 * guarded by a comparison that makes it idempotent. `doubt` is called whenever an attempt may still be executed
 * later.
 */
async function transact(client: Client, txn: Txn, options: CallOptions = {}, doubt?: () => void): Promise<TxnResponse> {
  let unknown: ZetcdError | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await client.txn(txn, options);
    } catch (error) {
      // An abort reason does not indicate whether the request was sent, so assume that it was.
      const isAborted = options.signal?.aborted === true;
      if (isAborted || (error instanceof ZetcdError && error.outcome === "unknown")) doubt?.();
      if (isAborted || !(error instanceof ZetcdError)) throw error;
      // Regardless of how this attempt failed, an earlier attempt may have been applied.
      if (error.outcome === "none" || attempt === ATTEMPTS) throw unknown ?? error;
      unknown = error;
    }
  }
}

function expired(): ZetcdError {
  return new ZetcdError("MutexSessionExpired", "the lease ended while waiting");
}

function firstOf({ responses }: TxnResponse, index: number): KeyValue | undefined {
  const response = responses[index];
  return response?.kind === "RangeResponse" ? response.kvs[0] : undefined;
}

function prefixOf(name: Bytes): Buffer {
  return Buffer.concat([bytesOf(name), Buffer.from("/")]);
}
