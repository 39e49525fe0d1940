// The Top page, which shows who has used the cluster in the last minute and suggests a limit.

import { call, listen } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { h, keyName, patch, table } from "./dom.js";
import { listed, number, rate, size } from "./format.js";
import { Freshness, repeat } from "./live.js";
import { explainer, isLocked, session } from "./session.js";
import { stepView } from "./verdict.js";

const COLUMNS = ["Calls", "Rate", "Reads", "Writes", "Received", "Sent", "Watchers", "Backlog", "Behind"];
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
  number(row.reads ?? 0),
  number(row.writes ?? 0),
  size(row.received_bytes),
  size(row.sent_bytes),
  number(row.watchers),
  size(row.backlog_bytes),
  number(row.revisions_behind),
];

function topView({ seconds, members, missing, total, users, addresses, prefixes, writer }) {
  const tables = Object.entries({ User: users, Address: addresses, Prefix: prefixes });
  const rowsOf = (rows) => rows.map((row) => cells(label(row), row, seconds));
  return [
    h(
      "p.soft",
      `Activity in the last ${seconds} s on ${listed(members) || "no member"}.`,
      total.is_estimated && " ~ marks rows that are estimated from a sample. Small ones may be missing.",
    ),
    writer && h("p", writer),
    missing.map(({ text }) => h("p.banner.warn", text)),
    table("Total", ["Cluster", ...COLUMNS], 1, [cells("total", total, seconds)]),
    tables.map(([title, rows]) => rows.length > 0 && table(title, [title, ...COLUMNS], 1, rowsOf(rows))),
  ];
}

/** Updates the suggestions, except while the user has selected one of them to copy it. */
function drawAdvice(element, note, { load_advice: loadAdvice, advice }) {
  const steps = [loadAdvice, advice].map((step) => step && h("p", stepView(step)));
  const isSelected = !getSelection().isCollapsed && element.contains(getSelection().anchorNode);
  const isHeld = isSelected && h("div", steps).textContent !== element.textContent;
  patch(note, isHeld && "This suggestion is from earlier numbers. It stays for as long as it is selected.");
  if (!isHeld) patch(element, steps);
}

export function topPage(left) {
  const numbers = h("div.stack.top", h("p.empty", "Querying the members…"));
  const [advice, note] = [h("div.stack.top"), h("p.small.warn")];
  const body = h("div.stack.top", numbers, advice, note);
  const freshness = new Freshness(() => freshness.mark(body));
  // The user who lacks the root role. Do not repeat a denied request, because each one is logged.
  let denied = null;
  let hasAsked = false;

  async function poll() {
    // A page that is opened in a locked tab makes one request, which asks the user to sign in.
    if (denied === session.user || (isLocked() && hasAsked)) return;
    hasAsked = true;
    try {
      const top = JSON.parse((await call("zetcd/top", {}, { signal: left })).top);
      patch(numbers, topView(top));
      drawAdvice(advice, note, top);
      freshness.confirm();
    } catch (error) {
      if (error.isDenied) denied = session.user;
      if (freshness.time && !error.isDenied) return freshness.fail(error);
      freshness.clear();
      for (const each of [advice, note]) patch(each);
      patch(numbers, error.isDenied ? h("p.empty", "This page requires the root role.") : explain(error, poll));
    }
  }

  listen("signed-in", () => [(denied = null), poll()], left);
  const heading = h("div.row.between", h("h1", "Top"), freshness.age);
  return { element: h("div.stack.narrow", heading, freshness.warning, body), show: repeat(poll, left) };
}
