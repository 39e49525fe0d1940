/**
 * Keeps a session with some member while one is wanted.
 *
 *     idle ──wanted──> connecting ──WELCOME──> open
 *      ^                 │ ^                    │
 *      │          failed │ │ pause over         │ silence, GOAWAY, loss, refusal, or the owner leaves
 *      │                 v │                    │
 *      └──not wanted─── paused <────────────────┘   (no pause if another member is still untried)
 */
import type { Dialer, Link, Listener } from "./connection.js";
import { notConnected, refusalOf, refused, type ZetcdError } from "./errors.js";
import { bodyOf, frameType, packFrame, pongTo, requestIdOf } from "./frame.js";
import { FRAMES, type GoAway, type Welcome } from "./messages.js";
import { CodecError } from "./msgpack.js";
import type { Settings } from "./options.js";

/** Clients of a member that stops come to the others within this time. */
const SPREAD_MS = 100;
/** The longest time for which a member is believed that it wants to be left alone. */
const AWAY_MS_MAX = 10_000;
/** Pause after every member has failed once: the first and the longest. */
const PAUSE_MS = [50, 1000] as const;

export interface Owner {
  /** Whether anything needs a session. */
  readonly isWanted: boolean;
  /** Text for HELLO. */
  readonly token: string;
  /** Names for HELLO. */
  readonly features: readonly string[];
  opened(welcome: Welcome): void;
  /** A frame that is not about the session itself. */
  received(type: number, id: number, frame: Buffer): void;
  /** The session is over: nothing that was sent in it will be answered. */
  ended(error: ZetcdError, firstUnreadId: number): void;
  /** No member will ever have this client. */
  excluded(error: ZetcdError): void;
}

export interface EndOptions {
  /** Milliseconds to wait at least. */
  readonly pause?: number;
  /** Whether to go on with another member; true. */
  readonly moves?: boolean;
  /** Whether this member would answer the same again. */
  readonly isFinal?: boolean;
  /** Whether the member did nothing wrong. */
  readonly isOwnFault?: boolean;
  /** The member has not read the requests from this id on; 0 = it has not said so. */
  readonly firstUnreadId?: number;
}

export class Connector {
  state: "idle" | "connecting" | "open" | "paused" | "closed" = "idle";
  welcome: Welcome | undefined;
  /** The member in use, or the last one. */
  endpoint = "";
  /** Why the last session ended. */
  lastError: ZetcdError | undefined;
  /** Sessions that ended since anything was answered. */
  failures = 0;
  /** When the session began, and when the member was heard last. */
  openedAt = 0;
  heardAt = 0;
  readonly #settings: Settings;
  readonly #dialer: Pick<Dialer, "dial">;
  readonly #owner: Owner;
  #link: Link | undefined;
  #position = 0;
  /** Members that will never have us. */
  readonly #refusals = new Set<string>();
  /** When members that went away want to be asked again. */
  readonly #awayUntil = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;
  #timerDue = 0;

  constructor(settings: Settings, dialer: Pick<Dialer, "dial">, owner: Owner) {
    this.#settings = settings;
    this.#dialer = dialer;
    this.#owner = owner;
  }

  send(frame: Buffer, owed = 0): void {
    this.#link?.send(frame, owed);
  }

  /** Something needs a session. */
  want(): void {
    if (this.state === "idle") this.#connect();
  }

  /** Gives the session up, and begins another one if it is wanted. */
  end(error: ZetcdError, options: EndOptions = {}): void {
    const { pause = 0, moves = true, isFinal = false, isOwnFault = false, firstUnreadId = 0 } = options;
    const { endpoints, log } = this.#settings;
    const event = this.state === "open" ? "session ended" : "connection failed";
    log("warn", event, { endpoint: this.endpoint, error: error.message });
    this.#drop();
    this.state = "paused";
    this.lastError = error;
    this.failures = isOwnFault ? 0 : this.failures + 1;
    if (moves) this.#position += 1;
    if (isFinal) this.#refusals.add(this.endpoint);
    else this.#refusals.delete(this.endpoint);
    if (this.#refusals.size >= endpoints.length) {
      this.#refusals.clear();
      this.#owner.excluded(error);
    }
    this.#owner.ended(error, firstUnreadId);
    if (!this.#owner.isWanted) {
      this.state = "idle";
      return;
    }
    const rounds = Math.floor(this.failures / endpoints.length);
    const wait = Math.max(pause, rounds > 0 ? backoff(PAUSE_MS, rounds - 1) : 0);
    if (wait > 0) this.#pause(wait);
    else this.#connect();
  }

  /** Ends the session if this process has slept for so long that the member may have ended it. */
  leaveIfStale(): void {
    if (this.state !== "open" || now() - this.heardAt < this.#deadAfter - this.#pingInterval / 2) return;
    this.end(notConnected("this process was not running for too long"), { moves: false, isOwnFault: true });
  }

  close(): void {
    if (this.state === "open") this.send(packFrame(FRAMES.GOAWAY, 0));
    this.#drop();
    this.state = "closed";
  }

  #drop(): void {
    clearTimeout(this.#timer);
    this.#link?.close();
    this.#link = undefined;
  }

  #connect(): void {
    const { endpoints, connectTimeout, name } = this.#settings;
    const time = now();
    const next = endpoints.map((_, offset) => endpoints[(this.#position + offset) % endpoints.length] ?? "");
    const times = next.map((endpoint) => this.#awayUntil.get(endpoint) ?? 0);
    const offset = times.findIndex((until) => until <= time);
    if (offset === -1) {
      this.#pause(Math.min(...times) - time);
      return;
    }
    this.#position += offset;
    this.endpoint = next[offset] ?? "";
    this.state = "connecting";
    const isCurrent = () => this.#link === link;
    const listener: Listener = {
      frame: (frame) => {
        if (isCurrent()) this.#receive(frame);
      },
      lost: (reason, diagnosis) => {
        // A running program outlasts a change of keys, and a proxy that answers for a member that is down.
        const isFinal = diagnosis !== undefined && (diagnosis.isStated || this.welcome === undefined);
        if (isCurrent()) this.end(notConnected(reason, diagnosis?.problem, !isFinal), { isFinal });
      },
    };
    const link = this.#dialer.dial(this.endpoint, listener);
    this.#link = link;
    const { features, token } = this.#owner;
    link.send(packFrame(FRAMES.HELLO, 0, "ClientHello", { client: name, features, token }));
    this.#schedule(connectTimeout, () => {
      this.end(notConnected(`${this.endpoint}: no answer within ${connectTimeout} ms`));
    });
  }

  #pause(milliseconds: number): void {
    this.state = "paused";
    this.#schedule(milliseconds, () => {
      this.state = "idle";
      if (this.#owner.isWanted) this.#connect();
    });
  }

  #receive(frame: Buffer): void {
    this.heardAt = now();
    try {
      const type = frameType(frame);
      const id = requestIdOf(frame);
      if (type === FRAMES.PING) this.send(pongTo(frame));
      else if (type === FRAMES.WELCOME) this.#welcomed(bodyOf(frame, "Welcome"));
      else if (type === FRAMES.GOAWAY) this.#dismissed(bodyOf(frame, "GoAway"));
      else if (type === FRAMES.ERR && id === 0) this.#refused(frame);
      else this.#owner.received(type, id, frame);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      this.end(notConnected(`${this.endpoint} sent what cannot be read: ${error.message}`));
    }
  }

  #welcomed(welcome: Welcome): void {
    if (this.state !== "connecting") return;
    this.state = "open";
    this.welcome = welcome;
    this.openedAt = this.heardAt;
    this.#refusals.clear();
    this.#schedule(this.#pingInterval, this.#checkLiveness);
    this.#owner.opened(welcome);
  }

  #dismissed({ reason, reconnectAfterMs, firstUnreadId }: GoAway): void {
    const pause = SPREAD_MS * Math.random();
    const away = Math.min(Number(reconnectAfterMs), AWAY_MS_MAX);
    this.#awayUntil.set(this.endpoint, now() + away + pause);
    this.end(notConnected(`${this.endpoint} went away: ${reason}`), { pause, firstUnreadId: Number(firstUnreadId) });
  }

  /** The member has no session for us, or wants none. */
  #refused(frame: Buffer): void {
    const refusal = refusalOf(bodyOf(frame, "ErrorBody"));
    const isFinal = this.state === "connecting" && refusal.retry === "never";
    this.end(refused(refusal), { isFinal, moves: refusal.reason !== "SessionExpired" });
  }

  readonly #checkLiveness = (): void => {
    const time = now();
    const silence = time - this.heardAt;
    if (silence < this.#pingInterval) {
      this.#schedule(this.#pingInterval - silence, this.#checkLiveness);
    } else if (silence < this.#deadAfter) {
      this.send(packFrame(FRAMES.PING, 0));
      this.#schedule(Math.min(this.#pingInterval, this.#deadAfter - silence), this.#checkLiveness);
    } else if (time - this.#timerDue > this.#pingInterval / 2) {
      // This process was held up: first it reads what has come meanwhile.
      this.#schedule(10, this.#checkLiveness);
    } else {
      this.end(notConnected(`${this.endpoint} was silent for ${Math.round(silence)} ms`));
    }
  };

  get #pingInterval(): number {
    return Math.max(Number(this.welcome?.pingIntervalMs ?? 0), 1);
  }

  get #deadAfter(): number {
    return Math.max(Number(this.welcome?.deadAfterMs ?? 0), this.#pingInterval);
  }

  #schedule(milliseconds: number, action: () => void): void {
    clearTimeout(this.#timer);
    this.#timerDue = now() + milliseconds;
    this.#timer = setTimeout(action, milliseconds);
  }
}

export function now(): number {
  return performance.now();
}

/** A pause that doubles with each attempt, half of it random. */
export function backoff([first, longest]: readonly [number, number], attempts: number): number {
  return Math.min(first * 2 ** Math.min(attempts, 30), longest) * (0.5 + 0.5 * Math.random());
}
