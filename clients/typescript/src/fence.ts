/** Keeps the writes that the client has given up on from being executed later: docs/protocol.md, 15.6. */
import { Call } from "./call.js";
import { backoff, now } from "./connector.js";
import { UNAUTHENTICATED, ZetcdError } from "./errors.js";
import { messageOf } from "./log.js";
import type { Welcome } from "./messages.js";
import type { Settings } from "./options.js";

export const FENCE_FEATURE = "fence";
/** Pause before a fence that failed is sent again: the first and the longest. */
const RETRY_MS = [10, 500] as const;

export interface Sender {
  submit(call: Call): void;
  /** No fence is pending any more. */
  fenceCleared(): void;
}

/** No mutation is sent while a fence is pending, so all abandoned ones are of one session. */
export class Fence {
  /** Whether abandoned writes are fenced, as far as the client knows. */
  isAvailable = false;
  /** Rises whenever an abandoned write may still be executed. */
  missed = 0;
  readonly #settings: Settings;
  readonly #sender: Sender;
  /** Of the newest session. */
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

  /** A request that the newest session has sent will get no certain answer. */
  abandon({ isRepeatable, requestId }: Call): void {
    if (isRepeatable) return;
    if (this.#secret.length === 0) {
      this.missed += 1;
    } else if (this.#pending === undefined) {
      this.#pending = { fenceSecret: this.#secret, lastId: requestId };
      // The session is in the middle of a step, and may abandon more.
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

/** Whether a fence may succeed later. Without a session no member has refused it. */
function isPassing({ reason, retryable, code }: ZetcdError): boolean {
  return reason === "NotConnected" || (retryable && code !== UNAUTHENTICATED && reason !== "AuthOldRevision");
}
