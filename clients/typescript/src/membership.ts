/**
 * Decides which endpoints the client knows, which one it tries next, and when it asks for the member list.
 * See docs/reference/protocol.md, "Following the membership".
 *
 * Invariant: there is always a preferred endpoint, and no endpoint is both preferred and a spare.
 */
import type { Member } from "./messages.js";
import type { Settings } from "./options.js";

/** Interval in milliseconds between requests for the member list. */
export const ASK_MS = 60_000;
/** A program that ends this soon after its first WELCOME never asks. */
const FIRST_ASK_MS = 1000;
const LISTED_MAX = 64;
/** These patterns match the result of `hostOf`. */
const LOOPBACK = /^(localhost\.?|127(\.\d+){3}|\[::1\]|\[::ffff:7f\w\w:\w+\])$/;
const UNSPECIFIED = /^(0\.0\.0\.0|\[::\]|\[::ffff:0:0\]|\*)$/;

export class Membership {
  readonly #own: readonly string[];
  readonly #follows: boolean;
  readonly #isEncrypted: boolean;
  #clusterId: bigint | undefined;
  #firstAskAt: number | undefined;
  /** The endpoint that gave the current list, and the time at which it did. */
  #source: { readonly endpoint: string; readonly at: number } | undefined;
  /** The client's own endpoints that have been in a list. The others may be tunnels or proxies. */
  readonly #everListed = new Set<string>();
  #prefersListed = false;
  #preferred: readonly string[];
  #spares: readonly string[] = [];
  /** The preferred endpoint that was used last. */
  #last = "";
  /** Number of preferred endpoints tried in this round. */
  #tried = 0;
  /** Number of spares tried since the list arrived. */
  #sparesTried = 0;
  #pinned: string | undefined;

  constructor({ endpoints, follow, keys }: Pick<Settings, "endpoints" | "follow" | "keys">) {
    this.#own = this.#preferred = endpoints;
    this.#follows = follow;
    this.#isEncrypted = keys !== undefined;
  }

  get preferred(): readonly string[] {
    return this.#preferred;
  }

  get spares(): readonly string[] {
    return this.#spares;
  }

  get all(): readonly string[] {
    return [...this.#preferred, ...this.#spares];
  }

  get hasSeveral(): boolean {
    return this.roundSize > 1;
  }

  /** Number of attempts in a round: every preferred endpoint, and one spare. */
  get roundSize(): number {
    return this.#preferred.length + Math.min(this.#spares.length, 1);
  }

  isOwn(endpoint: string): boolean {
    return this.#own.includes(endpoint);
  }

  // --- choosing ---------------------------------------------------------------------------------

  /** Takes the next endpoint to try. Returns undefined if a whole round has none that is available. */
  next(isAvailable: (endpoint: string) => boolean): string | undefined {
    const pinned = this.#pinned;
    this.#pinned = undefined;
    if (pinned !== undefined && isAvailable(pinned)) return pinned;
    for (let step = 0; step <= this.#preferred.length; step++) {
      const endpoint = this.#advance();
      if (endpoint !== undefined && isAvailable(endpoint)) return endpoint;
    }
    return undefined;
  }

  /** Makes `endpoint` the next one to try. */
  pin(endpoint: string): void {
    this.#pinned = endpoint;
    this.#continueAfter(endpoint);
  }

  /** Starts a new round, because the endpoint that the client is leaving has served it. */
  served(): void {
    this.#tried = 0;
  }

  /** Returns the endpoints that a search asks, in order. */
  others(current: string): string[] {
    const position = this.#preferred.indexOf(current) + 1;
    const all = [...this.#preferred.slice(position), ...this.#preferred.slice(0, position), ...this.#spares];
    return all.filter((endpoint) => endpoint !== current);
  }

  #advance(): string | undefined {
    if (this.#tried >= this.#preferred.length) {
      this.#tried = 0;
      return this.#spares.length === 0 ? undefined : this.#spares[this.#sparesTried++ % this.#spares.length];
    }
    this.#tried += 1;
    this.#last = this.#preferred[(this.#preferred.indexOf(this.#last) + 1) % this.#preferred.length] ?? "";
    return this.#last;
  }

  #continueAfter(endpoint: string): void {
    if (this.#preferred.includes(endpoint)) this.#last = endpoint;
  }

  // --- checking ---------------------------------------------------------------------------------

  /** Returns why the client must not use an endpoint that has shown `clusterId`, or undefined if it may. */
  objection(endpoint: string, clusterId: bigint): string | undefined {
    if (this.isOwn(endpoint) || clusterId === this.#clusterId) return undefined;
    return `${endpoint} belongs to cluster ${inHex(clusterId)}, not to ${inHex(this.#clusterId ?? 0n)}`;
  }

  /** Records an open session. A new cluster id, which only an own endpoint may show, discards what was learned. */
  opened(endpoint: string, clusterId: bigint, now: number): void {
    this.#firstAskAt ??= now + FIRST_ASK_MS;
    if (clusterId === this.#clusterId) return;
    this.#clusterId = clusterId;
    this.#source = undefined;
    this.#everListed.clear();
    this.#prefersListed = false;
    this.#arrange(endpoint, []);
  }

  // --- learning ---------------------------------------------------------------------------------

  /** Returns how many milliseconds a new session waits before it asks for the list, or undefined if it never asks. */
  askAfter(endpoint: string, now: number): number | undefined {
    if (!this.#follows) return undefined;
    const due = this.#source?.endpoint === endpoint ? this.#source.at + ASK_MS : this.#firstAskAt;
    return Math.max((due ?? now) - now, 0);
  }

  /** Replaces the list with the one that `source` gave. */
  learn(source: string, members: readonly Pick<Member, "isLearner" | "nativeUrls">[], now: number): void {
    const ranked = members
      .filter(({ isLearner }) => !isLearner)
      .flatMap(({ nativeUrls }) => nativeUrls.map((url, rank) => ({ url, rank })))
      .sort((one, other) => one.rank - other.rank);
    const usable = ranked.map(({ url }) => url).filter((url) => this.#isUsable(url, source));
    const listed = [...new Set(usable)].slice(0, LISTED_MAX);
    for (const endpoint of listed) if (this.isOwn(endpoint)) this.#everListed.add(endpoint);
    this.#prefersListed = !this.isOwn(source) || (this.#prefersListed && listed.includes(source));
    this.#source = { endpoint: source, at: now };
    this.#arrange(source, listed);
  }

  #isUsable(url: string, source: string): boolean {
    const host = hostOf(url);
    if (host === undefined || UNSPECIFIED.test(host)) return false;
    const isLocal = source.startsWith("ipc://") || LOOPBACK.test(hostOf(source) ?? "");
    // Without encryption, a tunnel that ends on this machine may be all that protects the password.
    return LOOPBACK.test(host) ? isLocal : !isLocal || this.#isEncrypted;
  }

  #arrange(current: string, listed: readonly string[]): void {
    const kept = this.#own.filter((own) => own === current || listed.includes(own) || !this.#everListed.has(own));
    const preferred = this.#prefersListed ? listed : kept;
    this.#preferred = preferred.length > 0 ? preferred : this.#own;
    this.#spares = [...new Set([...listed, ...this.#own]).difference(new Set(this.#preferred))];
    this.#sparesTried = 0;
    this.#continueAfter(current);
  }
}

/** Returns the canonical host of `tcp://host:port`, or undefined if `url` has another form. */
function hostOf(url: string): string | undefined {
  const [, host, port] = /^tcp:\/\/(\[[\da-fA-F:.]+\]|[\w.*-]+):([1-9]\d*)$/.exec(url) ?? [];
  if (host === undefined) return undefined;
  // The URL parser checks the port, and knows every spelling of an IP address if the scheme is http.
  return URL.parse(`http://${host}:${port ?? ""}`)?.hostname;
}

function inHex(clusterId: bigint): string {
  return clusterId.toString(16);
}
