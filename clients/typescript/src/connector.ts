/**
 * Maintains a session with one of the members for as long as the client needs one.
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
import { Membership } from "./membership.js";
import { FRAMES, type GoAway, type Member, type Welcome } from "./messages.js";
import { CodecError } from "./msgpack.js";
import type { Settings } from "./options.js";
import { Search } from "./search.js";

/** When a member shuts down, its clients spread their reconnects over this interval. */
const SPREAD_MS = 100;
/** Upper bound on the reconnect delay that a member can request. */
const AWAY_MS_MAX = 10_000;
/** Initial and maximum delay after every member has been tried without success. */
export const PAUSE_MS = [50, 1000] as const;

export interface Owner {
  /** Whether there is pending work that requires a session. */
  readonly isWanted: boolean;
  /** The auth token to send in HELLO. */
  readonly token: string;
  /** The feature names to send in HELLO. */
  readonly features: readonly string[];
  /** Whether ending the session would leave a write with an unknown outcome. */
  hasUnansweredWrite(): boolean;
  opened(welcome: Welcome): void;
  /** Called for each frame that is not a session control frame. */
  received(type: number, id: number, frame: Buffer): void;
  /** Called when the session closes. Outstanding requests will not receive a response. */
  ended(error: ZetcdError, firstUnreadId: number): void;
  /** Called when every member has permanently rejected this client. */
  excluded(error: ZetcdError): void;
}

export interface EndOptions {
  /** Minimum delay before reconnecting, in milliseconds. */
  readonly pause?: number;
  /** The endpoint to try first. By default, the client moves on to the next one. */
  readonly next?: string | undefined;
  /** Whether reconnecting to this member would fail in the same way. */
  readonly isFinal?: boolean;
  /** Whether the client, rather than the member, caused the session to close. */
  readonly isOwnFault?: boolean;
  /** The id of the first request that the member did not read, or 0 if the member did not report it. */
  readonly firstUnreadId?: number;
}

export class Connector {
  state: "idle" | "connecting" | "open" | "paused" | "closed" = "idle";
  welcome: Welcome | undefined;
  /** The endpoint of the current or most recently used member. */
  endpoint = "";
  /** The reason why the most recent session closed. A failed attempt at a spare does not replace an earlier reason. */
  lastError: ZetcdError | undefined;
  /** Number of sessions that have closed since the last successful response. */
  failures = 0;
  /** The times at which the session was opened and at which the latest frame was received. */
  openedAt = 0;
  heardAt = 0;
  readonly membership: Membership;
  readonly #settings: Settings;
  readonly #dialer: Dialer;
  readonly #owner: Owner;
  readonly #search: Search;
  #link: Link | undefined;
  /** Whether the token has been kept from an endpoint that has yet to pass its check. */
  #owesToken = false;
  /** The preferred endpoints that have permanently rejected this client. */
  readonly #refusals = new Set<string>();
  /** For each member that has sent GOAWAY, the earliest time to reconnect. */
  readonly #awayUntil = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;
  #timerDue = 0;

  constructor(settings: Settings, dialer: Dialer, owner: Owner) {
    this.#settings = settings;
    this.#dialer = dialer;
    this.#owner = owner;
    this.membership = new Membership(settings);
    this.#search = new Search(settings, dialer, this.membership);
  }

  send(frame: Buffer, owed = 0): void {
    this.#link?.send(frame, owed);
  }

  /** Signals that a session is needed, and starts connecting if the connector is idle. */
  want(): void {
    if (this.state === "idle") this.#connect();
  }

  /** Closes the current session, and starts a new one if there is pending work. */
  end(error: ZetcdError, options: EndOptions = {}): void {
    const { pause = 0, next, isFinal = false, isOwnFault = false, firstUnreadId = 0 } = options;
    const { membership, endpoint } = this;
    const wasOpen = this.state === "open";
    this.#settings.log("warn", wasOpen ? "session ended" : "connection failed", { endpoint, error: error.message });
    this.#drop();
    this.state = "paused";
    const isPreferred = membership.preferred.includes(endpoint);
    if (isPreferred || wasOpen || this.lastError === undefined) this.lastError = error;
    if (wasOpen && this.failures === 0) membership.served();
    this.failures = isOwnFault ? 0 : this.failures + 1;
    if (next !== undefined) membership.pin(next);
    if (isFinal && isPreferred) this.#refusals.add(endpoint);
    else this.#refusals.delete(endpoint);
    if (this.#refusals.size >= membership.preferred.length && (!isPreferred || membership.spares.length === 0)) {
      this.#refusals.clear();
      this.#owner.excluded(this.lastError);
    }
    this.#owner.ended(error, firstUnreadId);
    if (!this.#owner.isWanted) {
      this.state = "idle";
      return;
    }
    const rounds = this.failures / membership.roundSize;
    const wait = Math.max(pause, rounds > 0 && Number.isInteger(rounds) ? backoff(PAUSE_MS, rounds - 1) : 0);
    if (wait > 0) this.#pause(wait);
    else this.#connect();
  }

  /** Closes the session if this process has been paused long enough that the member may have expired the session. */
  leaveIfStale(): void {
    if (this.state !== "open" || now() - this.heardAt < this.#deadAfter - this.#pingInterval / 2) return;
    this.end(notConnected("this process was not running for too long"), { next: this.endpoint, isOwnFault: true });
  }

  /** Adopts the member list that the current session has given. */
  learn(members: readonly Member[]): void {
    this.membership.learn(this.endpoint, members, now());
    this.#dialer.retain([this.endpoint, ...this.membership.all]);
  }

  close(): void {
    if (this.state === "open") this.send(packFrame(FRAMES.GOAWAY, 0));
    this.#drop();
    this.state = "closed";
  }

  #drop(): void {
    this.#search.stop();
    clearTimeout(this.#timer);
    this.#link?.close();
    this.#link = undefined;
  }

  #connect(): void {
    const { connectTimeout } = this.#settings;
    const time = now();
    for (const [endpoint, until] of this.#awayUntil) if (until <= time) this.#awayUntil.delete(endpoint);
    const next = this.membership.next((endpoint) => !this.#awayUntil.has(endpoint));
    if (next === undefined) {
      this.#pause(Math.min(...this.#awayUntil.values()) - time);
      return;
    }
    this.endpoint = next;
    this.state = "connecting";
    const isCurrent = () => this.#link === link;
    const listener: Listener = {
      frame: (frame) => {
        if (isCurrent()) this.#receive(frame);
      },
      lost: (reason, diagnosis, hasOtherKeys = false) => {
        if (!isCurrent()) return;
        // A spare gets one attempt in several rounds, so trying one key each time could outlast a lease.
        if (hasOtherKeys && !this.membership.trusts(next)) {
          this.membership.pin(next);
          this.#connect();
          return;
        }
        // If the client has connected before, only an explicit rejection is final. Other failures may be temporary,
        // such as a key rotation or a proxy responding for a member that is down.
        const isFinal = diagnosis !== undefined && (diagnosis.isStated || this.welcome === undefined);
        this.end(notConnected(reason, diagnosis?.problem, !isFinal), { isFinal });
      },
    };
    const link = this.#dialer.dial(this.endpoint, listener);
    this.#link = link;
    this.#owesToken = !this.membership.trusts(next) && this.#owner.token !== "";
    this.#greet();
    this.#schedule(connectTimeout, () => {
      this.end(notConnected(`${this.endpoint}: no answer within ${connectTimeout} ms`));
    });
  }

  #greet(): void {
    const { features, token } = this.#owner;
    const hello = { client: this.#settings.name, features, token: this.#owesToken ? "" : token };
    this.send(packFrame(FRAMES.HELLO, 0, "ClientHello", hello));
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
      else if (type === FRAMES.REDIRECT && id === 0) this.#search.start(this.endpoint, this.#moveTo);
      else if (type === FRAMES.ERR && id === 0) this.#refused(frame);
      else this.#owner.received(type, id, frame);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      this.end(notConnected(`${this.endpoint} sent what cannot be read: ${error.message}`));
    }
  }

  #welcomed(welcome: Welcome): void {
    if (this.state !== "connecting") return;
    const objection = this.membership.objection(this.endpoint, welcome);
    if (objection !== undefined) {
      this.end(notConnected(objection));
    } else if (this.#owesToken) {
      this.#owesToken = false;
      this.#greet();
    } else {
      this.#open(welcome);
    }
  }

  #open(welcome: Welcome): void {
    this.state = "open";
    this.welcome = welcome;
    this.membership.opened(welcome.clusterId, this.heardAt);
    this.openedAt = this.heardAt;
    this.#refusals.clear();
    this.#schedule(this.#pingInterval, this.#checkLiveness);
    this.#owner.opened(welcome);
  }

  #dismissed({ reason, reconnectAfterMs, firstUnreadId }: GoAway): void {
    const pause = SPREAD_MS * Math.random();
    const away = Math.min(Number(reconnectAfterMs), AWAY_MS_MAX);
    if (away > 0) this.#awayUntil.set(this.endpoint, now() + away + pause);
    this.end(notConnected(`${this.endpoint} went away: ${reason}`), { pause, firstUnreadId: Number(firstUnreadId) });
  }

  /** Handles a member refusing to open a session, or no longer recognizing the current one. */
  #refused(frame: Buffer): void {
    const refusal = refusalOf(bodyOf(frame, "ErrorBody"));
    const isFinal = this.state === "connecting" && refusal.retry === "never";
    this.end(refused(refusal), { isFinal, next: refusal.reason === "SessionExpired" ? this.endpoint : undefined });
  }

  readonly #moveTo = (endpoint: string): void => {
    if (this.#owner.hasUnansweredWrite()) return;
    this.end(notConnected(`${this.endpoint} has no leader`), { next: endpoint, isOwnFault: true });
  };

  readonly #checkLiveness = (): void => {
    const time = now();
    const silence = time - this.heardAt;
    if (silence < this.#pingInterval) {
      this.#schedule(this.#pingInterval - silence, this.#checkLiveness);
    } else if (silence < this.#deadAfter) {
      this.send(packFrame(FRAMES.PING, 0));
      this.#schedule(Math.min(this.#pingInterval, this.#deadAfter - silence), this.#checkLiveness);
    } else if (time - this.#timerDue > this.#pingInterval / 2) {
      // This process was stalled, so read any frames that arrived in the meantime before giving up on the member.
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

/** Returns a backoff delay that doubles with each attempt. Half of the delay is random jitter. */
export function backoff([first, longest]: readonly [number, number], attempts: number): number {
  return Math.min(first * 2 ** Math.min(attempts, 30), longest) * (0.5 + 0.5 * Math.random());
}
