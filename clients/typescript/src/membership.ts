/**
 * Decides which endpoints the client knows, which one it tries next, and when it asks for the member list.
 * See docs/reference/protocol.md, "Following the membership".
 *
 * Invariant: there is always a preferred endpoint, and no endpoint is both preferred and a spare.
 */
import type { Member, Welcome } from "./messages.js";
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
  readonly #follow: boolean | undefined;
  readonly #isEncrypted: boolean;
  #isFollowing = false;
  #clusterId = 0n;
  #firstAskAt: number | undefined;
  /** The endpoint that gave this cluster's last list, and the time at which it did. */
  #source: { readonly endpoint: string; readonly at: number } | undefined;
  /** The own endpoints and the voters' ids that a list has had, with whether the last one lacks them. */
  readonly #isGone = new Map<string | bigint, boolean>();
  #prefersLearned = false;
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
    this.#follow = follow;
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

  /** Returns whether an endpoint needs no check. */
  trusts(endpoint: string): boolean {
    return this.#own.includes(endpoint) && !this.#isGone.get(endpoint);
  }

  /** Returns why the client must not use an endpoint that has shown these ids, or undefined if it may. */
  objection(endpoint: string, { clusterId, memberId }: Pick<Welcome, "clusterId" | "memberId">): string | undefined {
    const isMember = clusterId === this.#clusterId && !this.#isGone.get(memberId);
    if (isMember || this.#isEncrypted || this.trusts(endpoint)) return undefined;
    const [member, its, own] = [memberId, clusterId, this.#clusterId].map((id) => id.toString(16));
    const advice = "restart the client if you have restored that";
    return `${endpoint}: its member ${member} of cluster ${its} is no member of cluster ${own}; ${advice}`;
  }

  /** Records an open session. */
  opened(clusterId: bigint, now: number): void {
    this.#firstAskAt ??= now + FIRST_ASK_MS;
    if (clusterId === this.#clusterId) return;
    this.#source = undefined;
    this.#clusterId = clusterId;
    // A stranger must not retire what the former cluster has listed.
    for (const [each, isGone] of this.#isGone) if (!isGone) this.#isGone.delete(each);
  }

  // --- learning ---------------------------------------------------------------------------------

  /** Returns how many milliseconds a new session waits before it asks for the list, or undefined if it never asks. */
  askAfter(endpoint: string, now: number): number | undefined {
    if (!(this.#follow ?? this.#own.length > 1)) return undefined;
    const due = this.#source?.endpoint === endpoint ? this.#source.at + ASK_MS : this.#firstAskAt;
    return Math.max((due ?? now) - now, 0);
  }

  /** Replaces the list with the one that `source` gave. */
  learn(source: string, members: readonly Pick<Member, "id" | "isLearner" | "nativeUrls">[], now: number): void {
    const isOwn = (endpoint: string) => this.#own.includes(endpoint);
    const voters = members.filter(({ isLearner }) => !isLearner);
    const urls = voters
      .flatMap(({ nativeUrls }) => nativeUrls.map((url, rank) => ({ url, rank })))
      .sort((one, other) => one.rank - other.rank)
      .map(({ url }) => url);
    const listed = [...new Set(urls)].filter((url) => !UNSPECIFIED.test(hostOf(url) ?? "*")).slice(0, LISTED_MAX);
    for (const each of this.#isGone.keys()) this.#isGone.set(each, true);
    this.#isGone.delete(source);
    for (const each of [...listed.filter(isOwn), ...voters.map(({ id }) => id)]) this.#isGone.set(each, false);

    const shared = listed.filter((url) => this.#follow === true || !LOOPBACK.test(hostOf(url) ?? ""));
    this.#isFollowing ||= this.#follow ?? shared.some(isOwn);
    const learned = this.#isFollowing ? shared : [];
    this.#prefersLearned = !isOwn(source) || (this.#prefersLearned && learned.includes(source));
    const preferred = this.#prefersLearned ? learned : this.#own.filter((own) => this.trusts(own));
    this.#preferred = preferred.length > 0 ? preferred : [source];
    this.#spares = [...new Set([...learned, ...this.#own]).difference(new Set(this.#preferred))];
    this.#sparesTried = 0;
    this.#source = { endpoint: source, at: now };
    this.#continueAfter(source);
  }
}

/** Returns the canonical host of `tcp://host:port`, or undefined if `url` has another form. */
function hostOf(url: string): string | undefined {
  const [, host, port] = /^tcp:\/\/(\[[\da-fA-F:.]+\]|[\w.*-]+):([1-9]\d*)$/.exec(url) ?? [];
  if (host === undefined) return undefined;
  // The URL parser checks the port, and knows every spelling of an IP address if the scheme is http.
  return URL.parse(`http://${host}:${port ?? ""}`)?.hostname;
}
