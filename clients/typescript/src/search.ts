/**
 * Looks for a member that has a leader, on a second connection.
 * See docs/reference/protocol.md, "Leaving a live member".
 */
import type { Dialer, Link } from "./connection.js";
import { bodyOf, frameType, packFrame } from "./frame.js";
import type { Membership } from "./membership.js";
import { FRAMES, type Welcome } from "./messages.js";
import { CodecError } from "./msgpack.js";
import type { Settings } from "./options.js";

/** Asks the member to send REDIRECT while it lacks a leader for longer than an election. */
export const REDIRECT_FEATURE = "redirect";

export class Search {
  readonly #settings: Settings;
  readonly #dialer: Pick<Dialer, "dial">;
  readonly #membership: Membership;
  #link: Link | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(settings: Settings, dialer: Pick<Dialer, "dial">, membership: Membership) {
    this.#membership = membership;
    this.#settings = settings;
    this.#dialer = dialer;
  }

  /** Greets the endpoints after `current` in turn, and reports the first that has a leader. Only one search runs. */
  start(current: string, found: (endpoint: string) => void): void {
    if (this.#link === undefined) this.#ask(this.#membership.others(current), found);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#link?.close();
    this.#link = undefined;
  }

  #ask([endpoint, ...rest]: readonly string[], found: (endpoint: string) => void): void {
    if (endpoint === undefined) return;
    const answered = (frame?: Buffer) => {
      this.stop();
      const welcome = frame && welcomeOf(frame);
      const hasLeader = welcome !== undefined && !welcome.features.includes("leaderless");
      if (hasLeader && this.#membership.objection(endpoint, welcome) === undefined) found(endpoint);
      else this.#ask(rest, found);
    };
    const failed = () => {
      answered();
    };
    this.#link = this.#dialer.dial(endpoint, { frame: answered, lost: failed });
    this.#link.send(packFrame(FRAMES.HELLO, 0, "ClientHello", { client: this.#settings.name }));
    this.#timer = setTimeout(failed, this.#settings.connectTimeout);
  }
}

/** Decodes the answer to HELLO. Returns undefined unless the member accepts the client. */
function welcomeOf(frame: Buffer): Welcome | undefined {
  try {
    return frameType(frame) === FRAMES.WELCOME ? bodyOf(frame, "Welcome") : undefined;
  } catch (error) {
    if (error instanceof CodecError) return undefined;
    throw error;
  }
}
