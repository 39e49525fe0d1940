/** The calls that a user makes. */
import { onAbort } from "./abort.js";
import { Call } from "./call.js";
import type { Context } from "./claim.js";
import { Dialer } from "./connection.js";
import { now } from "./connector.js";
import { Lease } from "./lease.js";
import { Contender, findLeader, Leadership, Lock, observe, type LockOptions } from "./lock.js";
import type {
  DeleteRangeResponse,
  KeyValue,
  PutResponse,
  PutTTLResponse,
  RangeResponse,
  Request,
  Responses,
  TxnResponse,
  WatchCreateRequest,
} from "./messages.js";
import { milliseconds, settingsOf, type CallOptions, type ClientOptions, type Settings } from "./options.js";
import {
  keysOf,
  op,
  type DeleteOptions,
  type GetOptions,
  type KeyRange,
  type PutOptions,
  type Txn,
} from "./requests.js";
import type { Bytes } from "./schema.js";
import { Session } from "./session.js";
import { Watch } from "./watch.js";

/** Milliseconds between two looks at whether a watched member has a leader. */
const LEADER_CHECK_MS = 3000;

export interface WatchOptions
  extends
    KeyRange,
    CallOptions,
    Omit<WatchCreateRequest, "kind" | "streamId" | "watchId" | "key" | "rangeEnd" | "fragment"> {
  /**
   * Looks every 3 s whether the member has a leader, and goes on with another member if not. Without it a watch on a
   * member that was cut off is silent until the member is back.
   */
  readonly requireLeader?: boolean;
}

/**
 * A client of a cluster. It connects with the first call, and goes on with another member when one is lost.
 * Keys and values are given as text or bytes, and returned as `Buffer`; 64-bit numbers are returned as `bigint`.
 * Every call fails with a `ZetcdError`, which says whether a change may have happened.
 */
export class Client {
  readonly #settings: Settings;
  readonly #session: Session;
  readonly #context: Context;

  constructor(options: ClientOptions | string = {}) {
    this.#settings = settingsOf(typeof options === "string" ? { endpoints: options } : options);
    this.#session = new Session(this.#settings, new Dialer(this.#settings.keys));
    const missedFences = (): number => this.#session.fence.missed;
    this.#context = { client: this, settings: this.#settings, leases: new Map(), missedFences };
  }

  /** The member in use, or the last one. */
  get endpoint(): string {
    return this.#session.connector.endpoint;
  }

  /** Id of the cluster; undefined before the first answer. */
  get clusterId(): bigint | undefined {
    return this.#session.connector.welcome?.clusterId;
  }

  /**
   * Whether a write with an unknown outcome is fenced: it has happened before the client's next write or linearizable
   * read, or it never will. That needs zetcd 0.3.0 on every member. False until the client has connected.
   */
  get hasFence(): boolean {
    return this.#session.fence.isAvailable;
  }

  /** One key, or undefined if it does not exist. */
  async get(key: Bytes, options: GetOptions & CallOptions = {}): Promise<KeyValue | undefined> {
    return (await this.call(op.get(key, options), options)).kvs[0];
  }

  /** The keys of a range, and the revision that they show. */
  async range(key: Bytes, options: GetOptions & KeyRange & CallOptions = {}): Promise<RangeResponse> {
    return this.call(op.get(key, options), options);
  }

  async put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<PutResponse> {
    return this.call(op.put(key, value, options), options);
  }

  /** Writes a key that is deleted after `ttl` seconds, unless it is written again. */
  async putWithTtl(key: Bytes, value: Bytes, ttl: number, options: CallOptions = {}): Promise<PutTTLResponse> {
    return this.call({ kind: "PutTTLRequest", key, value, ttl }, options);
  }

  async delete(key: Bytes, options: DeleteOptions & KeyRange & CallOptions = {}): Promise<DeleteRangeResponse> {
    return this.call(op.delete(key, options), options);
  }

  async txn(txn: Txn, options: CallOptions = {}): Promise<TxnResponse> {
    return this.call(op.txn(txn), options);
  }

  /** Begins a watch; resolves once the server has it, so that every later change is seen. */
  async watch(key: Bytes, options: WatchOptions = {}): Promise<Watch> {
    const { timeout = this.#settings.timeout, signal, requireLeader = false, prefix, rangeEnd, ...rest } = options;
    const range = keysOf(key, { ...(prefix && { prefix }), ...(rangeEnd !== undefined && { rangeEnd }) });
    const request = { ...rest, kind: "WatchCreateRequest", ...range, fragment: true } as const;
    const patience = { timeout: milliseconds("timeout", timeout), ...(signal && { signal }) };
    const watch = await Watch.open(this.#session, request, patience);
    if (requireLeader) this.#guard(watch);
    return watch;
  }

  /** Grants a lease and renews it until it is revoked. */
  lease(ttl: number, options: CallOptions = {}): Promise<Lease> {
    return Lease.grant(this.#context, ttl, options);
  }

  /** Waits until this process owns `name`. */
  async lock(name: Bytes, options: LockOptions = {}): Promise<Lock> {
    const contender = await Contender.enter(this.#context, name, options);
    return new Lock(contender, (await contender.win("", true, options.signal)) ?? 0n);
  }

  /** Owns `name` if nobody else does; otherwise undefined. */
  async tryLock(name: Bytes, options: LockOptions = {}): Promise<Lock | undefined> {
    const contender = await Contender.enter(this.#context, name, options);
    const token = await contender.win("", false, options.signal);
    return token === undefined ? undefined : new Lock(contender, token);
  }

  /** Waits until this process leads the election `name`; `value` is what it says to others. */
  async campaign(name: Bytes, value: Bytes, options: LockOptions = {}): Promise<Leadership> {
    const contender = await Contender.enter(this.#context, name, options);
    return new Leadership(contender, (await contender.win(value, true, options.signal)) ?? 0n);
  }

  /** The leader of an election, with what it says; undefined if nobody leads. */
  leader(name: Bytes, options: CallOptions = {}): Promise<KeyValue | undefined> {
    return findLeader(this, name, options);
  }

  /** The leader of an election, now and whenever it or what it says changes; undefined while nobody leads. */
  observe(name: Bytes, options: CallOptions = {}): AsyncGenerator<KeyValue | undefined, undefined> {
    return observe(this, name, options);
  }

  /** Any request of the protocol, such as `{ kind: "MemberListRequest" }`. */
  call<R extends Request>(request: R, options: CallOptions = {}): Promise<Responses[R["kind"]]> {
    return new Promise((resolve, reject) => {
      const { timeout = this.#settings.timeout, signal } = options;
      signal?.throwIfAborted();
      const deadline = now() + milliseconds("timeout", timeout);
      const call = new Call(
        request,
        deadline,
        (response) => {
          forget();
          resolve(response as unknown as Responses[R["kind"]]);
        },
        (reason) => {
          forget();
          reject(reason);
        },
      );
      if (request.kind === "LeaseRevokeRequest") {
        this.#context.leases.get(BigInt(request.id))?.end("the lease was revoked");
      }
      const forget = onAbort(signal, () => {
        this.#session.cancel(call);
        reject(signal?.reason);
      });
      this.#session.submit(call);
    });
  }

  /** Ends the session. Calls without an answer fail, watches end. Writes that are not fenced by then may still happen. */
  close(): void {
    this.#session.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #guard(watch: Watch): void {
    let leaderless = 0;
    const timer = setInterval(() => {
      if (watch.isClosed) {
        clearInterval(timer);
        return;
      }
      this.call({ kind: "StatusRequest" }, { timeout: LEADER_CHECK_MS }).then(
        ({ leader }) => {
          leaderless = leader === 0n ? leaderless + 1 : 0;
          if (leaderless >= 2) this.#session.leave("it has no leader");
        },
        // A member that does not answer is left for other reasons.
        () => undefined,
      );
    }, LEADER_CHECK_MS).unref();
  }
}
