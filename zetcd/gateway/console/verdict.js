// Displays the health verdict as a banner on every page while there is a problem, and renders its advice with links
// to the relevant pages. The request for the verdict also checks that the tab's user still exists.

import { attempt, credentials, listen } from "./api.js";
import { command, h, patch } from "./dom.js";
import { repeat } from "./live.js";
import { isIdle, loadPermissions, noteAccess, renewToken, session, setPaused } from "./session.js";

export const TONES = { healthy: "good", warning: "warn", "at-risk": "bad", unavailable: "bad", unknown: "warn" };
// Maps commands to their equivalent console pages.
const PAGES = new Map([
  ["zetcdctl status", ["", "Overview"]],
  ["zetcdctl du", ["sizes", "Sizes"]],
  ["zetcdctl top", ["top", "Top"]],
]);
const ROOM_SECONDS = 3;
// Allows for the pages that a deletion and a put add to the store, apart from the key and the value.
const PUT_BYTES = 64 * 1024;
const SILENT = { status: "unknown", summary: "Cannot get this member's health. This page may be out of date." };

/**
 * Renders one recommended action. If the console has a page that is equivalent to the suggested command, links to that
 * page instead.
 */
export function stepView(step) {
  const [name, title] = PAGES.get(step.command) ?? [];
  const parts = step.text.split(/`(zetcd manual [a-z-]+|zetcd recover)`/);
  const text = parts.map((part, place) => (place % 2 ? command(part) : part));
  return [text, step.command && [" ", title ? h("a", { href: `#/${name}` }, title) : command(step.command)]];
}

/** Fetches the overview, and locks the tab if the member no longer accepts its token. An idle tab sends no token. */
export async function readOverview(since, signal, seconds) {
  const [token, isAnonymous] = [credentials.token, isIdle()];
  try {
    const response = await attempt("zetcd/overview", { since }, { signal, isAnonymous, seconds });
    const overview = JSON.parse(response.overview);
    if (!isAnonymous) noteAccess(token, overview.needs_user);
    return overview;
  } catch (error) {
    if (!error.needsUser || !token) throw error;
    noteAccess(token, true);
    return readOverview(since, signal, seconds);
  }
}

/** Returns whether the store has no room for a write of this many bytes, or undefined if the member does not say. */
export async function lacksRoom(bytes) {
  const overview = await readOverview(Math.floor(Date.now() / 1000), null, ROOM_SECONDS).catch(() => null);
  if (!overview) return undefined;
  const { findings, members } = overview.verdict;
  const isFull = ({ store_bytes: used, quota_bytes: quota }) => quota > 0 && used + bytes + PUT_BYTES >= quota;
  return findings.some(({ code }) => code === "alarm-nospace") || members.some(isFull);
}

function bannerView({ status, summary, findings = [] }) {
  if (status === "healthy") return null;
  const text = status === "warning" ? (findings[0]?.text ?? summary) : summary;
  return h(`p.banner.${TONES[status] ?? "warn"}`, h("span", text), " ", h("a", { href: "#/" }, "See what to do"));
}

/** Returns a banner that displays the latest verdict for as long as the tab is open. */
export function verdictBanner() {
  const element = h("div.alerts", { "aria-live": "polite" });
  async function check() {
    if (document.hidden && !credentials.token) return;
    const wasIdle = isIdle();
    if (wasIdle && !session.isWatching) setPaused(true);
    const { verdict } = await readOverview(Math.floor(Date.now() / 1000)).catch(() => ({ verdict: SILENT }));
    if (!wasIdle) setPaused(false);
    patch(element, bannerView(verdict));
    if (credentials.token && !wasIdle) await Promise.all([renewToken(), loadPermissions()]);
  }
  listen("active", repeat(check, undefined, { inBackground: true }));
  return element;
}
