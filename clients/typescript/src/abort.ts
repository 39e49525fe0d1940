/** Helpers for handling caller-supplied abort signals. */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

/** The maximum delay that Node.js timers support. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** Resolves to true after `milliseconds`, or after `TIMER_MS_MAX` at most, and to false once `signal` is aborted. */
export async function pause(milliseconds: number, signal: AbortSignal): Promise<boolean> {
  await sleep(Math.min(milliseconds, TIMER_MS_MAX), undefined, { signal }).catch(() => undefined);
  return !signal.aborted;
}

/** Calls `listener` when `signal` is aborted. Returns a function that removes the listener. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => undefined;
  // One signal may be shared by many calls, so disable Node.js's listener leak warning.
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
  return () => {
    signal.removeEventListener("abort", listener);
  };
}

/** Adds a wake-up callback to `waiting`, and resolves when that callback is invoked or `signal` is aborted. */
export function until(waiting: Set<() => void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      waiting.delete(wake);
      forget();
      resolve();
    };
    const forget = onAbort(signal, wake);
    waiting.add(wake);
  });
}

/** Waits for `work`, but rejects as soon as `signal` is aborted. The work itself continues. */
export function unlessAborted(work: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const forget = onAbort(signal, () => {
      reject(signal?.reason);
    });
    void work.then(resolve, reject).finally(forget);
    signal?.throwIfAborted();
  });
}
