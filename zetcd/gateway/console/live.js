// Keeps views up to date, and tracks whether what they show is current.

import { listen } from "./api.js";
import { Region, button, fill, h, patch } from "./dom.js";
import { clock, time } from "./format.js";

const POLL_MS = 5000;
// A live view stops counting as current after this long without confirmation, whatever the cause.
const OVERDUE_MS = 12_000;
const OVERDUE = { message: "waiting for the member" };

/**
 * Runs `step` at an interval until `left` is aborted, and also when the tab becomes visible or the session changes.
 * Runs never overlap, and a step may return the delay until the next one. Returns a function that starts a run now.
 */
export function repeat(step, left, { inBackground = false } = {}) {
  let [timer, isRunning, isWanted] = [0, false, false];
  async function run() {
    isWanted = isRunning;
    if (isRunning || left?.aborted || (document.hidden && !inBackground)) return;
    clearTimeout(timer);
    isRunning = true;
    let delay;
    try {
      delay = await step();
    } finally {
      isRunning = false;
      timer = setTimeout(run, isWanted ? 0 : (delay ?? POLL_MS));
    }
  }
  document.addEventListener("visibilitychange", run, { signal: left });
  listen("session", run, left);
  timer = setTimeout(run);
  return run;
}

/** Knows when a view was last current and, if it no longer is, why not. */
export class Freshness {
  /** The Unix time at which the view was last known to be current, or 0. */
  time = 0;
  /** Why the view is not current, as an object with a `message`, or null. */
  problem = null;
  age = h("span.small.soft.age");
  warning = h("div.outdated", { role: "status" });
  #timer = 0;

  /** `changed` is called after each change of state. */
  constructor(changed) {
    this.changed = changed;
  }

  /** Records that the view is current. It must be confirmed again soon, unless `hold` is called. */
  confirm() {
    this.#set(Math.floor(Date.now() / 1000), null);
    this.#timer = setTimeout(() => this.fail(OVERDUE), OVERDUE_MS);
  }

  fail(problem) {
    this.#set(this.time, problem);
  }

  /** Records that the view is deliberately not being updated. It keeps its time. */
  hold() {
    this.#set(this.time, null);
  }

  /** Records that the view has no data. */
  clear() {
    this.#set(0, null);
  }

  /** Removes the colors from `content` while it is not current. */
  mark(content) {
    content.classList.toggle("stale", Boolean(this.problem));
  }

  #set(at, problem) {
    clearTimeout(this.#timer);
    [this.time, this.problem] = [at, problem];
    patch(this.age, at > 0 && ["as of ", time(at)]);
    const since = at ? ` Last updated at ${clock(at)}.` : "";
    patch(this.warning, problem && h("p.banner.warn", `Not current: ${problem.message.replace(/\.$/, "")}.${since}`));
    this.changed();
  }
}

/** A view that is read once, and again on request. Its `tools` have the time of the data that is on the screen. */
export class Snapshot extends Region {
  freshness = new Freshness(() => {});

  constructor(title, explain, refresh, left) {
    super(h("div.stack"), explain);
    this.tools = h("div.row", this.freshness.age, button("Refresh", refresh));
    this.heading = title && h("div.row.between", h("h1", title), this.tools);
    left.addEventListener("abort", () => this.stop());
  }

  /** Shows something other than data, such as progress. */
  replace(...content) {
    this.freshness.clear();
    fill(this.element, content);
  }

  stop() {
    super.stop();
    this.element.removeAttribute("aria-busy");
  }

  load(read) {
    return super.load(async (signal) => {
      try {
        const content = await read(signal);
        if (signal.aborted) return null;
        this.freshness.confirm();
        this.freshness.hold();
        return content;
      } catch (error) {
        if (!signal.aborted) this.freshness.clear();
        throw error;
      }
    });
  }
}
