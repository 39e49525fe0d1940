// Displays the health verdict as a banner on every page while there is a problem, and renders its advice with links
// to the relevant pages.

import { attempt } from "./api.js";
import { command, h, patch } from "./dom.js";

const POLL_MS = 5000;
export const TONES = { healthy: "good", warning: "warn", "at-risk": "bad", unavailable: "bad", unknown: "warn" };
// Maps commands to their equivalent console pages.
const PAGES = new Map([
  ["zetcdctl status", ["", "Overview"]],
  ["zetcdctl du", ["sizes", "Sizes"]],
  ["zetcdctl top", ["top", "Top"]],
]);
const SILENT = { status: "unknown", summary: "Cannot get this member's health. This page may be out of date." };
// The most recent verdict, cached so that the next page can show it immediately.
let last = null;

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

/**
 * Fetches the verdict, which requires no authentication. The token is omitted because sending it would keep it valid
 * for as long as the tab is open.
 */
async function readVerdict(signal) {
  const body = { since: Math.floor(Date.now() / 1000) };
  const response = await attempt("zetcd/overview", body, { signal, isAnonymous: true });
  return JSON.parse(response.overview).verdict;
}

function bannerView({ status, summary, findings = [] }) {
  if (status === "healthy") return null;
  const text = status === "warning" ? (findings[0]?.text ?? summary) : summary;
  return h(`p.banner.${TONES[status] ?? "warn"}`, h("span", text), " ", h("a", { href: "#/" }, "See what to do"));
}

/** Returns a banner that displays the latest verdict and updates until the user leaves the page. */
export function verdictBanner(left) {
  const element = h("div.alerts", { "aria-live": "polite" }, last && bannerView(last));
  async function poll() {
    const verdict = document.hidden ? last : await readVerdict(left).catch(() => SILENT);
    if (left.aborted) return;
    last = verdict;
    patch(element, last && bannerView(last));
    setTimeout(poll, POLL_MS);
  }
  poll();
  return element;
}
