/**
 * Keeps a key registered for as long as the process runs, and recreates the key if it is lost.
 *
 * Invariant: calls to `onLost` and `onRestored` alternate, starting with `onLost`.
 */
import { pause } from "./abort.js";
import { callable, only } from "./arguments.js";
import type { Context } from "./claim.js";
import { canPass, hasReason, ZetcdError } from "./errors.js";
import { Lease, RENEW_SHARE, RETRY_MS } from "./lease.js";
import { messageOf } from "./log.js";
import { CALL_OPTIONS, split, type CallOptions } from "./options.js";
import { bytesOf, compare, op } from "./requests.js";
import type { Bytes } from "./schema.js";
import { FailureLog } from "./warnings.js";

const TTL_SECONDS = 10;
/** How long a failed `register` waits for its lease to be revoked. After that, this continues in the background. */
const UNDO_MS = 1000;

/** `timeout` and `signal` apply to the first registration only. */
export interface RegisterOptions extends CallOptions {
  /** Number of seconds after which the key expires if this process dies. Defaults to 10. */
  readonly ttl?: number;
  /** Called if the lease or the key is gone, or if renewals have failed for a full TTL. Its errors are logged. */
  readonly onLost?: () => unknown;
  /** Called once a lost key has been written again. Its errors are logged. */
  readonly onRestored?: () => unknown;
}

/** A key whose lease is renewed in the background, as returned by `Client.register`. */
export class Registration {
  readonly key: Buffer;
  readonly #context: Context;
  readonly #stop = new AbortController();
  /** Aborted when the registration or the client is closed. */
  readonly #life: AbortSignal;
  #lease: Lease;
  /** The last value that was not refused, and those of the later updates that are still running. */
  #kept: Buffer;
  #pending: Buffer[] = [];
  /** The same object as `#value` once the cluster is known to have that. */
  #written: Buffer | undefined;
  #hasKey = true;
  #maintaining: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  private constructor(context: Context, key: Buffer, value: Buffer, lease: Lease) {
    this.#context = context;
    this.key = key;
    this.#kept = value;
    this.#lease = lease;
    this.#life = AbortSignal.any([this.#stop.signal, context.closed]);
  }

  /** Resolves once the key has been written. */
  static async open(context: Context, key: Bytes, value: Bytes, options: RegisterOptions): Promise<Registration> {
    const [{ ttl = TTL_SECONDS, ...hooks }, patience] = split("register", options, ["ttl", "onLost", "onRestored"]);
    const { onLost = () => undefined, onRestored = () => undefined } = hooks;
    callable("onLost", onLost);
    callable("onRestored", onRestored);
    const self = new Registration(context, bytesOf(key), bytesOf(value), await Lease.grant(context, ttl, patience));
    try {
      await self.#write(patience);
    } catch (error) {
      await self.#lease.revoke({ signal: AbortSignal.timeout(UNDO_MS) }).catch(() => undefined);
      throw error;
    }
    self.#maintaining = self.#maintain(onLost, onRestored);
    return self;
  }

  /** The id of the current lease. It may change when a lost registration is restored. */
  get leaseId(): bigint {
    return this.#lease.id;
  }

  /** Whether the lease is still valid and the key existed at the last check. */
  get isRegistered(): boolean {
    return this.#hasKey && !this.#lease.isLost && !this.#life.aborted;
  }

  /**
   * Changes the key's value, and the value with which a lost key is written again. If this fails with an error that can
   * pass, such as an outage, the registration writes the value as soon as it can.
   */
  async update(value: Bytes, options: CallOptions = {}): Promise<void> {
    only("update", options, CALL_OPTIONS);
    if (this.#life.aborted) throw new ZetcdError("ClientClosed", "the registration is closed", { code: 1 });
    const given = bytesOf(value);
    this.#pending.push(given);
    try {
      await this.#write(options);
    } catch (error) {
      // The next renewal notices the loss.
      if (hasReason(error, "LeaseNotFound")) return;
      if (error instanceof ZetcdError && !canPass(error)) {
        this.#pending = this.#pending.filter((each) => each !== given);
      }
      throw error;
    } finally {
      this.#kept = this.#pending.splice(0, this.#pending.indexOf(given) + 1).at(-1) ?? this.#kept;
    }
  }

  /** What the program has set last. */
  get #value(): Buffer {
    return this.#pending.at(-1) ?? this.#kept;
  }

  /** Deletes the key, or lets it expire if the client is closed or the cluster does not answer within its timeout. */
  close(): Promise<void> {
    return (this.#closing ??= this.#deregister());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #deregister(): Promise<void> {
    this.#stop.abort();
    await this.#maintaining;
    const signal = AbortSignal.timeout(Math.ceil(this.#context.settings.timeout));
    const warn = (error: unknown): void => {
      this.#warn("registration not removed", error);
    };
    await this.#checkKey({ signal }).catch(warn);
    await this.#lease.revoke({ signal }).catch(warn);
  }

  async #maintain(onLost: () => unknown, onRestored: () => unknown): Promise<void> {
    while (!this.#life.aborted) {
      await this.#checkUntilLost();
      this.#hasKey = false;
      this.#report("lost", onLost);
      await this.#restore();
      this.#hasKey = true;
      this.#report("restored", onRestored);
    }
  }

  async #checkUntilLost(): Promise<void> {
    const signal = AbortSignal.any([this.#life, this.#lease.signal]);
    const failureLog = this.#failureLog("registration not renewed");
    while (await pause(this.#lease.ttl * 1000 * RENEW_SHARE, signal)) {
      try {
        if (!(await this.#checkKey({ signal }))) return;
        if (this.#written !== this.#value) await this.#write({ signal });
        failureLog.reset();
      } catch (error) {
        // An error proves nothing about the key. If it lasts, the lease is lost too.
        if (!signal.aborted) failureLog.record(error);
      }
    }
  }

  /** Returns false if the key was deleted, and attaches the lease again if a put removed it. */
  async #checkKey(options: CallOptions): Promise<boolean> {
    const { client } = this.#context;
    try {
      const found = await client.get(this.key, options);
      if (found?.lease === 0n) {
        const attach = op.put(this.key, found.value, { lease: this.leaseId });
        await client.txn({ if: [compare.modRevision(this.key, "=", found.modRevision)], then: [attach] }, options);
      }
      return found !== undefined;
    } catch (error) {
      // A user who may only write can register too.
      if (hasReason(error, "PermissionDenied")) return true;
      throw error;
    }
  }

  async #restore(): Promise<void> {
    const options = { signal: this.#life };
    const failureLog = this.#failureLog("registration not restored yet");
    do {
      try {
        if (this.#lease.isLost) this.#lease = await this.#lease.successor(options);
        await this.#write(options);
        return;
      } catch (error) {
        if (hasReason(error, "LeaseNotFound")) this.#lease.end(messageOf(error));
        if (!this.#life.aborted) failureLog.record(error);
      }
    } while (await pause(RETRY_MS, this.#life));
  }

  /** Puts the value. If that has changed meanwhile, it puts it again, because it may have overtaken the newer write. */
  async #write(options: CallOptions): Promise<void> {
    do {
      const value = this.#value;
      try {
        await this.#context.client.put(this.key, value, { lease: this.leaseId, ...options });
        this.#written = value;
      } catch (error) {
        this.#written = undefined;
        throw error;
      }
    } while (this.#written !== this.#value);
  }

  #failureLog(message: string): FailureLog {
    return new FailureLog(this.#context.settings, message, { key: this.key.toString() });
  }

  #report(change: string, callback: () => unknown): void {
    if (this.#life.aborted) return;
    this.#context.settings.log("warn", `registration ${change}`, { key: this.key.toString() });
    Promise.try(callback).catch((error: unknown) => {
      this.#warn("registration callback failed", error);
    });
  }

  #warn(message: string, error: unknown): void {
    this.#context.settings.log("warn", message, { key: this.key.toString(), error: messageOf(error) });
  }
}
