/**
 * Manages a client's watches across sessions by opening streams, granting credit and keeping idle watches up to date.
 */
import type { Connector } from "./connector.js";
import { closed, notConnected, type ZetcdError } from "./errors.js";
import { bodyOf, HEADER_BYTES, packFrame } from "./frame.js";
import type { Login } from "./login.js";
import { FRAMES } from "./messages.js";
import type { WatchStream } from "./stream.js";

/** Interval in milliseconds between progress requests for an idle watch. */
const IDLE_MS = 5000;

/** The session interface that watches depend on. */
export interface Carrier {
  readonly connector: Connector;
  /** Whether requests may be sent. */
  readonly isReady: boolean;
  nextId(): number;
  framesOwed(): number;
  logInAfter(requestId: number): void;
  leave(reason: string): void;
}

export class Watches {
  readonly #session: Carrier;
  readonly #login: Login;
  readonly #all = new Set<WatchStream>();
  /** The streams that are open in the current session, keyed by stream id. */
  readonly #open = new Map<number, WatchStream>();
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(session: Carrier, login: Login) {
    this.#session = session;
    this.#login = login;
  }

  get isWanted(): boolean {
    return this.#all.size > 0;
  }

  get openCount(): number {
    return this.#open.size;
  }

  /** Starts a watch. The watch resumes in each new session until it fails or `remove` is called. */
  add(stream: WatchStream): void {
    if (this.#session.connector.state === "closed") throw closed();
    this.#all.add(stream);
    this.#idleTimer ??= setInterval(this.#keepUp, IDLE_MS).unref();
    this.#session.connector.want();
    this.#openStream(stream);
  }

  remove(stream: WatchStream): void {
    this.#all.delete(stream);
    if (this.#open.delete(stream.id)) this.#send(stream, "WatchCloseRequest");
    stream.suspend();
  }

  /** Grants credit, and opens the stream if it was waiting for its backlog to drain. Call this after each read. */
  afterRead(stream: WatchStream): void {
    this.#openStream(stream);
    const credit = stream.credit();
    if (credit === undefined) return;
    const frame = packFrame(FRAMES.CREDIT, stream.id, "WatchCredit", { streamId: stream.id, ...credit });
    this.#session.connector.send(frame);
  }

  requestProgress(stream: WatchStream): void {
    if (stream.id === 0) return;
    stream.progressWanted += 1;
    this.#send(stream, "WatchProgressRequest");
  }

  receive(id: number, frame: Buffer): void {
    const { connector } = this.#session;
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    const fault = stream.receive(bodyOf(frame, "WatchResponse"), frame.length - HEADER_BYTES);
    if (fault !== undefined) {
      connector.end(notConnected(`${connector.endpoint}: ${fault}`), { next: connector.endpoint });
      return;
    }
    connector.failures = 0;
    if (stream.error === undefined) this.afterRead(stream);
    else this.#ended(stream, stream.error);
  }

  refused(id: number, error: ZetcdError): void {
    const stream = this.#open.get(id);
    this.#open.delete(id);
    if (stream !== undefined) this.#ended(stream, error);
  }

  /** Opens a stream for each watch when a session becomes ready. */
  resume(): void {
    for (const stream of this.#all) this.#openStream(stream);
  }

  /** Suspends all watches when the session closes. */
  suspend(): void {
    this.#open.clear();
    for (const stream of this.#all) stream.suspend();
  }

  /** Fails every watch with the given error. */
  fail(error: ZetcdError): void {
    for (const stream of this.#all) {
      stream.error = error;
      stream.wake();
    }
    this.#all.clear();
  }

  close(): void {
    clearInterval(this.#idleTimer);
    // Established watches close normally, but a caller that is still waiting for its watch to be created must get an
    // error.
    for (const stream of this.#all) stream.isClosed = stream.isCreated;
    this.fail(closed());
  }

  /**
   * Requests progress notifications for idle watches. Without these, a compaction would cause an idle watch to fail on
   * the next reconnect, even though it has missed no events.
   */
  readonly #keepUp = (): void => {
    for (const stream of this.#open.values()) if (stream.checkIdle()) this.#send(stream, "WatchProgressRequest");
  };

  #send(stream: WatchStream, name: string): void {
    this.#session.connector.send(packFrame(FRAMES.WATCH, stream.id, name, { streamId: stream.id }));
  }

  #openStream(stream: WatchStream): void {
    const { connector, isReady } = this.#session;
    if (!isReady || !stream.canOpen) return;
    const request = stream.open(this.#session.nextId());
    this.#open.set(stream.id, stream);
    connector.send(packFrame(FRAMES.WATCH, stream.id, request.kind, request), this.#session.framesOwed());
  }

  #ended(stream: WatchStream, error: ZetcdError): void {
    const id = stream.id;
    this.remove(stream);
    if (this.#login.fixes(error, stream.refusals)) {
      stream.refusals += 1;
      stream.error = undefined;
      this.#all.add(stream);
      this.#session.logInAfter(id);
      this.#openStream(stream);
    } else {
      stream.error = error;
      stream.wake();
      if (error.reason === "NoLeader") this.#session.leave(error.message);
    }
  }
}
