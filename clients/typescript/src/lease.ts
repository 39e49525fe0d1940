/** A lease that lives as long as this process wants it to. */
import type { Context } from "./claim.js";
import { ZetcdError } from "./errors.js";
import type { CallOptions } from "./options.js";

/** A lease is renewed when this share of its time has passed. */
const RENEW_SHARE = 1 / 3;
/** Milliseconds before a renewal that failed is tried again. */
const RETRY_MS = 500;

/** Renewed until `revoke` or `abandon`. */
export class Lease {
  readonly id: bigint;
  /** Seconds that it lives without a renewal. */
  readonly ttl: number;
  readonly #context: Context;
  readonly #lost = new AbortController();
  #expiry = 0;
  #expiryTimer: NodeJS.Timeout | undefined;
  #renewTimer: NodeJS.Timeout | undefined;
  #isKept = true;
  #isGone = false;

  private constructor(context: Context, id: bigint, ttl: bigint, begun: number) {
    this.#context = context;
    this.id = id;
    context.leases.set(id, this);
    this.ttl = Number(ttl);
    this.#renewed(ttl, begun);
    this.#renewAfter(this.ttl * 1000 * RENEW_SHARE);
  }

  static async grant(context: Context, ttl: number, options: CallOptions): Promise<Lease> {
    const begun = performance.now();
    const granted = await context.client.call({ kind: "LeaseGrantRequest", ttl }, options);
    return new Lease(context, granted.id, granted.ttl, begun);
  }

  /** Aborted once the lease has ended: nothing that hangs on it is owned any more. */
  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  /** Whether it has ended, or may have. It looks at the clock, and so is right even where the signal is late. */
  get isLost(): boolean {
    return this.#lost.signal.aborted || performance.now() >= this.#expiry;
  }

  /** Whether the cluster has confirmed that it has ended. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /** Ends the lease, which deletes its keys. It counts as lost from now on, even if the call fails. */
  async revoke(options: CallOptions = {}): Promise<void> {
    // A signal of the lease itself must not end its revocation.
    const { signal, ...patience } = options;
    const given = signal === this.signal ? patience : options;
    this.end("the lease was revoked");
    for (let attempt = 1; !this.#isGone; attempt++) {
      try {
        await this.#context.client.call({ kind: "LeaseRevokeRequest", id: this.id }, given);
      } catch (error) {
        if (!(error instanceof ZetcdError)) throw error;
        // Revoking it twice is revoking it once.
        if (error.outcome === "unknown" && attempt < 3) continue;
        if (error.reason !== "LeaseNotFound") throw error;
      }
      this.#isGone = true;
    }
  }

  /** @internal Makes the lease count as lost. */
  end(message: string): void {
    this.abandon();
    clearTimeout(this.#expiryTimer);
    this.#context.leases.delete(this.id);
    this.#lost.abort(new ZetcdError("LeaseNotFound", message, { code: 5 }));
  }

  /** Stops renewing: the lease lives on until its time is over. */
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
    if (begun >= this.#expiry) return; // The expiry timer is due too.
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
        this.#renewAfter(this.ttl * 1000 * RENEW_SHARE);
      }
    } catch (error) {
      if (error instanceof ZetcdError && error.reason === "ClientClosed") this.end("the client is closed");
      else if (!this.#lost.signal.aborted) this.#renewAfter(RETRY_MS);
    }
  }

  #lose(message: string): void {
    if (this.#lost.signal.aborted) return;
    this.#context.settings.log("warn", "lease lost", { lease: String(this.id), error: message });
    this.end(message);
  }
}
