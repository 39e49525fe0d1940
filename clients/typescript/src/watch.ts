/** A watch as its user sees it: something to iterate over that survives its sessions. */
import { onAbort } from "./abort.js";
import { encode } from "./codec.js";
import { encodable, notConnected, ZetcdError } from "./errors.js";
import type { Event, WatchCreateRequest, WatchResponse } from "./messages.js";
import type { CallOptions } from "./options.js";
import type { Session } from "./session.js";
import { WatchStream } from "./stream.js";

/**
 * Events in the order of their revisions, none lost and none twice, whatever happens to members and connections.
 * To leave the loop ends the watch. One loop at a time.
 */
export class Watch implements AsyncIterable<Event> {
  /** Everything before this revision has been read: a later watch that starts here misses nothing. */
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

  /** Begins a watch; resolves once the server has it. */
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
    const timer = setTimeout(wake, timeout + 1);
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

  /** Where the store was when the watch was created. */
  get createdRevision(): bigint {
    return this.#stream.createdRevision;
  }

  get isClosed(): boolean {
    return this.#stream.isClosed;
  }

  /** Single events. */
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

  /** Events by revision: all that happened in one revision are in one response. Progress has no events. */
  async *responses(): AsyncGenerator<WatchResponse, undefined> {
    try {
      for (let next = await this.#next(Infinity); next !== undefined; next = await this.#next(Infinity)) yield next;
    } finally {
      this.close();
    }
    return undefined;
  }

  /** Asks for a response without events that says how far everything was sent; none comes while it catches up. */
  requestProgress(): void {
    this.#session.watches.requestProgress(this.#stream);
  }

  /** Ends the watch, and the loop that reads it. */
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
      // The user is done with what came before.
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
