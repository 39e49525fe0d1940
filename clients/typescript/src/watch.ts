/** The public watch API, which exposes a watch as an async iterable that resumes across sessions. */
import { onAbort } from "./abort.js";
import { encode } from "./codec.js";
import { encodable, notConnected, ZetcdError } from "./errors.js";
import type { Event, WatchCreateRequest, WatchResponse } from "./messages.js";
import type { CallOptions } from "./options.js";
import type { Session } from "./session.js";
import { WatchStream } from "./stream.js";

/**
 * Yields events in revision order, without gaps or duplicates, even when members or connections fail. Exiting the
 * loop closes the watch. Only one loop may iterate over a watch at a time.
 */
export class Watch implements AsyncIterable<Event> {
  /** All events before this revision have been read, so a new watch can start here without missing any. */
  nextRevision: bigint;
  readonly #session: Session;
  readonly #stream: WatchStream;
  readonly #signal: AbortSignal | undefined;
  readonly #forgetSignal: () => void;

  private constructor(session: Session, stream: WatchStream, signal: AbortSignal | undefined) {
    this.#session = session;
    this.#stream = stream;
    this.#signal = signal;
    this.nextRevision = stream.unreadRevision;
    this.#forgetSignal = onAbort(signal, () => {
      this.close();
    });
  }

  /** Starts a watch, and resolves once the server has created it. */
  static async open(
    session: Session,
    request: Omit<WatchCreateRequest, "streamId">,
    { timeout, signal }: CallOptions & { readonly timeout: number },
  ): Promise<Watch> {
    signal?.throwIfAborted();
    encodable("WatchCreateRequest", () => encode("WatchCreateRequest", { ...request, streamId: 0 }));
    const stream = new WatchStream(request);
    const wake = (): void => {
      stream.wake();
    };
    const deadline = performance.now() + timeout;
    const timer = setTimeout(wake, Math.min(timeout + 1, 2 ** 31 - 1));
    const forget = onAbort(signal, wake);
    try {
      session.watches.add(stream);
      while (!stream.isCreated) {
        if (stream.error !== undefined) throw stream.error;
        if (performance.now() >= deadline) throw late(session);
        await stream.news();
        signal?.throwIfAborted();
      }
      return new Watch(session, stream, signal);
    } catch (error) {
      stream.isClosed = true;
      session.watches.remove(stream);
      throw error;
    } finally {
      clearTimeout(timer);
      forget();
    }
  }

  /** The store revision at the time the watch was created. */
  get createdRevision(): bigint {
    return this.#stream.createdRevision;
  }

  get isClosed(): boolean {
    return this.#stream.isClosed;
  }

  /** Iterates over individual events. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Event, undefined> {
    try {
      for (let next = await this.#next(1); next !== undefined; next = await this.#next(1)) {
        const [event] = next.events;
        if (event !== undefined) yield event;
      }
    } finally {
      this.close();
    }
    return undefined;
  }

  /**
   * Iterates over watch responses. The events of one revision are never split across responses. Progress notifications
   * contain no events.
   */
  async *responses(): AsyncGenerator<WatchResponse, undefined> {
    try {
      for (let next = await this.#next(Infinity); next !== undefined; next = await this.#next(Infinity)) yield next;
    } finally {
      this.close();
    }
    return undefined;
  }

  /**
   * Requests a progress notification: a response with no events, confirming that all events up to its revision have
   * been sent. No notification is sent while the watch is catching up.
   */
  requestProgress(): void {
    this.#session.watches.requestProgress(this.#stream);
  }

  /** Closes the watch and terminates any loop that is iterating over it. */
  close(): void {
    this.#forgetSignal();
    if (this.#stream.isClosed) return;
    this.#stream.isClosed = true;
    this.#session.watches.remove(this.#stream);
    this.#stream.wake();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #next(eventsMax: number): Promise<WatchResponse | undefined> {
    for (;;) {
      // The caller has finished processing all previously returned events.
      this.nextRevision = this.#stream.unreadRevision;
      this.#signal?.throwIfAborted();
      if (this.#stream.isClosed) return undefined;
      const response = this.#stream.take(eventsMax);
      this.#session.watches.afterRead(this.#stream);
      if (response !== undefined) return response;
      await this.#stream.news();
    }
  }
}

function late(session: Session): ZetcdError {
  const { lastError, state } = session.connector;
  if (state !== "open" && lastError !== undefined) return notConnected(lastError.message, lastError.problem);
  return new ZetcdError("DeadlineExceeded", "there was no answer in time", { code: 4, retryable: true });
}
