/** The user of a session, and which refusals a new log-in fixes. */
import type { ErrorReason } from "./errors.js";
import type { AuthenticateRequest } from "./messages.js";
import type { Settings } from "./options.js";

/** Nothing was done, and somebody who has just logged in would not have been refused. */
const FIXED: ReadonlySet<ErrorReason> = new Set(["InvalidAuthToken", "AuthOldRevision", "UserEmpty"]);
/** Nobody needs to log in here: authentication is off, or the member is older than it. */
const NEEDLESS: ReadonlySet<ErrorReason> = new Set(["AuthNotEnabled", "UnknownMessage", "NotImplementedYet"]);
/** Times that one request may cause a log-in. */
const ATTEMPTS_MAX = 3;

interface Refusal {
  readonly reason: ErrorReason;
}

export class Login {
  token: string;
  /** Of the newest log-in: requests with a smaller id were sent before it. */
  requestId = 0;
  #user: string;
  #password: string;

  constructor({ user, password, token }: Settings) {
    this.#user = user;
    this.#password = password;
    this.token = token;
  }

  /** Whether a session must begin with a log-in. */
  get isDue(): boolean {
    return this.#user !== "" && this.token === "";
  }

  get request(): AuthenticateRequest {
    return { kind: "AuthenticateRequest", name: this.#user, password: this.#password };
  }

  /** Keeps a log-in that the program has made itself, for later sessions and tokens. */
  adopt({ name, password }: AuthenticateRequest, token: string): void {
    this.#user = name;
    this.#password = password ?? "";
    this.token = token;
  }

  /** Whether it is about who asks, so that the same session would refuse it again. */
  concerns({ reason }: Refusal): boolean {
    // With a token it is the name in the request that is empty.
    return FIXED.has(reason) && !(reason === "UserEmpty" && this.token !== "");
  }

  fixes(refusal: Refusal, attempts: number): boolean {
    return this.#user !== "" && attempts < ATTEMPTS_MAX && this.concerns(refusal);
  }

  isNeedless({ reason }: Refusal): boolean {
    return NEEDLESS.has(reason);
  }
}
