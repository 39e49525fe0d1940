/** Helpers for handling caller-supplied abort signals. */
import { setMaxListeners } from "node:events";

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
