// Follows the changes to a key or prefix through interruptions. Each change is delivered once and in order, or is
// reported as skipped.
//
// A silent stream looks the same as a hung one. The feed therefore reads the cluster's revision at intervals, and counts
// as current only if the stream has reached it, through events or progress notifications. An idle tab makes no requests,
// so that its token expires. It keeps the stream that it has, and goes by the progress notifications alone.

import { CallError, asCallError, attempt, call, isRestored, lastChange, listen, post } from "./api.js";
import { fromBase64, prefixEnd } from "./bytes.js";
import { number, revisionOf } from "./format.js";
import { repeat } from "./live.js";
import { isIdle, isLocked, session } from "./session.js";

const RETRY_MS = 2000;
// Reopen a stream that is behind and has been silent for this long. The limit then doubles, in case it was only slow.
const SILENCE_MS = 15_000;
const INVALID_ARGUMENT = 3;
// All tabs share six HTTP/1.1 connections to an address, and each stream holds one. The oldest streams give way.
export const STREAMS_MAX = 4;

// Each tab tells the others when its stream opens or closes.
const tabs = new BroadcastChannel("streams");
const tab = Math.random();

/** Yields the stream's responses, and calls `heard` whenever any bytes arrive. */
async function* responses(request, signal, heard) {
  const metadata = { "Grpc-Metadata-Zetcd-Progress": "true" };
  const response = await post("watch", { create_request: request }, { signal, needsLeader: true, metadata });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read();
    if (done) throw new CallError("the connection was closed", 14);
    heard();
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) {
      const { result, error } = JSON.parse(line);
      if (error) throw new CallError(error.message, error.code);
      if (result.canceled && !result.compact_revision) throw new CallError(result.cancel_reason ?? "canceled", 9);
      yield result;
    }
  }
}

function changeOf({ type, kv }) {
  const version = type === "DELETE" ? 0 : Number(kv.version);
  return { key: fromBase64(kv.key), revision: Number(kv.mod_revision), version, bytes: fromBase64(kv.value).length };
}

export class Feed {
  /** The revision at which the feed began, or 0 until it is known. */
  first = 0;
  isRefused = false;
  /** The first revision that has not been delivered in full, and how many of its changes have been. */
  #next = 0;
  #taken = 0;
  /** The header and the revision of the last check, and the last change that was delivered. */
  #header = null;
  #revision = 0;
  #last = null;
  #skipsToNow = false;
  #running = null;
  #stream = null;
  /** The tabs whose streams are newer than this feed's. */
  #newer = new Set();
  #silenceMs = SILENCE_MS;

  /** `view` is a `Watch`, which is told about everything that happens. */
  constructor({ key, prefix = "", from, only }, view) {
    const range = key ? { key: btoa(key) } : { key: btoa(prefix || "\0"), range_end: btoa(prefixEnd(prefix)) };
    this.request = { ...range, fragment: true, filters: ["NOPUT", "NODELETE"].filter((each) => each === only) };
    this.first = this.#next = revisionOf(from);
    this.view = view;
  }

  start() {
    this.stop();
    const { signal } = (this.#running = new AbortController());
    this.isRefused = false;
    const check = () =>
      this.#check(signal)
        .catch((error) => signal.aborted || this.#fail(error))
        .then(() => (this.#stream ? undefined : RETRY_MS));
    this.checkNow = repeat(check, signal, { inBackground: true });
    const leave = () => this.#isUnwanted() && this.#close();
    document.addEventListener("visibilitychange", leave, { signal });
    listen("session", leave, signal);
    tabs.addEventListener("message", ({ data }) => this.#noteStream(data), { signal });
  }

  #noteStream({ tab: other, isOpen }) {
    this.#newer[isOpen ? "add" : "delete"](other);
    if (this.#stream && this.#newer.size >= STREAMS_MAX) this.view.crowdedOut();
  }

  stop() {
    this.#running?.abort();
    this.#close();
  }

  skipToNow() {
    this.#skipsToNow = true;
  }

  /** A feed that begins in a locked tab makes its first request, which asks the user to sign in. */
  #isUnwanted() {
    return document.hidden || (isLocked() && this.#revision > 0);
  }

  #close() {
    tabs.postMessage({ tab, isOpen: false });
    this.#stream?.controller.abort();
    this.#stream = null;
    session.isWatching = false;
  }

  #fail(cause) {
    const error = asCallError(cause);
    this.#close();
    this.isRefused = error.isDenied || error.needsUser || error.code === INVALID_ARGUMENT;
    if (this.isRefused) this.view.refused(error);
    else this.view.freshness.fail({ message: `${error.message}. Trying again` });
  }

  /** Compares the feed with the cluster, and opens the stream if it is closed. */
  async #check(signal) {
    if (this.#isUnwanted() || isIdle()) return;
    const [before, known] = [this.#revision, Math.max(this.#revision, this.#last?.revision ?? 0)];
    const { header } = await lastChange(call, fromBase64(this.request.key), signal);
    const revision = Number(header.revision);
    const isOther =
      (known > 0 && isRestored({ ...this.#header, revision: known }, header)) ||
      (!this.#stream && (await this.#hasLostLast(signal)));
    if (signal.aborted || this.#isUnwanted()) return;
    [this.#header, this.#revision] = [header, revision];
    if (isOther) this.#startOver();
    else if (this.#skipsToNow && this.#next && this.#next <= revision) {
      this.#skip(revision + 1, `Skipped ${this.#upTo(revision)}, as you asked.`);
    }
    this.#skipsToNow = false;
    this.first ||= this.#next ||= revision + 1;
    if (!this.#stream) return this.#open();
    if (this.#next > before) return this.#confirm();
    if (Date.now() < this.#stream.heardAt + this.#silenceMs)
      return this.view.freshness.fail({
        message: `catching up from revision ${number(this.#next)} to ${number(revision)}`,
      });
    this.#silenceMs *= 2;
    throw new CallError("the member has stopped sending changes", 14);
  }

  #confirm() {
    this.#silenceMs = SILENCE_MS;
    this.view.freshness.confirm();
  }

  /** Returns whether the cluster's history lacks the last change, as after a restore that reuses revisions. */
  async #hasLostLast(signal) {
    if (!this.#last) return false;
    const { key, revision, version } = this.#last;
    try {
      const { kvs: [found] = [] } = await attempt(
        "kv/range",
        { key: btoa(key), revision, keys_only: true },
        { signal, needsLeader: true },
      );
      return Number(found?.version ?? 0) !== version || Number(found?.mod_revision ?? revision) !== revision;
    } catch (error) {
      if (error.isCompacted || error.isHidden) return false;
      throw error;
    }
  }

  #startOver() {
    this.#close();
    this.#last = null;
    this.first = this.#revision + 1;
    this.view.replaced();
    const text =
      "The cluster was restored or replaced. The earlier lines were removed, because it may not have those changes.";
    this.#skip(this.first, `${text} Changes before revision ${number(this.first)} are not shown.`);
  }

  /** Names the revisions up to `end` that have not been delivered. */
  #upTo(end) {
    const [rest, from] = [this.#taken ? "the rest of " : "", number(this.#next)];
    return this.#next < end ? `${rest}revisions ${from} to ${number(end)}` : `${rest}revision ${from}`;
  }

  #skip(next, text) {
    [this.#next, this.#taken] = [next, 0];
    this.view.skipped(text);
  }

  #moveTo(next) {
    if (next > this.#next) [this.#next, this.#taken] = [next, 0];
  }

  #open() {
    this.#newer.clear();
    tabs.postMessage({ tab, isOpen: true });
    const stream = (this.#stream = { controller: new AbortController(), heardAt: Date.now(), repeated: this.#taken });
    this.#read(stream).catch((error) => stream === this.#stream && this.#fail(error));
  }

  async #read(stream) {
    const request = { ...this.request, start_revision: this.#next };
    for await (const result of responses(request, stream.controller.signal, () => (stream.heardAt = Date.now()))) {
      if (stream !== this.#stream) return;
      const wasBehind = this.#next <= this.#revision;
      if (result.compact_revision) return this.#passCompaction(Number(result.compact_revision));
      session.isWatching = true;
      if (result.created) this.view.opened();
      else if (result.events) this.#deliver(result, stream);
      else {
        this.#moveTo(Number(result.header.revision) + 1);
        if (isIdle()) this.#confirm();
      }
      if (stream === this.#stream && (wasBehind || result.created) && this.#next > this.#revision) this.#confirm();
    }
  }

  #passCompaction(oldest) {
    this.#close();
    this.#skip(
      oldest,
      `Skipped ${this.#upTo(oldest - 1)}, because the history before revision ${number(oldest)} is compacted.`,
    );
    this.checkNow();
  }

  /** Delivers as many changes as the view has room for. The view stops the feed when it is full. */
  #deliver({ events, fragment }, stream) {
    // A stream begins with a whole revision, so it repeats the changes that were delivered from that one.
    const start = Math.min(stream.repeated, events.length);
    stream.repeated -= start;
    const changes = events.slice(start, start + this.view.room()).map(changeOf);
    for (const change of changes) {
      this.#moveTo(change.revision);
      this.#taken++;
      this.#last = change;
    }
    if (!fragment && start + changes.length === events.length) this.#moveTo(Number(events.at(-1).kv.mod_revision) + 1);
    if (changes.length) this.view.add(changes);
  }
}
