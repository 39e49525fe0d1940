/**
 * The state of one watch across sessions: its resume revision, sequence number, credit and unread responses.
 *
 * Invariants
 *   - `nextRevision` is the first revision of which the queue and what was read from it may not have everything:
 *     a new stream starts there, and nothing is lost or repeated.
 *   - Fragments of a revision are put together before anybody sees them.
 *   - Credit is granted only for what was read, so at most one initial credit lies unread.
 */
import { watchEnded, WatchCompactedError, type ZetcdError } from "./errors.js";
import { PROTOCOL, type Event, type WatchCreateRequest, type WatchResponse } from "./messages.js";

/** More credit is granted once half of the initial credit has been consumed. */
const MESSAGES_STEP = PROTOCOL.watch_credit.messages / 2;
const BYTES_STEP = PROTOCOL.watch_credit.bytes / 2;

/** The watch id that the server uses when responding to a progress request. */
const WHOLE_STREAM = -1n;

interface Unread {
  readonly streamId: number;
  readonly messages: number;
  readonly bytes: number;
  readonly response: WatchResponse;
}

export interface Credit {
  readonly messages: number;
  readonly bytes: number;
}

export class WatchStream {
  /** The stream id, or 0 if the stream is not open in the current session. */
  id = 0;
  isCreated = false;
  isClosed = false;
  /** The store revision at the time the watch was first created. */
  createdRevision = 0n;
  nextRevision: bigint;
  /** The error that terminates the watch. It is thrown after all queued responses have been read. */
  error: ZetcdError | undefined;
  /** Number of times the watch has been rejected because of a stale token since it was last open. */
  refusals = 0;
  /** Number of progress requests from the application that are still awaiting a response. */
  progressWanted = 0;
  readonly #request: Omit<WatchCreateRequest, "streamId">;
  readonly #queue: Unread[] = [];
  /** Number of events already read from the response at the head of the queue. */
  #eventsRead = 0;
  /** Whether the stream has received data since the last call to `checkIdle`. */
  #isBusy = false;
  #sequence = 0n;
  #fragments: Event[] = [];
  #fragmentMessages = 0;
  #fragmentBytes = 0;
  #readMessages = 0;
  #readBytes = 0;
  /** The server's remaining flow-control credit. */
  #creditMessages = 0;
  #creditBytes = 0;
  #wake: (() => void) | undefined;

  constructor(request: Omit<WatchCreateRequest, "streamId">) {
    this.#request = request;
    this.nextRevision = BigInt(request.startRevision ?? 0);
  }

  /** Starts a stream in a new session and returns the create request to send. */
  open(id: number): WatchCreateRequest {
    this.id = id;
    this.#sequence = 0n;
    this.#readMessages = this.#readBytes = 0;
    this.#creditMessages = PROTOCOL.watch_credit.messages;
    this.#creditBytes = PROTOCOL.watch_credit.bytes;
    return { ...this.#request, streamId: id, startRevision: this.nextRevision };
  }

  /**
   * Marks the stream as disconnected and discards any incomplete response, which will be resent when the watch resumes.
   */
  suspend(): void {
    this.id = 0;
    this.#fragments = [];
    this.#fragmentMessages = this.#fragmentBytes = 0;
  }

  /** Whether the watch needs a stream and has few enough unread responses to open one with full credit. */
  get canOpen(): boolean {
    const isWanted = this.id === 0 && !this.isClosed && this.error === undefined;
    return isWanted && this.#queue.length <= MESSAGES_STEP;
  }

  /** Processes a response with the given body size. Returns an error message if the response violates the protocol. */
  receive(response: WatchResponse, bytes: number): string | undefined {
    this.#sequence += 1n;
    if (response.sequence !== this.#sequence) return `a watch response was lost before number ${response.sequence}`;
    const hasCredit = this.#creditMessages > 0 && this.#creditBytes > 0;
    if (!hasCredit && !response.canceled && this.#fragmentMessages === 0) return "a watch got more than its credit";
    this.#creditMessages -= 1;
    this.#creditBytes -= bytes;
    if (response.canceled) {
      const { compactRevision, cancelReason } = response;
      this.error = compactRevision === 0n ? watchEnded(cancelReason) : new WatchCompactedError(compactRevision);
    } else if (response.created) {
      this.#created(response);
      this.#readMessages += 1;
      this.#readBytes += bytes;
      return undefined;
    } else {
      this.#delivered(response, bytes);
    }
    this.wake();
    return undefined;
  }

  #created(response: WatchResponse): void {
    this.refusals = 0;
    if (this.isCreated) return;
    this.isCreated = true;
    this.createdRevision = response.header.revision;
    if (this.nextRevision <= 0n) this.nextRevision = response.header.revision + 1n;
    this.wake();
  }

  #delivered(response: WatchResponse, bytes: number): void {
    this.#fragmentMessages += 1;
    this.#fragmentBytes += bytes;
    if (response.fragment) {
      for (const event of response.events) this.#fragments.push(event);
      return;
    }
    const events = this.#fragments.length === 0 ? response.events : [...this.#fragments, ...response.events];
    const isProgress = events.length === 0 && response.watchId === WHOLE_STREAM;
    const [messages, bytesOfAll] = [this.#fragmentMessages, this.#fragmentBytes];
    const unread = { streamId: this.id, messages, bytes: bytesOfAll, response: { ...response, events } };
    if (isProgress && this.progressWanted === 0) {
      this.#consume(unread);
    } else {
      if (isProgress) this.progressWanted -= 1;
      this.#isBusy = true;
      this.#queue.push(unread);
    }
    this.#fragments = [];
    this.#fragmentMessages = this.#fragmentBytes = 0;
    const complete = response.header.revision + 1n;
    if (complete > this.nextRevision) this.nextRevision = complete;
  }

  /** Returns whether the stream has received nothing since the previous call and has no unread responses. */
  checkIdle(): boolean {
    const isIdle = !this.#isBusy && this.#sequence > 0n && this.#queue.length === 0;
    this.#isBusy = false;
    return isIdle;
  }

  /** The first revision that has not been fully read. */
  get unreadRevision(): bigint {
    const next = this.#queue.find(({ response }) => response.events.length > 0);
    return next?.response.events[this.#eventsRead]?.kv.modRevision ?? this.nextRevision;
  }

  /**
   * Returns the next response, limited to `eventsMax` events, or undefined if none is available yet. If the watch
   * has failed and the queue is empty, throws the watch's error.
   */
  take(eventsMax: number): WatchResponse | undefined {
    const [next] = this.#queue;
    if (next === undefined) {
      if (this.error !== undefined) throw this.error;
      return undefined;
    }
    const events = next.response.events.slice(this.#eventsRead, this.#eventsRead + eventsMax);
    this.#eventsRead += events.length;
    if (this.#eventsRead === next.response.events.length) {
      this.#eventsRead = 0;
      this.#queue.shift();
      this.#consume(next);
    }
    return { ...next.response, events };
  }

  #consume({ streamId, messages, bytes }: Unread): void {
    if (streamId !== this.id) return;
    this.#readMessages += messages;
    this.#readBytes += bytes;
  }

  /** Returns the credit to grant, or undefined if too little has been consumed so far. */
  credit(): Credit | undefined {
    if (this.id === 0 || this.error !== undefined) return undefined;
    if (this.#readMessages < MESSAGES_STEP && this.#readBytes < BYTES_STEP) return undefined;
    const credit = { messages: this.#readMessages, bytes: this.#readBytes };
    this.#readMessages = this.#readBytes = 0;
    this.#creditMessages += credit.messages;
    this.#creditBytes += credit.bytes;
    return credit;
  }

  /** Resolves when a response becomes available, or when the watch is created or terminated. */
  news(): Promise<void> {
    return new Promise((resolve) => {
      const earlier = this.#wake;
      this.#wake = () => {
        earlier?.();
        resolve();
      };
    });
  }

  wake(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}
