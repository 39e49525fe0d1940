/** Manages a session's credentials, and determines which errors a new login can resolve. */
import type { ErrorReason } from "./errors.js";
import type { AuthenticateRequest } from "./messages.js";
import type { Settings } from "./options.js";

/** Errors that can be resolved by logging in again. A request that fails with one of them had no effect. */
const FIXED: ReadonlySet<ErrorReason> = new Set(["InvalidAuthToken", "AuthOldRevision", "UserEmpty"]);
/** Errors that mean no login is required, because authentication is disabled or the member is too old to support it. */
const NEEDLESS: ReadonlySet<ErrorReason> = new Set(["AuthNotEnabled", "UnknownMessage", "NotImplementedYet"]);
/** Maximum number of logins that a single request can trigger. */
const ATTEMPTS_MAX = 3;

interface Refusal {
  readonly reason: ErrorReason;
}

export class Login {
  token: string;
  /** The id of the most recent login request. Requests with a lower id were sent before that login. */
  requestId = 0;
  #user: string;
  #password: string;

  constructor({ user, password, token }: Settings) {
    this.#user = user;
    this.#password = password;
    this.token = token;
  }

  get hasUser(): boolean {
    return this.#user !== "";
  }

  /** Whether a new session must start by logging in. */
  get isDue(): boolean {
    return this.hasUser && this.token === "";
  }

  get request(): AuthenticateRequest {
    return { kind: "AuthenticateRequest", name: this.#user, password: this.#password };
  }

  /** Saves the credentials from an explicit login by the application, for use in later sessions and token refreshes. */
  adopt({ name, password }: AuthenticateRequest, token: string): void {
    this.#user = name;
    this.#password = password ?? "";
    this.token = token;
  }

  /** Returns whether an error was caused by the session's credentials, in which case a plain retry would fail again. */
  concerns({ reason }: Refusal): boolean {
    // If the client has a token, UserEmpty refers to a user name in the request, so logging in would not help.
    return FIXED.has(reason) && !(reason === "UserEmpty" && this.token !== "");
  }

  fixes(refusal: Refusal, attempts: number): boolean {
    return this.hasUser && attempts < ATTEMPTS_MAX && this.concerns(refusal);
  }

  isNeedless({ reason }: Refusal): boolean {
    return NEEDLESS.has(reason);
  }
}
