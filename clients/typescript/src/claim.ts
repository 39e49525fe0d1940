/**
 * Manages and cleans up the single key that a lease uses for a lock name.
 * See docs/reference/protocol.md, "Locks and elections".
 */
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "./abort.js";
import type { Client } from "./client.js";
import { backoff } from "./connector.js";
import { ZetcdError } from "./errors.js";
import type { Lease } from "./lease.js";
import type { CallOptions, Settings } from "./options.js";
import { compare, op } from "./requests.js";
import { FailureLog } from "./warnings.js";

/** Interval in milliseconds between checks for a key that a delayed request may still create. */
const SWEEP_MS = 2000;
/** Initial and maximum delay before retrying a failed cleanup. */
const RETRY_MS = [10, SWEEP_MS] as const;

/** The client internals that leases and locks depend on. */
export interface Context {
  readonly client: Client;
  readonly settings: Settings;
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
  /** The client's live leases, keyed by id. */
  readonly leases: Map<bigint, Lease>;
  /** Returns a counter that increases whenever an abandoned write is left unfenced and may still be applied. */
  missedFences(): number;
}

/** Deletes a key, retrying in the background for as long as its lease is alive. */
export class Cleanup {
  /** Resolves to true once the key has been deleted, or to false if the lease is lost or the client is closed first. */
  readonly done: Promise<boolean>;
  readonly #refusals = new Set<(error: unknown) => void>();

  constructor(settings: Settings, key: Buffer, step: () => Promise<void>, isOver: () => boolean) {
    this.done = this.#run(settings, key, step, isOver);
  }

  /** Like `done`, but rejects after `timeout` milliseconds or on an error that retrying is unlikely to resolve soon. */
  wait(timeout: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const message = "the key is not deleted yet; the client keeps trying";
        fail(new ZetcdError("UnknownOutcome", message, { code: 4, outcome: "unknown" }));
      }, timeout);
      const fail = (error: unknown): void => {
        clearTimeout(timer);
        this.#refusals.delete(fail);
        reject(error);
      };
      this.#refusals.add(fail);
      void this.done.then((isGone) => {
        clearTimeout(timer);
        resolve(isGone);
      });
    });
  }

  async #run(settings: Settings, key: Buffer, step: () => Promise<void>, isOver: () => boolean): Promise<boolean> {
    const failureLog = new FailureLog(settings, "lock clean-up failed", { key: key.toString() });
    for (let attempt = 0; !isOver(); attempt++) {
      try {
        await step();
        return true;
      } catch (error) {
        if (!(error instanceof ZetcdError) || error.reason === "ClientClosed" || isOver()) break;
        failureLog.record(error);
        if (error.outcome === "none" && !error.retryable) for (const fail of this.#refusals) fail(error);
      }
      await sleep(backoff(RETRY_MS, attempt), undefined, { ref: false });
    }
    return false;
  }
}

/** All claims, indexed by lease and then by hex-encoded key. */
const claims = new WeakMap<Lease, Map<string, Claim>>();

/** Ensures that only one lock attempt or cleanup uses a key at a time. */
export class Claim {
  readonly #context: Context;
  #state: "free" | "used" | "cleaning" = "free";
  /** Callbacks to invoke when the state changes. */
  readonly #waiting = new Set<() => void>();
  /** True if a request to create the key had an unknown outcome. */
  #isInDoubt = false;
  /**
   * The client's missed-fence count at the time the key creation request was sent. If the count is unchanged, the
   * request was fenced.
   */
  #missedFences = 0;
  #sweep: NodeJS.Timeout | undefined;

  private constructor(
    context: Context,
    readonly lease: Lease,
    readonly key: Buffer,
  ) {
    this.#context = context;
  }

  /**
   * Reserves the key for a lock attempt. If another attempt is using the key and `isPatient` is false, returns
   * undefined instead of waiting.
   */
  static async take(
    context: Context,
    { lease, key }: Pick<Claim, "lease" | "key">,
    isPatient: boolean,
    signal: AbortSignal,
  ): Promise<Claim | undefined> {
    const ofLease = claims.getOrInsertComputed(lease, () => new Map());
    for (;;) {
      signal.throwIfAborted();
      const claim = ofLease.getOrInsertComputed(key.toString("hex"), () => new Claim(context, lease, key));
      if (claim.#state === "free") return claim.#use();
      if (claim.#state === "used" && !isPatient) return undefined;
      await until(claim.#waiting, signal);
    }
  }

  /** Records that a delayed request may still create the key at any time. */
  readonly doubt = (): void => {
    this.#isInDoubt = true;
  };

  /**
   * Finishes a lock attempt and deletes its key if the key may exist. `token` is the key's create revision, or 0 if
   * unknown.
   */
  leave(token: bigint): Cleanup {
    this.#state = "cleaning";
    const known = { token };
    const step =
      token === 0n && !this.#isInDoubt
        ? () => Promise.resolve()
        : () => this.remove(known, { signal: this.lease.signal });
    const cleanup = new Cleanup(this.#context.settings, this.key, step, () => this.lease.isLost);
    void cleanup.done.then((isGone) => {
      this.#rest(isGone);
    });
    return cleanup;
  }

  /**
   * Deletes the key if it has the given create revision. Because the deletion is conditional, it is harmless if it is
   * executed late.
   */
  async remove(known: { token: bigint }, options: CallOptions = {}): Promise<void> {
    const [{ client }, { key }] = [this.#context, this];
    known.token ||= (await client.get(key, options))?.createRevision ?? 0n;
    if (known.token === 0n) return;
    await client.txn({ if: [compare.createRevision(key, "=", known.token)], then: [op.delete(key)] }, options);
  }

  #use(): this {
    this.#state = "used";
    clearTimeout(this.#sweep);
    if (!this.#isInDoubt) this.#missedFences = this.#context.missedFences();
    return this;
  }

  /** Makes the key available again, and schedules periodic checks if a delayed request could recreate it. */
  #rest(isGone: boolean): void {
    this.#state = "free";
    // The cleanup has waited for all pending fences, so the count of missed fences is up to date.
    this.#isInDoubt &&= isGone && this.#context.missedFences() !== this.#missedFences;
    if (this.#isInDoubt) this.#sweep = setTimeout(() => this.leave(0n), SWEEP_MS).unref();
    else claims.get(this.lease)?.delete(this.key.toString("hex"));
    for (const wake of this.#waiting) wake();
  }
}
