/** Listens to the signals of users. */
import { setMaxListeners } from "node:events";

/** Calls `listener` when `signal` is aborted; returns what ends that. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => undefined;
  // One signal may end many calls: Node.js would warn of a leak.
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
  return () => {
    signal.removeEventListener("abort", listener);
  };
}

/** Joins `waiting`, and resolves when it is called there, or when `signal` is aborted. */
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
