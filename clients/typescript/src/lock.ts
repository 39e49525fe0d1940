/**
 * Locks and elections, which are etcd's recipes: everybody who wants a name has the key
 * `name/<lease id in hex>`, and whoever has the oldest key owns the name. Each waits for the key before its own only.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { Claim, Cleanup, type Context } from "./claim.js";
import type { Client, WatchOptions } from "./client.js";
import { WatchCompactedError, ZetcdError } from "./errors.js";
import type { Lease } from "./lease.js";
import type { Compare, KeyValue, TxnResponse } from "./messages.js";
import type { CallOptions } from "./options.js";
import { bytesOf, compare, op, type Txn } from "./requests.js";
import type { Bytes } from "./schema.js";

const TTL_SECONDS = 60;
/** Times that a transaction is carried out before its caller hears that the outcome is unknown. */
const ATTEMPTS = 3;
/** Milliseconds that a contender that gives up waits for the deletion of its key, which then continues by itself. */
const LEAVE_MS = 1000;
/** Milliseconds before a contender asks again after an error. */
const RETRY_MS = 500;
const OLDEST = { prefix: true, limit: 1, sortOrder: "ASCEND", sortTarget: "CREATE" } as const;
const YOUNGEST = { ...OLDEST, sortOrder: "DESCEND" } as const;

export interface LockOptions {
  /** Seconds until the name is free if this process dies; 60. */
  readonly ttl?: number;
  /** A lease to hold it with, instead of one of its own. Its attempts for one name take turns. */
  readonly lease?: Lease;
  /** Ends the waiting. */
  readonly signal?: AbortSignal;
}

/** A name that this process owns. */
export class Lock {
  /** The key that stands for the owner. */
  readonly key: Buffer;
  /** Grows with every owner of the name, so that storage can refuse one that was overtaken. */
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

  /** Aborted once the name may belong to somebody else. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** Whether it is still owned. Nothing is sent, so it does not notice that somebody else has deleted the key. */
  get isHeld(): boolean {
    return !this.#isReleased && !this.lease.isLost;
  }

  /** The condition that it is still owned, for the transactions that it protects: `txn({ if: [lock.isOwner()], … })`. */
  isOwner(): Compare {
    return compare.createRevision(this.key, "=", this.fencingToken);
  }

  /** Lets the next one have it. If that fails, the client keeps trying while the lease lives; another call waits for that. */
  async release(): Promise<void> {
    this.#isReleased = true;
    await this.#contender.leave(this.#contender.context.settings.timeout);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}

/** A won election; `release` resigns. */
export class Leadership extends Lock {
  /** Says something else to those who look for the leader; fails if this process does not lead any more. */
  async proclaim(value: Bytes): Promise<void> {
    const write = op.put(this.key, value, { lease: this.lease.id });
    const { succeeded } = await transact(this.client, { if: [this.isOwner()], then: [write] });
    if (!succeeded) throw new ZetcdError("ElectionNotLeader", "election: not leader", { number: 70 });
  }
}

/** One attempt to own a name. */
export class Contender {
  readonly key: Buffer;
  readonly #client: Client;
  readonly #prefix: Buffer;
  #claim: Claim | undefined;
  /** Create revision of the key; 0 while it is unknown. */
  #token = 0n;
  #cleanup: Cleanup | undefined;

  private constructor(
    readonly context: Context,
    name: Bytes,
    readonly lease: Lease,
    readonly ownsLease: boolean,
  ) {
    this.#client = context.client;
    this.#prefix = prefixOf(name);
    this.key = Buffer.concat([this.#prefix, Buffer.from(lease.id.toString(16))]);
  }

  static async enter(
    context: Context,
    name: Bytes,
    { ttl = TTL_SECONDS, lease, signal }: LockOptions,
  ): Promise<Contender> {
    signal?.throwIfAborted();
    const own = lease ?? (await context.client.lease(ttl, signal ? { signal } : {}));
    return new Contender(context, name, own, lease === undefined);
  }

  /**
   * Waits until the name is owned; returns the fencing token. Without `isPatient` it waits for nobody, and returns
   * undefined if somebody else owns the name.
   */
  async win(value: Bytes, isPatient: boolean, given?: AbortSignal): Promise<bigint | undefined> {
    const signal = AbortSignal.any(given === undefined ? [this.lease.signal] : [given, this.lease.signal]);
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
      // Nobody must wait for a contender that does not want the name any more.
      if (!isOwner) await this.leave(LEAVE_MS).catch(() => undefined);
    }
  }

  /** Deletes the key; fails if that is not done within `timeout` milliseconds, and continues then. */
  async leave(timeout: number): Promise<void> {
    this.#cleanup ??= this.ownsLease ? this.#revoke() : this.#claim?.leave(this.#token);
    if (this.#cleanup === undefined || (await this.#cleanup.wait(timeout)) || this.lease.isGone) return;
    // Nothing runs in the background any more, and the cluster may have the lease a little longer.
    if (this.#token !== 0n) await this.#claim?.remove({ token: this.#token }, AbortSignal.timeout(timeout));
  }

  /** A lease of its own takes the key with it, also one that a late request would create. */
  #revoke(): Cleanup {
    const expiry = performance.now() + this.lease.ttl * 1000;
    const isOver = (): boolean => performance.now() >= expiry;
    return new Cleanup(this.context.settings, this.key, () => this.lease.revoke(), isOver);
  }

  /** Creates the key, and says whether it is the oldest. */
  async #enqueue(value: Bytes, claim: Claim, signal: AbortSignal): Promise<boolean> {
    const { key, lease } = this;
    const oldest = op.get(this.#prefix, OLDEST);
    const write = op.put(key, value, { lease: lease.id });
    const txn = { if: [compare.createRevision(key, "=", 0)], then: [write, oldest], else: [op.get(key), oldest] };
    const response = await transact(this.#client, txn, { signal }, claim.doubt);
    // After an unknown outcome the key may be there already.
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
    return firstOf(response, 1)?.createRevision === this.#token;
  }

  /** Returns once every older key is gone. An outage does not end the waiting. */
  async #waitForOthers(signal: AbortSignal): Promise<void> {
    const earlier = { ...YOUNGEST, signal, maxCreateRevision: this.#token - 1n };
    for (;;) {
      try {
        const { header, kvs } = await this.#client.range(this.#prefix, earlier);
        if (kvs[0] !== undefined) await this.#deleted(kvs[0].key, header.revision, { signal });
        else if ((await this.#client.get(this.key, { signal }))?.createRevision === this.#token) return;
        else throw expired();
      } catch (error) {
        if (!(error instanceof ZetcdError) || !error.retryable) throw error;
        await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
  }

  async #deleted(key: Buffer, revision: bigint, end: CallOptions): Promise<void> {
    const options = { ...end, startRevision: revision + 1n, filters: ["NOPUT"], progressNotify: true } as const;
    try {
      for await (const _ of await this.#client.watch(key, options)) return;
    } catch (error) {
      // Whoever waits looks again.
      if (!(error instanceof WatchCompactedError)) throw error;
    }
  }
}

/** The leader's key and what it says; undefined if nobody leads. */
export async function findLeader(client: Client, name: Bytes, options: CallOptions): Promise<KeyValue | undefined> {
  return (await client.range(prefixOf(name), { ...OLDEST, ...options })).kvs[0];
}

/** The leader's key, now and whenever it or what it says changes; undefined while nobody leads. */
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
      // Whoever observes looks again.
      if (!(error instanceof WatchCompactedError)) throw error;
    }
  }
}

/**
 * Carries out a transaction of these recipes, again if its outcome is unknown: each tests what it changes, so
 * doing it twice is doing it once. `doubt` is called whenever an attempt may still be executed.
 */
async function transact(client: Client, txn: Txn, options: CallOptions = {}, doubt?: () => void): Promise<TxnResponse> {
  let unknown: ZetcdError | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await client.txn(txn, options);
    } catch (error) {
      // The reason of a signal does not say whether the request was sent.
      const isAborted = options.signal?.aborted === true;
      if (isAborted || (error instanceof ZetcdError && error.outcome === "unknown")) doubt?.();
      if (isAborted || !(error instanceof ZetcdError)) throw error;
      // Whatever this attempt fails with, an earlier one may have happened.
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
