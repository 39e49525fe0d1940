/**
 * A local copy of the keys under a prefix.
 *
 * After a reconnect, the cache loads the prefix again instead of resuming its watch. A restored cluster can reuse both
 * its id and its revisions, so a resumed watch would not notice the restore.
 */
import { onAbort, pause, until } from "./abort.js";
import { only } from "./arguments.js";
import { Backlog, valueOf, type CacheChange } from "./backlog.js";
import type { Context } from "./claim.js";
import { backoff, PAUSE_MS } from "./connector.js";
import { closed, hasReason, ZetcdError } from "./errors.js";
import { messageOf } from "./log.js";
import type { WatchResponse } from "./messages.js";
import { CALL_OPTIONS, type CallOptions } from "./options.js";
import { bytesOf, withKeys } from "./requests.js";
import type { Bytes } from "./schema.js";
import type { Session } from "./session.js";
import { FailureLog } from "./warnings.js";
import type { Watch } from "./watch.js";

/** The number of keys per request, so that one timeout suits a prefix of any size. */
const PAGE_KEYS = 2000;
/** How often a failover or a compaction may interrupt the first load. */
const FIRST_LOADS_MAX = 5;

/** How a cache differs from what the previous update showed. */
export interface CacheUpdate {
  /** One element for each key whose value differs, in key order. */
  readonly changes: readonly CacheChange[];
  /** The revision of the data after the changes. */
  readonly revision: bigint;
  readonly isCurrent: boolean;
}

/**
 * The keys under a prefix, updated in the background. The cache shows them as of one revision, and changes only while
 * your code awaits something. Its keys include the prefix.
 */
export class PrefixCache implements Iterable<[Buffer, Buffer]> {
  readonly #context: Context;
  readonly #session: Session;
  readonly #prefix: Buffer;
  readonly #life = new AbortController();
  readonly #patience: Required<CallOptions>;
  readonly #forgetSignal: () => void;
  readonly #failureLog: FailureLog;
  readonly #backlogs = new Set<Backlog>();
  readonly #waiting = new Set<() => void>();
  /** Latin-1 texts compare by content, cannot be modified by a reader, and keep no response in memory. */
  #values = new Map<string, string>();
  #revision = 0n;
  #error: unknown;

  private constructor(context: Context, session: Session, prefix: Bytes, options: CallOptions) {
    const { timeout = context.settings.timeout, signal } = only("cachePrefix", options, CALL_OPTIONS);
    signal?.throwIfAborted();
    this.#context = context;
    this.#session = session;
    this.#prefix = bytesOf(prefix);
    this.#failureLog = new FailureLog(context.settings, "cache not reloaded yet", {
      prefix: this.#prefix.toString(),
    });
    this.#patience = { timeout, signal: this.#life.signal };
    this.#forgetSignal = onAbort(signal, () => {
      this.#end(signal?.reason);
    });
  }

  /** Resolves once the prefix is loaded. */
  static async open(context: Context, session: Session, prefix: Bytes, options: CallOptions): Promise<PrefixCache> {
    const cache = new PrefixCache(context, session, prefix, options);
    for (let interruptions = 0, hasWarned = false; ;) {
      const { ending } = session;
      try {
        void cache.#run(await cache.#load(ending), ending);
        return cache;
      } catch (error) {
        if (hasReason(error, "KeyHidden")) {
          const fields = { prefix: cache.#prefix.toString(), error: messageOf(error) };
          if (!hasWarned) context.settings.visibleLog("warn", "cache waits for hidden keys", fields);
          hasWarned = true;
          // The request has retried until its timeout, so there is no need to pause.
          continue;
        }
        const isInterrupted = error instanceof ZetcdError && (error === ending.reason || error.reason === "Compacted");
        if (isInterrupted && ++interruptions < FIRST_LOADS_MAX) continue;
        cache.close();
        throw error;
      }
    }
  }

  /** Returns the value of a key, or undefined if the key does not exist. */
  get(key: Bytes): Buffer | undefined {
    return valueOf(this.#values, bytesOf(key).toString("latin1"));
  }

  has(key: Bytes): boolean {
    return this.#values.has(bytesOf(key).toString("latin1"));
  }

  get size(): number {
    return this.#values.size;
  }

  /** The revision of the cached data. It decreases only if a restore reuses revisions. */
  get revision(): bigint {
    return this.#revision;
  }

  /**
   * Whether the cache is receiving changes. Otherwise, it serves the last known data. It takes three election timeouts
   * to notice that the member is cut off, and unanswered pings to notice that it hangs.
   */
  get isCurrent(): boolean {
    return this.#error === undefined;
  }

  /** The reason why the cache is not current, or undefined. Unless it is closed, the cache keeps trying. */
  get error(): unknown {
    return this.#error;
  }

  /** Iterates over a copy of the keys and values, in no particular order. The loop may therefore await. */
  [Symbol.iterator](): Iterator<[Buffer, Buffer]> {
    const copy = ([key, value]: [string, string]): [Buffer, Buffer] => [
      Buffer.from(key, "latin1"),
      Buffer.from(value, "latin1"),
    ];
    return Array.from(this.#values, copy).values();
  }

  /**
   * Yields all keys first, and then an update whenever values change or the cache stops or resumes being current. This
   * includes the changes that a reload finds. The loop ends when the cache is closed.
   *
   * A slow loop does not delay the cache or other loops. It receives the net change of several revisions in one update.
   * Use a watch if you need every event.
   */
  updates(options: Pick<CallOptions, "signal"> = {}): AsyncGenerator<CacheUpdate, undefined> {
    return this.#updates(only("updates", options, ["signal"]).signal ?? new AbortController().signal);
  }

  /** Stops updating the cache. Its data remains readable. */
  close(): void {
    this.#end(new ZetcdError("ClientClosed", "the cache is closed", { code: 1 }));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async *#updates(signal: AbortSignal): AsyncGenerator<CacheUpdate, undefined> {
    const backlog = new Backlog();
    backlog.noteAll(new Map(), this.#values);
    this.#backlogs.add(backlog);
    try {
      for (let wasCurrent: boolean | undefined; ;) {
        signal.throwIfAborted();
        if (!backlog.isEmpty || wasCurrent !== this.isCurrent) {
          wasCurrent = this.isCurrent;
          yield { changes: backlog.take(this.#values), revision: this.#revision, isCurrent: wasCurrent };
        } else if (this.#life.signal.aborted) {
          return undefined;
        } else {
          await until(this.#waiting, signal);
        }
      }
    } finally {
      this.#backlogs.delete(backlog);
    }
  }

  /** Follows the store, and loads the prefix again whenever that fails, until the cache or the client is closed. */
  async #run(first: Watch, firstEnding: AbortSignal): Promise<void> {
    const { signal } = this.#life;
    let watch: Watch | undefined = first;
    for (let ending = firstEnding, failures = 0; !signal.aborted; ending = this.#session.ending) {
      try {
        watch ??= await this.#load(ending);
        failures = 0;
        await this.#follow(watch, ending);
      } catch (error) {
        watch = undefined;
        if (this.#session.connector.state === "closed") this.#end(closed());
        else this.#fail(error);
        await pause(backoff(PAUSE_MS, failures++), signal);
      }
    }
  }

  /** Replaces the cached data within one session, and returns a watch for all later changes. */
  async #load(ending: AbortSignal): Promise<Watch> {
    const { client } = this.#context;
    const { key, rangeEnd } = withKeys(this.#prefix, { prefix: true });
    const values = new Map<string, string>();
    let revision = 0n;
    for (let start: Bytes | undefined = key; start !== undefined;) {
      const page = await client.range(start, { rangeEnd, limit: PAGE_KEYS, revision, ...this.#patience });
      ending.throwIfAborted();
      revision ||= page.header.revision;
      for (const kv of page.kvs) values.set(kv.key.toString("latin1"), kv.value.toString("latin1"));
      const last: Buffer | undefined = page.more ? page.kvs.at(-1)?.key : undefined;
      start = last && Buffer.concat([last, Buffer.alloc(1)]);
    }
    const options = { rangeEnd, startRevision: revision + 1n, needLeader: true, ...this.#patience };
    const watch = await client.watch(key, options);
    if (ending.aborted) watch.close();
    ending.throwIfAborted();
    this.#life.signal.throwIfAborted();
    for (const backlog of this.#backlogs) backlog.noteAll(this.#values, values);
    this.#values = values;
    this.#revision = revision;
    this.#error = undefined;
    this.#failureLog.reset();
    this.#tell();
    return watch;
  }

  /** Applies the changes that a watch reports until it fails or its session ends, and throws the reason. */
  async #follow(watch: Watch, ending: AbortSignal): Promise<never> {
    const close = (): void => {
      watch.close();
    };
    const forget = onAbort(ending, close);
    try {
      ending.throwIfAborted();
      for await (const response of watch.responses()) {
        this.#life.signal.throwIfAborted();
        this.#apply(response);
      }
      ending.throwIfAborted();
      throw closed();
    } finally {
      forget();
      close();
    }
  }

  #apply({ events, header }: WatchResponse): void {
    for (const { type, kv } of events) {
      const key = kv.key.toString("latin1");
      const value = type === "PUT" ? kv.value.toString("latin1") : undefined;
      for (const backlog of this.#backlogs) backlog.note(key, this.#values.get(key), value);
      if (value === undefined) this.#values.delete(key);
      else this.#values.set(key, value);
    }
    if (header.revision > this.#revision) this.#revision = header.revision;
    this.#tell();
  }

  #fail(error: unknown): void {
    if (this.#life.signal.aborted) return;
    const fields = { prefix: this.#prefix.toString(), error: messageOf(error) };
    if (this.isCurrent) this.#context.settings.log("warn", "cache not current", fields);
    this.#failureLog.record(error);
    this.#error = error;
    this.#tell();
  }

  #end(reason: unknown): void {
    this.#forgetSignal();
    this.#life.abort(reason);
    this.#error = this.#life.signal.reason;
    this.#tell();
  }

  #tell(): void {
    for (const wake of this.#waiting) wake();
  }
}
