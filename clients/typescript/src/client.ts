/** The public client API. */
import { onAbort } from "./abort.js";
import { only, required } from "./arguments.js";
import { PrefixCache } from "./cache.js";
import { Call } from "./call.js";
import type { Context } from "./claim.js";
import { fieldsOf } from "./codec.js";
import { Dialer } from "./connection.js";
import { now } from "./connector.js";
import { withDirectory } from "./directory.js";
import { closed } from "./errors.js";
import { Candidate, type LeaderWork, type LeadOptions } from "./lead.js";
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
import {
  CALL_OPTIONS,
  CLIENT_OPTIONS,
  milliseconds,
  settingsOf,
  split,
  type CallOptions,
  type ClientOptions,
  type Settings,
} from "./options.js";
import { Registration, type RegisterOptions } from "./registration.js";
import {
  bytesOf,
  DELETE_OPTIONS,
  GET_OPTIONS,
  KEY_RANGE,
  op,
  PUT_OPTIONS,
  RANGE_OPTIONS,
  withKeys,
  type DeleteOptions,
  type GetOptions,
  type KeyRange,
  type PutOptions,
  type Txn,
} from "./requests.js";
import type { Bytes } from "./schema.js";
import { Session } from "./session.js";
import { Watch } from "./watch.js";

export type WatchOptions = KeyRange &
  CallOptions &
  Omit<WatchCreateRequest, "kind" | "streamId" | "watchId" | "key" | "rangeEnd" | "fragment">;

const WATCH_OPTIONS = [
  ...KEY_RANGE,
  ...fieldsOf("WatchCreateRequest", "streamId", "watchId", "key", "rangeEnd", "fragment"),
];

/**
 * A client for a zetcd cluster. It connects on the first call, and fails over to another member if the connection is
 * lost. Keys and values can be passed as strings or bytes, and are returned as `Buffer` objects. 64-bit integers are
 * returned as `bigint`. Failed calls reject with a `ZetcdError`, which indicates whether a write may have been
 * applied.
 */
export class Client {
  readonly #settings: Settings;
  readonly #session: Session;
  readonly #context: Context;
  readonly #closed = new AbortController();

  constructor(options: ClientOptions | string = {}) {
    this.#settings = settingsOf(typeof options === "string" ? { endpoints: options } : options);
    this.#session = new Session(this.#settings, new Dialer(this.#settings.keys));
    const missedFences = (): number => this.#session.fence.missed;
    this.#context = {
      client: this,
      settings: this.#settings,
      closed: this.#closed.signal,
      leases: new Map(),
      missedFences,
    };
  }

  /**
   * Creates a client from the directory that `zetcd grant` has written, with its endpoints, keys and login. `options`
   * take precedence over the directory.
   */
  static fromDirectory(path: string, options: ClientOptions = {}): Client {
    return new Client(withDirectory(path, only("fromDirectory", options, CLIENT_OPTIONS)));
  }

  /** The endpoint of the current or most recently used member. */
  get endpoint(): string {
    return this.#session.connector.endpoint;
  }

  /** The cluster id, or undefined until the first response has been received. */
  get clusterId(): bigint | undefined {
    return this.#session.connector.welcome?.clusterId;
  }

  /**
   * Whether writes with an unknown outcome are fenced. A fenced write is applied either before the client's next
   * write or linearizable read, or not at all. This is false until the client has connected.
   */
  get hasFence(): boolean {
    return this.#session.fence.isAvailable;
  }

  /** Reads a single key. Resolves to undefined if the key does not exist. */
  async get(key: Bytes, options: GetOptions & CallOptions = {}): Promise<KeyValue | undefined> {
    const [fields, patience] = split("get", options, GET_OPTIONS);
    return (await this.call(op.get(key, fields), patience)).kvs[0];
  }

  /** Reads a range of keys. The response includes the revision at which they were read. */
  async range(key: Bytes, options: GetOptions & KeyRange & CallOptions = {}): Promise<RangeResponse> {
    const [fields, patience] = split("range", options, RANGE_OPTIONS);
    return this.call(op.get(key, fields), patience);
  }

  async put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<PutResponse> {
    const [fields, patience] = split("put", options, PUT_OPTIONS);
    return this.call(op.put(key, value, fields), patience);
  }

  /** Writes a key that expires after `ttl` seconds unless it is written again. */
  async putWithTtl(key: Bytes, value: Bytes, ttl: number, options: CallOptions = {}): Promise<PutTTLResponse> {
    return this.call({ kind: "PutTTLRequest", key, value: required("PutTTLRequest.value", value), ttl }, options);
  }

  async delete(key: Bytes, options: DeleteOptions & KeyRange & CallOptions = {}): Promise<DeleteRangeResponse> {
    const [fields, patience] = split("delete", options, DELETE_OPTIONS);
    return this.call(op.delete(key, fields), patience);
  }

  async txn(txn: Txn, options: CallOptions = {}): Promise<TxnResponse> {
    return this.call(op.txn(txn), options);
  }

  /** Starts a watch. Resolves once the server has created the watch, so no later change can be missed. */
  async watch(key: Bytes, options: WatchOptions = {}): Promise<Watch> {
    const [fields, { timeout = this.#settings.timeout, signal }] = split("watch", options, WATCH_OPTIONS);
    const request = { kind: "WatchCreateRequest", ...withKeys(key, fields), fragment: true } as const;
    const patience = { timeout: milliseconds("timeout", timeout), ...(signal && { signal }) };
    return Watch.open(this.#session, request, patience);
  }

  /**
   * Loads the keys that start with `prefix`, and resolves to a cache that follows their changes. `timeout` applies to
   * each request, but not to the wait for keys that a recovery hides. Aborting `signal` closes the cache.
   */
  cachePrefix(prefix: Bytes, options: CallOptions = {}): Promise<PrefixCache> {
    return PrefixCache.open(this.#context, this.#session, prefix, options);
  }

  /** Grants a lease and keeps it alive until it is revoked. */
  lease(ttl: number, options: CallOptions = {}): Promise<Lease> {
    return Lease.grant(this.#context, ttl, options);
  }

  /**
   * Writes a key that expires if this process dies, and writes it again whenever it is lost, until the registration is
   * closed. It overwrites an existing key, so give each instance its own.
   */
  register(key: Bytes, value: Bytes = "", options: RegisterOptions = {}): Promise<Registration> {
    return Registration.open(this.#context, key, value, options);
  }

  /** Acquires the lock `name`, waiting until it becomes available. */
  async lock(name: Bytes, options: LockOptions = {}): Promise<Lock> {
    const contender = await Contender.enter(this.#context, name, options);
    return new Lock(contender, (await contender.win("", true)) ?? 0n);
  }

  /** Acquires the lock `name` if it is available. Otherwise, resolves to undefined. */
  async tryLock(name: Bytes, options: LockOptions = {}): Promise<Lock | undefined> {
    const contender = await Contender.enter(this.#context, name, options);
    const token = await contender.win("", false);
    return token === undefined ? undefined : new Lock(contender, token);
  }

  /** Waits until this process becomes the leader of the election `name`, and publishes `value` to observers. */
  async campaign(name: Bytes, value: Bytes, options: LockOptions = {}): Promise<Leadership> {
    const published = bytesOf(value);
    const contender = await Contender.enter(this.#context, name, options);
    return new Leadership(contender, (await contender.win(published, true)) ?? 0n);
  }

  /**
   * Runs `work` whenever this process leads the election `name`. Its signal is aborted before the leadership can pass
   * to another process. Once it has ended, the client campaigns again, through any outage. If `work` ends without
   * having been canceled, the client resigns, and the call settles as `work` did.
   */
  async lead<Result>(name: Bytes, work: LeaderWork<Result>, options: LeadOptions = {}): Promise<Result> {
    return new Candidate(this.#context, this.#session, name, work, options).run();
  }

  /** Returns the key and value of an election's current leader, or undefined if there is no leader. */
  async leader(name: Bytes, options: CallOptions = {}): Promise<KeyValue | undefined> {
    return findLeader(this.#context, name, only("leader", options, CALL_OPTIONS));
  }

  /**
   * Yields an election's current leader, and yields again whenever the leader or its value changes. Yields undefined
   * when there is no leader.
   */
  observe(name: Bytes, options: CallOptions = {}): AsyncGenerator<KeyValue | undefined, undefined> {
    return observe(this, name, only("observe", options, CALL_OPTIONS));
  }

  /** Sends an arbitrary protocol request, such as `{ kind: "MemberListRequest" }`. */
  call<R extends Request>(request: R, options: CallOptions = {}): Promise<Responses[R["kind"]]> {
    return new Promise((resolve, reject) => {
      const { timeout = this.#settings.timeout, signal } = only(request.kind, options, CALL_OPTIONS);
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

  /**
   * Closes the session, failing pending calls and closing all watches. Writes that have not been fenced yet may still
   * be applied.
   */
  close(): void {
    this.#session.close();
    this.#closed.abort(closed());
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
