// The Leases page, which lists leases with their remaining TTL or shows a single lease with its keys.

import { attempt, read } from "./api.js";
import { address, fromBase64, shortName } from "./bytes.js";
import { command, form, h, input, patch, table } from "./dom.js";
import { UNKNOWN, counted, duration, leaseName, number } from "./format.js";
import { Snapshot, repeat } from "./live.js";
import { explainer, isIdle, isLocked, session } from "./session.js";

const PAGE_LEASES = 50;
const KEYS_MAX = 100;
const CALLS_AT_ONCE = 4;

function keyLink(encoded) {
  const key = fromBase64(encoded);
  return h("a.mono", { href: address("keys", { key }) }, shortName(key));
}

/**
 * Returns one element per lease, which counts down the time left until `signal` is aborted. A lease may be renewed, so
 * the leader is asked again when a third of that time has passed. A lease that is alone is asked for at every poll.
 */
function remainingTimes(leases, signal) {
  const times = leases.map(({ id }) => ({ id, cell: h("span", "…"), endsAt: 0, askAt: 0 }));
  async function update(time) {
    const { id, cell } = time;
    if (Date.now() >= time.askAt) {
      const answer = await attempt("lease/timetolive", { ID: id }, { signal, needsLeader: true }).catch(() => null);
      if (!answer) return signal.aborted || patch(cell, UNKNOWN);
      const ms = 1000 * Number(answer.TTL ?? 0);
      time.endsAt = Date.now() + ms;
      time.askAt = ms < 0 ? Infinity : times.length > 1 ? Date.now() + ms / 3 : 0;
    }
    patch(cell, time.askAt === Infinity ? "expired" : duration(Math.round((time.endsAt - Date.now()) / 1000)));
  }
  async function poll() {
    if (isLocked() || isIdle()) return;
    const waiting = times.values();
    async function work() {
      for (const time of waiting) await update(time);
    }
    await Promise.all(Array.from({ length: CALLS_AT_ONCE }, work));
  }
  repeat(poll, signal);
  return times.map(({ cell }) => cell);
}

/** Formats a lease id as a command-line argument, so that a negative id is not mistaken for a flag. */
const argument = (id) => leaseName(id).replace("-", "-- -");

async function listView(start, signal) {
  const { leases = [], next } = await read("zetcd/leasepage", { start, limit: PAGE_LEASES, keys: 1 }, signal);
  const left = remainingTimes(leases, signal);
  const rows = leases.map(({ id, granted_ttl: ttl = 0, count = 0, is_partial: isPartial, keys = [] }, place) => [
    h("a.mono", { href: address("leases", { id: leaseName(id) }) }, leaseName(id)),
    keys.map(keyLink),
    `${number(count)}${isPartial ? "+" : ""}`,
    duration(ttl),
    left[place],
  ]);
  const which = session.permissions ? "lease on any key that you may read" : "lease";
  const none = h("p.empty", next || start ? `This page has no ${which}.` : `There is no ${which}.`);
  return [
    rows.length ? table("Leases", ["Lease", "First key", "Keys", "Granted for", "Time left"], 2, rows) : none,
    h(
      "div.row",
      start && h("a", { href: address("leases") }, "First page"),
      next && h("a", { href: address("leases", { start: leaseName(next) }) }, "Next page"),
    ),
  ];
}

async function leaseView(id, signal) {
  const { leases: [lease] = [] } = await read("zetcd/leasepage", { start: id, limit: 1, keys: KEYS_MAX }, signal);
  const title = h("h2.key", leaseName(id));
  const hidden = session.permissions ? ", or you are not allowed to read any of its keys" : "";
  if (lease?.id !== id) return [title, h("p.empty", `This lease does not exist${hidden}.`)];
  const { keys = [], count = 0, is_partial: isPartial } = lease;
  const hasMore = isPartial || keys.length < count;
  return [
    title,
    h("p.soft", `Granted for ${duration(lease.granted_ttl ?? 0)}. Time left: `, remainingTimes([lease], signal), "."),
    h("h3", counted(count, "key", isPartial), session.permissions && " that you may read"),
    h(
      "ul.moments",
      keys.map((key) => h("li", keyLink(key))),
    ),
    hasMore && h("p", "To list all: ", command(`zetcdctl lease timetolive --keys ${argument(id)}`)),
    // Do not suggest revoking the lease to a restricted user, who might not be able to see all of its keys.
    !session.permissions &&
      h("p", "To revoke it and permanently delete its keys: ", command(`zetcdctl lease revoke ${argument(id)}`)),
  ];
}

/** Converts a hexadecimal id, as zetcdctl prints it, to the API's decimal form, or to undefined if it is invalid. */
function fromHex(text = "") {
  const [, sign, digits] = /^(-?)(?:0x)?0*([1-9a-f][\da-f]{0,15})$/i.exec(text) ?? [];
  return digits && String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n)));
}

const notAnId = (text) =>
  h(
    "p.empty",
    h("code", text.slice(0, 100)),
    " is not a lease id. Enter up to 16 hexadecimal digits, as zetcdctl prints them.",
  );

export function leasesPage(left) {
  const body = new Snapshot("Leases", explainer("The leases"), () => show(shown), left);
  const box = input({
    type: "search",
    class: "mono",
    placeholder: "Lease id, as zetcdctl prints it",
    "aria-label": "Lease id",
  });
  let shown = {};
  function show(parameters) {
    const [id, start] = [parameters.id, parameters.start].map(fromHex);
    shown = parameters;
    if (id || !parameters.id) return body.load((signal) => (id ? leaseView(id, signal) : listView(start, signal)));
    body.stop();
    body.replace(notAnId(parameters.id));
  }
  function find() {
    const hash = address("leases", { id: box.value.trim() });
    if (hash === location.hash) show(shown);
    else location.hash = hash;
  }
  const finder = form("form.row.finder", find, box, h("button.plain", "Find"));
  return { element: h("div.stack.narrow", body.heading, finder, body.element), show };
}
