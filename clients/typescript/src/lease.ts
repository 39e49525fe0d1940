/** Leases that the client keeps alive for as long as the application needs them. */
import { only } from "./arguments.js";
import type { Context } from "./claim.js";
import { invalidArgument, ZetcdError } from "./errors.js";
import { CALL_OPTIONS, type CallOptions } from "./options.js";

/** A lease is renewed once this fraction of its TTL has elapsed. */
export const RENEW_SHARE = 1 / 3;
/** Delay in milliseconds before retrying a failed renewal. */
export const RETRY_MS = 500;

/** A lease that is renewed automatically until `revoke` or `abandon` is called. */
export class Lease {
  readonly id: bigint;
  /** The number of seconds after which the lease expires unless it is renewed. */
  readonly ttl: number;
  readonly #context: Context;
  readonly #lost = new AbortController();
  #expiry = 0;
  #expiryTimer: NodeJS.Timeout | undefined;
  #renewTimer: NodeJS.Timeout | undefined;
  #isKept = true;
  #isGone = false;
  #isPersistent = false;

  private constructor(context: Context, id: bigint, ttl: bigint, begun: number) {
    this.#context = context;
    this.id = id;
    context.leases.set(id, this);
    this.ttl = Number(ttl);
    this.#renewed(ttl, begun);
    // The grant has used some of the TTL, and much of it if the client had to fail over.
    this.#renewAfter(Math.max(begun + this.ttl * 1000 * RENEW_SHARE - performance.now(), 1));
  }

  static async grant(context: Context, ttl: number, options: CallOptions): Promise<Lease> {
    if (!(ttl >= 1)) throw invalidArgument(`ttl ${ttl}: expected at least 1 second`);
    const begun = performance.now();
    const granted = await context.client.call({ kind: "LeaseGrantRequest", ttl }, options);
    return new Lease(context, granted.id, granted.ttl, begun);
  }

  /**
   * A signal that is aborted when the lease is lost or revoked. After that, the caller no longer owns anything that was
   * attached to the lease.
   */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Whether the lease is gone or may have expired. This checks the clock, so it is accurate even if `signal` has not
   * fired yet.
   */
  get isLost(): boolean {
    return this.#lost.signal.aborted || performance.now() >= this.#expiry;
  }

  /** Whether the cluster has confirmed that the lease no longer exists. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /**
   * Revokes the lease and deletes its keys. The lease is considered lost immediately, even if the call fails. If the
   * call is aborted, the revocation continues in the background.
   */
  async revoke(options: CallOptions = {}): Promise<void> {
    // Ignore the lease's own signal, which would otherwise abort the revocation.
    const { signal, ...patience } = only("revoke", options, CALL_OPTIONS);
    const given = signal === this.signal ? patience : options;
    this.end("the lease was revoked");
    let unknown: ZetcdError | undefined;
    for (let attempt = 1; !this.#isGone; attempt++) {
      try {
        await this.#context.client.call({ kind: "LeaseRevokeRequest", id: this.id }, given);
      } catch (error) {
        const isAborted = signal !== this.signal && signal?.aborted === true;
        if (isAborted) this.revoke(patience).catch(() => undefined);
        if (isAborted || !(error instanceof ZetcdError)) throw error;
        if (error.outcome === "unknown") unknown = error;
        // Revocation is idempotent, so it is safe to retry.
        if (error.outcome === "unknown" && attempt < 3) continue;
        if (error.reason !== "LeaseNotFound") throw unknown ?? error;
      }
      this.#isGone = true;
    }
  }

  /** @internal The time on the `performance.now()` clock until which the lease is certain to last. */
  get expiry(): number {
    return this.#expiry;
  }

  /** @internal Keeps renewing the lease even after it counts as lost, because the cluster may still have it. */
  persist(): void {
    this.#isPersistent = true;
  }

  /** @internal Replaces a lost lease. The result has the same id if the cluster still has the lease. */
  async successor(options: CallOptions): Promise<Lease> {
    this.end("the lease was not renewed in time");
    const begun = performance.now();
    const { ttl } = await this.#context.client.call({ kind: "LeaseKeepAliveRequest", id: this.id }, options);
    return ttl > 0n ? new Lease(this.#context, this.id, ttl, begun) : Lease.grant(this.#context, this.ttl, options);
  }

  /** @internal Marks the lease as lost, and stops renewing it. */
  end(message: string): void {
    this.abandon();
    this.#markLost(message);
  }

  #markLost(message: string): void {
    if (this.#lost.signal.aborted) return;
    clearTimeout(this.#expiryTimer);
    this.#context.leases.delete(this.id);
    this.#lost.abort(new ZetcdError("LeaseNotFound", message, { code: 5 }));
  }

  /** Stops renewing the lease. It remains valid until its TTL runs out. */
  abandon(): void {
    this.#isKept = false;
    clearTimeout(this.#renewTimer);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke();
  }

  #renewed(ttl: bigint, begun: number): void {
    const milliseconds = Number(ttl) * 1000;
    this.#expiry = begun + milliseconds;
    clearTimeout(this.#expiryTimer);
    const left = Math.min(Math.max(this.#expiry - performance.now(), 1), 2 ** 31 - 1);
    this.#expiryTimer = setTimeout(() => {
      if (performance.now() >= this.#expiry - 1) this.#lose("the lease was not renewed in time");
      else this.#renewed(ttl, begun);
    }, left).unref();
  }

  #renewAfter(milliseconds: number): void {
    if (!this.#isKept) return;
    this.#renewTimer = setTimeout(() => void this.#renew(), Math.min(milliseconds, 2 ** 31 - 1)).unref();
  }

  async #renew(): Promise<void> {
    const begun = performance.now();
    if (begun >= this.#expiry && !this.#isPersistent) return; // The expiry timer is due too.
    const patience = Math.max(this.ttl * 1000 * RENEW_SHARE, 100);
    try {
      const { ttl } = await this.#context.client.call(
        { kind: "LeaseKeepAliveRequest", id: this.id },
        { timeout: patience },
      );
      if (ttl <= 0n) {
        this.#isGone = true;
        this.#lose("the lease has expired, or was revoked");
      } else if (this.isLost) {
        this.#lose("the lease was not renewed in time");
      } else {
        this.#renewed(ttl, begun);
      }
      this.#renewAfter(this.ttl * 1000 * RENEW_SHARE);
    } catch (error) {
      if (error instanceof ZetcdError && error.reason === "ClientClosed") this.end("the client is closed");
      else this.#renewAfter(RETRY_MS);
    }
  }

  #lose(message: string): void {
    if (this.#isGone || !this.#isPersistent) this.abandon();
    if (this.#lost.signal.aborted) return;
    this.#context.settings.log("warn", "lease lost", { lease: String(this.id), error: message });
    this.#markLost(message);
  }
}
