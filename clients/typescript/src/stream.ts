/**
 * One watch across sessions: position, order, credit, and what is unread.
 *
 * Invariants
 *   - `nextRevision` is the first revision of which the queue and what was read from it may not have everything:
 *     a new stream starts there, and nothing is lost or repeated.
 *   - Fragments of a revision are put together before anybody sees them.
 *   - Credit is granted only for what was read, so at most one initial credit lies unread.
 */
import { watchEnded, WatchCompactedError, type ZetcdError } from "./errors.js";
import { PROTOCOL, type Event, type WatchCreateRequest, type WatchResponse } from "./messages.js";

/** More is granted once half of the initial credit was read. */
const MESSAGES_STEP = PROTOCOL.watch_credit.messages / 2;
const BYTES_STEP = PROTOCOL.watch_credit.bytes / 2;

/** The watch id of the answer to a request for progress. */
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
  /** 0: not open in the current session. */
  id = 0;
  isCreated = false;
  isClosed = false;
  /** Where the store was when the watch was created first. */
  createdRevision = 0n;
  nextRevision: bigint;
  /** Ends the watch once everything before it was read. */
  error: ZetcdError | undefined;
  /** Times that it was refused for an old token since it was open. */
  refusals = 0;
  /** Requests of the user for progress that have no answer yet. */
  progressWanted = 0;
  readonly #request: Omit<WatchCreateRequest, "streamId">;
  readonly #queue: Unread[] = [];
  /** Events of the first response in the queue that were read. */
  #eventsRead = 0;
  /** It has brought something since the last `checkIdle`. */
  #isBusy = false;
  #sequence = 0n;
  #fragments: Event[] = [];
  #fragmentMessages = 0;
  #fragmentBytes = 0;
  #readMessages = 0;
  #readBytes = 0;
  /** What the server may still send. */
  #creditMessages = 0;
  #creditBytes = 0;
  #wake: (() => void) | undefined;

  constructor(request: Omit<WatchCreateRequest, "streamId">) {
    this.#request = request;
    this.nextRevision = BigInt(request.startRevision ?? 0);
  }

  /** Begins a stream in a new session; returns what to send. */
  open(id: number): WatchCreateRequest {
    this.id = id;
    this.#sequence = 0n;
    this.#readMessages = this.#readBytes = 0;
    this.#creditMessages = PROTOCOL.watch_credit.messages;
    this.#creditBytes = PROTOCOL.watch_credit.bytes;
    return { ...this.#request, streamId: id, startRevision: this.nextRevision };
  }

  get needsLeader(): boolean {
    return this.#request.needLeader ?? false;
  }

  /** Its session is over; what was not complete will come again. */
  suspend(): void {
    this.id = 0;
    this.#fragments = [];
    this.#fragmentMessages = this.#fragmentBytes = 0;
  }

  /** Whether it needs a stream, and so little is unread that a new initial credit is due. */
  get canOpen(): boolean {
    const isWanted = this.id === 0 && !this.isClosed && this.error === undefined;
    return isWanted && this.#queue.length <= MESSAGES_STEP;
  }

  /** Takes a response whose body has so many bytes; says what is wrong with it, if anything. */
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

  /** Whether the stream has brought nothing since the last call, and has nothing unread. */
  checkIdle(): boolean {
    const isIdle = !this.#isBusy && this.#sequence > 0n && this.#queue.length === 0;
    this.#isBusy = false;
    return isIdle;
  }

  /** The first revision that was not read completely. */
  get unreadRevision(): bigint {
    const next = this.#queue.find(({ response }) => response.events.length > 0);
    return next?.response.events[this.#eventsRead]?.kv.modRevision ?? this.nextRevision;
  }

  /**
   * The next response, cut to this many events; undefined if there is none yet. Throws the error that ended the
   * watch.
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

  /** The credit to grant now, undefined if it can wait. */
  credit(): Credit | undefined {
    if (this.id === 0 || this.error !== undefined) return undefined;
    if (this.#readMessages < MESSAGES_STEP && this.#readBytes < BYTES_STEP) return undefined;
    const credit = { messages: this.#readMessages, bytes: this.#readBytes };
    this.#readMessages = this.#readBytes = 0;
    this.#creditMessages += credit.messages;
    this.#creditBytes += credit.bytes;
    return credit;
  }

  /** Resolves at the next news: something to read, the creation, or the end. */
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
