/**
 * Responsible for locks and elections, which are etcd's recipes: everybody who wants a name has the key
 * `name/<lease id in hex>`, and whoever has the oldest key owns the name. Each waits for the key before its own only.
 */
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
const OLDEST = { prefix: true, limit: 1, sortOrder: "ASCEND", sortTarget: "CREATE" } as const;
const YOUNGEST = { ...OLDEST, sortOrder: "DESCEND" } as const;

export interface LockOptions {
  /** Seconds until the name is free if this process dies; 60. */
  readonly ttl?: number;
  /** A lease to hold it with, instead of one of its own. One lease can own a name only once. */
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
  readonly #ownsLease: boolean;
  #isReleased = false;

  constructor(client: Client, contender: Contender, fencingToken: bigint) {
    this.client = client;
    this.key = contender.key;
    this.lease = contender.lease;
    this.#ownsLease = contender.ownsLease;
    this.fencingToken = fencingToken;
  }

  /** Aborted once the name may belong to somebody else. */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** Whether it is still owned, as far as this process can know. */
  get isHeld(): boolean {
    return !this.#isReleased && !this.lease.isLost;
  }

  /** Lets the next one have it. */
  async release(): Promise<void> {
    if (this.#isReleased) return;
    if (this.#ownsLease) await this.lease.revoke();
    else await transact(this.client, { if: [this.isOwn], then: [op.delete(this.key)] });
    this.#isReleased = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  protected get isOwn(): Compare {
    return compare.createRevision(this.key, "=", this.fencingToken);
  }
}

/** A won election; `release` resigns. */
export class Leadership extends Lock {
  /** Says something else to those who look for the leader; fails if this process does not lead any more. */
  async proclaim(value: Bytes): Promise<void> {
    const write = op.put(this.key, value, { lease: this.lease.id });
    const { succeeded } = await transact(this.client, { if: [this.isOwn], then: [write] });
    if (!succeeded) throw new ZetcdError("ElectionNotLeader", "election: not leader", { number: 70 });
  }
}

/** Who wants to own a name. */
export class Contender {
  readonly key: Buffer;
  readonly #client: Client;
  readonly #prefix: Buffer;

  private constructor(
    client: Client,
    name: Bytes,
    readonly lease: Lease,
    readonly ownsLease: boolean,
  ) {
    this.#client = client;
    this.#prefix = prefixOf(name);
    this.key = Buffer.concat([this.#prefix, Buffer.from(lease.id.toString(16))]);
  }

  static async enter(
    client: Client,
    name: Bytes,
    { ttl = TTL_SECONDS, lease, signal }: LockOptions,
  ): Promise<Contender> {
    signal?.throwIfAborted();
    return new Contender(client, name, lease ?? (await client.lease(ttl)), lease === undefined);
  }

  /**
   * Waits until the name is owned; returns the fencing token. Without `isPatient` it waits for nobody, and returns
   * undefined if somebody else owns the name.
   */
  async win(value: Bytes, isPatient: boolean, signal?: AbortSignal): Promise<bigint | undefined> {
    const end = { signal: AbortSignal.any(signal === undefined ? [this.lease.signal] : [signal, this.lease.signal]) };
    try {
      const { token, isFirst } = await this.#enqueue(value, end);
      if (isFirst) return token;
      if (isPatient) {
        await this.#waitForOthers(token, end);
        return token;
      }
    } catch (error) {
      // Nobody must wait for a contender that does not want it any more.
      await this.#leave().catch(() => undefined);
      throw error;
    }
    await this.#leave();
    return undefined;
  }

  async #leave(): Promise<void> {
    if (this.ownsLease) await this.lease.revoke();
    else await transact(this.#client, { then: [op.delete(this.key)] });
  }

  async #enqueue(value: Bytes, end: CallOptions): Promise<{ token: bigint; isFirst: boolean }> {
    const { key, lease } = this;
    const oldest = op.get(this.#prefix, OLDEST);
    const write = op.put(key, value, { lease: lease.id });
    const isNew = compare.createRevision(key, "=", 0);
    // After an unknown outcome the key may be there already.
    const response = await transact(
      this.#client,
      { if: [isNew], then: [write, oldest], else: [op.get(key), oldest, write] },
      end,
    );
    const token = response.succeeded ? response.header.revision : firstOf(response, 0)?.createRevision;
    if (token === undefined) throw new ZetcdError("BadFrame", "the answer of the server lacks the key");
    return { token, isFirst: firstOf(response, 1)?.createRevision === token };
  }

  async #waitForOthers(token: bigint, end: CallOptions): Promise<void> {
    const earlier = { ...YOUNGEST, ...end, maxCreateRevision: token - 1n };
    for (;;) {
      const { header, kvs } = await this.#client.range(this.#prefix, earlier);
      const [last] = kvs;
      if (last === undefined) break;
      await this.#deleted(last.key, header.revision, end);
    }
    const own = await this.#client.get(this.key, end);
    if (own?.createRevision !== token) throw new ZetcdError("MutexSessionExpired", "the lease ended while waiting");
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
 * doing it twice is doing it once. That is the one exception to the rule that no mutation is repeated.
 */
async function transact(client: Client, txn: Txn, options: CallOptions = {}): Promise<TxnResponse> {
  let unknown: ZetcdError | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await client.txn(txn, options);
    } catch (error) {
      if (!(error instanceof ZetcdError)) throw error;
      // Whatever this attempt fails with, an earlier one may have happened.
      if (error.outcome === "none" || attempt === ATTEMPTS) throw unknown ?? error;
      unknown = error;
    }
  }
}

function firstOf({ responses }: TxnResponse, index: number): KeyValue | undefined {
  const response = responses[index];
  return response?.kind === "RangeResponse" ? response.kvs[0] : undefined;
}

function prefixOf(name: Bytes): Buffer {
  return Buffer.concat([bytesOf(name), Buffer.from("/")]);
}
