/**
 * Keeps a key registered for as long as the process runs, and recreates the key if it is lost.
 *
 * Invariant: calls to `onLost` and `onRestored` alternate, starting with `onLost`.
 */
import { pause } from "./abort.js";
import { callable } from "./arguments.js";
import type { Context } from "./claim.js";
import { hasReason } from "./errors.js";
import { Lease, RENEW_SHARE, RETRY_MS } from "./lease.js";
import { messageOf } from "./log.js";
import { split, type CallOptions } from "./options.js";
import { bytesOf, compare, op } from "./requests.js";
import type { Bytes } from "./schema.js";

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
  readonly #value: Buffer;
  readonly #stop = new AbortController();
  /** Aborted when the registration or the client is closed. */
  readonly #life: AbortSignal;
  #lease: Lease;
  #hasKey = true;
  #maintaining: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  private constructor(context: Context, key: Buffer, value: Buffer, lease: Lease) {
    this.#context = context;
    this.key = key;
    this.#value = value;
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
      this.#log("warn", "registration not removed", error);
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
    while (await pause(this.#lease.ttl * 1000 * RENEW_SHARE, signal)) {
      // An error proves nothing about the key. If it lasts, the lease is lost too.
      if (!(await this.#checkKey({ signal }).catch(() => true))) return;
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
    do {
      try {
        if (this.#lease.isLost) this.#lease = await this.#lease.successor(options);
        await this.#write(options);
        return;
      } catch (error) {
        if (hasReason(error, "LeaseNotFound")) this.#lease.end(messageOf(error));
        if (!this.#life.aborted) this.#log("info", "registration not restored yet", error);
      }
    } while (await pause(RETRY_MS, this.#life));
  }

  async #write(options: CallOptions): Promise<void> {
    await this.#context.client.put(this.key, this.#value, { lease: this.leaseId, ...options });
  }

  #report(change: string, callback: () => unknown): void {
    if (this.#life.aborted) return;
    this.#context.settings.log("warn", `registration ${change}`, { key: this.key.toString() });
    Promise.try(callback).catch((error: unknown) => {
      this.#log("warn", "registration callback failed", error);
    });
  }

  #log(level: "info" | "warn", message: string, error: unknown): void {
    this.#context.settings.log(level, message, { key: this.key.toString(), error: messageOf(error) });
  }
}
