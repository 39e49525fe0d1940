/**
 * Asks the open session for the member list once a minute. The request is not a call, so nothing waits for it, and its
 * result says nothing about whether the member serves.
 */
import { now, type Connector } from "./connector.js";
import { refusalOf } from "./errors.js";
import { address, bodyOf, packFrame } from "./frame.js";
import type { Login } from "./login.js";
import { ASK_MS } from "./membership.js";
import { FRAMES } from "./messages.js";
import type { Settings } from "./options.js";

/** The session interface that the survey depends on. */
export interface Host {
  readonly connector: Connector;
  /** Whether requests may be sent. */
  readonly isReady: boolean;
  nextId(): number;
  logInAfter(requestId: number, isOptional: boolean): void;
}

export class Survey {
  readonly #settings: Settings;
  readonly #session: Host;
  readonly #login: Login;
  #timer: NodeJS.Timeout | undefined;
  #requestId: number | undefined;
  /** Whether a request is waiting for the session to log in. */
  #isDue = false;
  #refusals = 0;

  constructor(settings: Settings, session: Host, login: Login) {
    this.#settings = settings;
    this.#session = session;
    this.#login = login;
  }

  /** Call this when a session becomes ready, and after each later login. */
  resume(isLoggedIn: boolean): void {
    const { membership, endpoint } = this.#session.connector;
    this.#isDue &&= isLoggedIn;
    if (this.#timer === undefined) this.#schedule(membership.askAfter(endpoint, now()));
    else this.#askIfDue();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = this.#requestId = undefined;
    this.#isDue = false;
  }

  awaits(requestId: number): boolean {
    return requestId === this.#requestId;
  }

  receive(type: number, frame: Buffer): void {
    const requestId = this.#requestId ?? 0;
    this.#requestId = undefined;
    if (type === FRAMES.RES) {
      this.#session.connector.learn(bodyOf(frame, "MemberListResponse").members);
    } else if (type === FRAMES.ERR && this.#login.fixes(refusalOf(bodyOf(frame, "ErrorBody")), this.#refusals++)) {
      this.#isDue = true;
      this.#session.logInAfter(requestId, true);
      this.#askIfDue();
    }
  }

  #schedule(milliseconds: number | undefined): void {
    if (milliseconds === undefined) return;
    this.#timer = setTimeout(() => {
      this.#schedule(ASK_MS);
      this.#isDue = true;
      this.#refusals = 0;
      this.#askIfDue();
    }, milliseconds).unref();
  }

  #askIfDue(): void {
    if (!this.#isDue || !this.#session.isReady) return;
    this.#isDue = false;
    this.#requestId = this.#session.nextId();
    const frame = packFrame(FRAMES.REQ, 0, "MemberListRequest", { linearizable: true });
    address(frame, this.#requestId, Math.ceil(Math.min(this.#settings.timeout, ASK_MS)));
    this.#session.connector.send(frame);
  }
}
