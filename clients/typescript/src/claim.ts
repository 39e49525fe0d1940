/** The one key that a lease has for a name, and its clean-up: docs/protocol.md, 15.5. */
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "./abort.js";
import type { Client } from "./client.js";
import { backoff } from "./connector.js";
import { ZetcdError } from "./errors.js";
import type { Lease } from "./lease.js";
import { messageOf } from "./log.js";
import type { Settings } from "./options.js";
import { compare, op } from "./requests.js";

/** Milliseconds between two checks of a key that a late request may create. */
const SWEEP_MS = 2000;
/** Pause before a clean-up that failed is tried again: the first and the longest. */
const RETRY_MS = [10, SWEEP_MS] as const;

/** What leases and locks need of a client. */
export interface Context {
  readonly client: Client;
  readonly settings: Settings;
  /** Those that are not lost, by id. */
  readonly leases: Map<bigint, Lease>;
  /** Rises whenever an abandoned write may still be executed. */
  missedFences(): number;
}

/** The deletion of a key, which continues in the background while its lease lives. */
export class Cleanup {
  /** Resolves when it has stopped: to true if the key is gone, to false if the lease or the client ended first. */
  readonly done: Promise<boolean>;
  readonly #refusals = new Set<(error: unknown) => void>();

  constructor(settings: Settings, key: Buffer, step: () => Promise<void>, isOver: () => boolean) {
    this.done = this.#run(settings, key, step, isOver);
  }

  /** As `done`, but fails after `timeout` milliseconds, or at an error that a repetition will not fix soon. */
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

  async #run({ log }: Settings, key: Buffer, step: () => Promise<void>, isOver: () => boolean): Promise<boolean> {
    for (let attempt = 0; !isOver(); attempt++) {
      try {
        await step();
        return true;
      } catch (error) {
        if (!(error instanceof ZetcdError) || error.reason === "ClientClosed" || isOver()) break;
        log("warn", "lock clean-up failed", { key: key.toString(), error: messageOf(error) });
        if (error.outcome === "none" && !error.retryable) for (const fail of this.#refusals) fail(error);
      }
      await sleep(backoff(RETRY_MS, attempt), undefined, { ref: false });
    }
    return false;
  }
}

/** Claims by lease, and by key in hexadecimal. */
const claims = new WeakMap<Lease, Map<string, Claim>>();

/** One attempt or one clean-up uses the key at a time. */
export class Claim {
  readonly #context: Context;
  #state: "free" | "used" | "cleaning" = "free";
  /** Who waits for a change of the state. */
  readonly #waiting = new Set<() => void>();
  /** A request to create the key had no certain answer. */
  #isInDoubt = false;
  /** The client's count from before that request. While it stays, the request was fenced. */
  #missedFences = 0;
  #sweep: NodeJS.Timeout | undefined;

  private constructor(
    context: Context,
    readonly lease: Lease,
    readonly key: Buffer,
  ) {
    this.#context = context;
  }

  /** Reserves the key for an attempt. Without `isPatient` it returns undefined if another attempt has it. */
  static async take(
    context: Context,
    { lease, key }: Pick<Claim, "lease" | "key">,
    isPatient: boolean,
    signal: AbortSignal,
  ): Promise<Claim | undefined> {
    const ofLease = claims.get(lease) ?? new Map<string, Claim>();
    claims.set(lease, ofLease);
    for (;;) {
      signal.throwIfAborted();
      const claim = ofLease.get(key.toString("hex")) ?? new Claim(context, lease, key);
      ofLease.set(key.toString("hex"), claim);
      if (claim.#state === "free") return claim.#use();
      if (claim.#state === "used" && !isPatient) return undefined;
      await until(claim.#waiting, signal);
    }
  }

  /** Notes that a request may create the key at any later time. */
  readonly doubt = (): void => {
    this.#isInDoubt = true;
  };

  /** Ends an attempt, and deletes its key if there may be one. `token` is its create revision, 0 if unknown. */
  leave(token: bigint): Cleanup {
    this.#state = "cleaning";
    const known = { token };
    const step =
      token === 0n && !this.#isInDoubt ? () => Promise.resolve() : () => this.remove(known, this.lease.signal);
    const cleanup = new Cleanup(this.#context.settings, this.key, step, () => this.lease.isLost);
    void cleanup.done.then((isGone) => {
      this.#rest(isGone);
    });
    return cleanup;
  }

  /** Deletes the key if it has this create revision. The condition makes the request harmless if it runs late. */
  async remove(known: { token: bigint }, signal?: AbortSignal): Promise<void> {
    const [{ client }, { key }, options] = [this.#context, this, signal ? { signal } : {}];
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

  /** Frees the key. If a late request may create it again, it is checked from time to time. */
  #rest(isGone: boolean): void {
    this.#state = "free";
    // The clean-up has waited for every pending fence.
    this.#isInDoubt &&= isGone && this.#context.missedFences() !== this.#missedFences;
    if (this.#isInDoubt) this.#sweep = setTimeout(() => this.leave(0n), SWEEP_MS).unref();
    else claims.get(this.lease)?.delete(this.key.toString("hex"));
    for (const wake of this.#waiting) wake();
  }
}
