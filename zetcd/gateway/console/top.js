// The Top page, which shows who has used the cluster in the last minute and suggests a limit.

import { call, listen } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { h, keyName, patch, table } from "./dom.js";
import { listed, number, rate, size } from "./format.js";
import { explainer, session } from "./session.js";
import { stepView } from "./verdict.js";

const POLL_MS = 5000;
// Stop polling when the user is idle, because polling would otherwise keep the token valid indefinitely.
const IDLE_MS = 30 * 60_000;
const COLUMNS = ["Calls", "Rate", "Received", "Sent", "Watchers", "Backlog", "Behind"];
const explain = explainer("The load");

function label({ user, address, prefix }) {
  const name = user ?? address ?? prefix;
  if (!name) return h("span.soft", name === null ? "others" : "none");
  return h("span.mono", prefix ? keyName(fromBase64(prefix)) : name);
}

const cells = (name, row, seconds) => [
  name,
  `${row.is_estimated ? "~" : ""}${number(row.calls)}`,
  rate(row.calls / seconds),
  size(row.received_bytes),
  size(row.sent_bytes),
  number(row.watchers),
  size(row.backlog_bytes),
  number(row.revisions_behind),
];

function topView({ seconds, members, missing, total, users, addresses, prefixes, advice, load_advice: loadAdvice }) {
  const tables = Object.entries({ User: users, Address: addresses, Prefix: prefixes });
  const rowsOf = (rows) => rows.map((row) => cells(label(row), row, seconds));
  return [
    h(
      "p.soft",
      `Activity in the last ${seconds} s on ${listed(members) || "no member"}.`,
      total.is_estimated && " ~ marks rows that are estimated from a sample. Small ones may be missing.",
    ),
    missing.map(({ text }) => h("p.banner.warn", text)),
    table("Total", ["Cluster", ...COLUMNS], 1, [cells("total", total, seconds)]),
    tables.map(([title, rows]) => rows.length > 0 && table(title, [title, ...COLUMNS], 1, rowsOf(rows))),
    [loadAdvice, advice].map((step) => step && h("p", stepView(step))),
  ];
}

export function topPage(left) {
  const body = h("div.stack.top", h("p.empty", "Querying the members…"));
  let timer;
  let isPolling = false;

  async function poll() {
    clearTimeout(timer);
    if (left.aborted) return;
    timer = setTimeout(poll, POLL_MS);
    // Do not redraw while the user has selected text to copy.
    const isSelected = !getSelection().isCollapsed && body.contains(getSelection().anchorNode);
    if (isPolling || document.hidden || isSelected) return;
    if (session.user && Date.now() > session.lastInput + IDLE_MS) {
      return patch(body, h("p.empty", "Paused while this tab is inactive."));
    }
    isPolling = true;
    try {
      patch(body, topView(JSON.parse((await call("zetcd/top", {}, { signal: left })).top)));
    } catch (error) {
      if (error.needsUser || error.isDenied) clearTimeout(timer);
      patch(body, error.isDenied ? h("p.empty", "This page requires the root role.") : explain(error, poll));
    }
    isPolling = false;
  }

  listen("signed-in", poll, left);
  return { element: h("div.stack.narrow", h("h1", "Top"), body), show: poll };
}
