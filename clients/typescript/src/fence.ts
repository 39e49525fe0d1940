/**
 * Prevents the client's abandoned writes from being applied later.
 * See docs/reference/protocol.md, "Fencing writes".
 */
import { Call } from "./call.js";
import { backoff, now } from "./connector.js";
import { UNAUTHENTICATED, ZetcdError } from "./errors.js";
import { messageOf } from "./log.js";
import type { Welcome } from "./messages.js";
import type { Settings } from "./options.js";

export const FENCE_FEATURE = "fence";
/** Initial and maximum delay before retrying a failed fence request. */
const RETRY_MS = [10, 500] as const;

export interface Sender {
  submit(call: Call): void;
  /** Called when there is no longer a pending fence. */
  fenceCleared(): void;
}

/**
 * Tracks the pending fence. No writes are sent while a fence is pending, so the abandoned writes all come from the same
 * session.
 */
export class Fence {
  /** Whether abandoned writes are fenced, as far as the client knows. */
  isAvailable = false;
  /** Incremented whenever an abandoned write is left unfenced and may still be applied. */
  missed = 0;
  readonly #settings: Settings;
  readonly #sender: Sender;
  /** The fence secret of the most recent session. */
  #secret: Uint8Array = new Uint8Array();
  #pending: { readonly fenceSecret: Uint8Array; lastId: number } | undefined;

  constructor(settings: Settings, sender: Sender) {
    this.#settings = settings;
    this.#sender = sender;
  }

  get isPending(): boolean {
    return this.#pending !== undefined;
  }

  opened({ fenceSecret, features }: Welcome): void {
    this.#secret = fenceSecret;
    this.isAvailable = fenceSecret.length > 0 && features.includes(FENCE_FEATURE);
  }

  /** Records that a request sent in the most recent session has an unknown outcome. */
  abandon({ isRepeatable, requestId }: Call): void {
    if (isRepeatable) return;
    if (this.#secret.length === 0) {
      this.missed += 1;
    } else if (this.#pending === undefined) {
      this.#pending = { fenceSecret: this.#secret, lastId: requestId };
      // Defer the fence, because the session may abandon more requests while handling the current event.
      queueMicrotask(() => {
        this.#send(0);
      });
    } else {
      this.#pending.lastId = Math.max(this.#pending.lastId, requestId);
    }
  }

  #send(attempts: number): void {
    if (this.#pending === undefined) return;
    const request = { kind: "FenceRequest", ...this.#pending } as const;
    const answered = (): void => {
      this.#answered(request.lastId);
    };
    const failed = (error: unknown): void => {
      this.#failed(error, attempts);
    };
    this.#sender.submit(new Call(request, now() + this.#settings.timeout, answered, failed));
  }

  #answered(lastId: number): void {
    if (lastId !== this.#pending?.lastId) {
      this.#send(0);
      return;
    }
    this.#settings.log("info", "session fenced", { request: String(lastId) });
    this.#clear(true);
  }

  #failed(error: unknown, attempts: number): void {
    if (error instanceof ZetcdError && isPassing(error)) {
      const again = (): void => {
        this.#send(attempts + 1);
      };
      setTimeout(again, backoff(RETRY_MS, attempts)).unref();
      return;
    }
    this.#settings.log("warn", "fence failed: abandoned writes may still happen", { error: messageOf(error) });
    this.missed += 1;
    this.#clear(false);
  }

  #clear(isFenced: boolean): void {
    this.#pending = undefined;
    this.isAvailable = isFenced;
    queueMicrotask(() => {
      this.#sender.fenceCleared();
    });
  }
}

/**
 * Returns whether a failed fence may succeed later. A connection error counts as transient, because no member has
 * rejected the fence.
 */
function isPassing({ reason, retryable, code }: ZetcdError): boolean {
  return reason === "NotConnected" || (retryable && code !== UNAUTHENTICATED && reason !== "AuthOldRevision");
}
