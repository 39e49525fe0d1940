/**
 * Judges from a member's answers whether it still serves.
 * See docs/reference/protocol.md, "Leaving a live member".
 */
import type { Call } from "./call.js";
import { now } from "./connector.js";
import { RESOURCE_EXHAUSTED, UNAVAILABLE, type Refusal, type ZetcdError } from "./errors.js";

/** Number of UNAVAILABLE errors, with no successful response in between, that triggers a failover. */
const UNAVAILABLE_MAX = 3;
/** How long a member may complete neither a lease renewal nor a write. This is longer than an election. */
const STALL_MS = 2500;

export class Progress {
  answeredAt = 0;
  /** The time of the last completed write, or of the session's start. */
  writtenAt = 0;
  #unavailableCount = 0;

  served(at: number): void {
    this.answeredAt = at;
    this.#unavailableCount = 0;
  }

  /** Records a refusal, and returns whether the client should leave the member. */
  refused({ reason, code }: Refusal, at: number): boolean {
    if (reason !== "KeyHidden") return code === UNAVAILABLE && ++this.#unavailableCount >= UNAVAILABLE_MAX;
    // The other members hide the key too.
    this.served(at);
    return false;
  }

  /** Returns whether the member has answered nothing since a call that has timed out was sent. */
  isSilentSince({ sentAt, lastError }: Call): boolean {
    // A member refuses a hidden key just before the deadline, which leaves a retry little time.
    return this.answeredAt < sentAt && lastError?.reason !== "KeyHidden";
  }

  /** Returns whether a call is a lease renewal that has failed because the member has stopped serving. */
  endangersLease({ renewingSince }: Call, error: ZetcdError): boolean {
    if (renewingSince === undefined || error.code === RESOURCE_EXHAUSTED) return false;
    return now() - Math.max(renewingSince, this.writtenAt) >= STALL_MS;
  }
}
