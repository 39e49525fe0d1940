/**
 * Looks for a member that has a leader, on a second connection.
 * See docs/reference/protocol.md, "Leaving a live member".
 */
import type { Dialer, Link } from "./connection.js";
import { bodyOf, frameType, packFrame } from "./frame.js";
import { FRAMES } from "./messages.js";
import { CodecError } from "./msgpack.js";
import type { Settings } from "./options.js";

/** Asks the member to send REDIRECT while it lacks a leader for longer than an election. */
export const REDIRECT_FEATURE = "redirect";

export class Search {
  readonly #settings: Settings;
  readonly #dialer: Pick<Dialer, "dial">;
  #link: Link | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(settings: Settings, dialer: Pick<Dialer, "dial">) {
    this.#settings = settings;
    this.#dialer = dialer;
  }

  /** Greets the endpoints after `current` in turn, and reports the first that has a leader. Only one search runs. */
  start(current: string, found: (endpoint: string) => void): void {
    if (this.#link !== undefined) return;
    const { endpoints } = this.#settings;
    const position = endpoints.indexOf(current);
    this.#ask([...endpoints.slice(position + 1), ...endpoints.slice(0, position)], found);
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
      if (frame !== undefined && hasLeader(frame)) found(endpoint);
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

/** Returns whether the answer to HELLO comes from a member that accepts the client and has a leader. */
function hasLeader(frame: Buffer): boolean {
  try {
    return frameType(frame) === FRAMES.WELCOME && !bodyOf(frame, "Welcome").features.includes("leaderless");
  } catch (error) {
    if (error instanceof CodecError) return false;
    throw error;
  }
}
