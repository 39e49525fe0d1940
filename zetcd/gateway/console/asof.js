// The "As of" control, which lets the user choose a past time or revision and indicates which one is being viewed.

import { button, dialog, field, fill, form, h, input } from "./dom.js";
import { clock, number, revisionInput, revisionOf, time } from "./format.js";
import { readOverview } from "./verdict.js";

const AGO = /^(\d{1,6}) ?(s|m|min|h|d)(?: ago)?$/i;
const UNIT_SECONDS = { s: 1, m: 60, min: 60, h: 3600, d: 86400 };
const MOMENT = /^(?:(\d{4}-\d\d-\d\d)[T ])?(\d\d?):(\d\d)(?::(\d\d)(?:\.\d+)?)? ?(Z|[+-]\d\d:?\d\d)?$/i;
const FORMS = "14:30, 10m ago or 2026-12-24T14:30:05Z";

const isDay = (day) => new Date(day).toJSON()?.startsWith(day);

/**
 * Parses a time into Unix seconds, or returns NaN if it is invalid. The time zone defaults to local time, and the date
 * defaults to the most recent occurrence of that time.
 */
export function parseTime(text, now) {
  const ago = AGO.exec(text);
  if (ago) return now - Number(ago[1]) * UNIT_SECONDS[ago[2].toLowerCase()];
  const [, day, hour, minute, second = "00", zone = ""] = MOMENT.exec(text) ?? [];
  if (!hour || (day && !isDay(day))) return NaN;
  const offset = zone.toUpperCase().replace(/(\d\d)(\d\d)/, "$1:$2");
  const on = (date) => Date.parse(`${date}T${hour.padStart(2, "0")}:${minute}:${second}${offset}`) / 1000;
  if (day) return on(day);
  const days = [1, 0, -1, -2].map((shift) => new Date((now + shift * 86400) * 1000).toJSON().slice(0, 10));
  return days.map(on).find((each) => each <= now) ?? NaN;
}

/** Converts a time entered by the user to URL parameters, or throws an error that explains the problem. */
async function resolve(text) {
  // Use the member's clock, because the revision timestamps were recorded by the member.
  const { time: now } = await readOverview(Math.floor(Date.now() / 1000));
  const at = parseTime(text, now);
  if (Number.isNaN(at)) throw new Error(`"${text}" is not a valid time. Use a format such as ${FORMS}.`);
  if (at > now) throw new Error(`${clock(at)} is in the future. The time on this member is ${clock(now)}.`);
  const { moment, compact_revision: compacted, needs_user: needsUser } = await readOverview(Math.max(1, at));
  if (needsUser) throw new Error("Sign in first.");
  if (!moment?.revision) {
    const known = moment ? `before ${clock(moment.known_since)}` : "yet";
    throw new Error(`This member has no timestamps ${known}. Enter a revision, or use a member with a longer uptime.`);
  }
  if (moment.revision < compacted)
    throw new Error(`${clock(at)} was revision ${number(moment.revision)}. History begins at ${number(compacted)}.`);
  return { rev: moment.revision, at, upto: moment.revision_max };
}

/** Returns links to points in the last hour for which the overview has a recorded revision. */
async function moments(link, close) {
  const { points, time: now, compact_revision: compacted } = await readOverview(0);
  const kept = points.filter(([, revision]) => revision >= compacted);
  const ago = (minutes) => kept.findLast(([at]) => at <= now - 60 * minutes) ?? kept[0];
  const chosen = [...new Set([1, 5, 15, 30, 60].map(ago))].filter(Boolean);
  const item = ([at, revision]) =>
    h("li", h("a", { href: link({ rev: revision }), onclick: close }, clock(at)), ` revision ${number(revision)}`);
  return h("ul.moments", chosen.map(item));
}

export function askPast(place) {
  const link = (changes) => place.link({ key: place.key, ...changes });
  return dialog("Show the keys as they were", (close) => {
    const when = input({ placeholder: FORMS, maxlength: 40 });
    const box = revisionInput(place.revision);
    const [times, problem] = [h("div"), h("p.bad", { role: "alert" })];
    when.oninput = () => [(box.value = ""), box.setCustomValidity("")];
    box.oninput = () => (when.value = "");
    moments(link, close).then(
      (list) => fill(times, list),
      () => fill(times),
    );
    const show = (changes) => when.isConnected && close((location.hash = link(changes)));
    function submit() {
      const text = when.value.trim();
      if (text) resolve(text).then(show, (error) => fill(problem, error.message));
      else if (box.value) show({ rev: revisionOf(box.value) });
      else fill(problem, "Enter a time or a revision.");
    }
    const buttons = h("div.row.end", button("Cancel", close), h("button.primary", "Show"));
    return form("form.stack", submit, field("Time", when), field("Or revision", box), times, problem, buttons);
  });
}

/**
 * Returns a banner that identifies the past state being viewed. Revision times are only sampled, so the banner also
 * notes which changes may be missing.
 */
export function pastBanner({ key, revision, link }, parameters) {
  const at = /^\d{1,12}$/.test(parameters.at) ? Number(parameters.at) : 0;
  const upto = revisionOf(parameters.upto);
  const shown = `revision ${number(revision)}`;
  const last = h("a", { href: link({ key, rev: upto }) }, `revision ${number(upto)}`);
  const missing = upto
    ? ["Changes up to ", last, " were made at about that time, and are not shown."]
    : "The most recent changes may be missing.";
  const text = at ? [time(at), `: ${shown}. `, upto !== revision && missing] : `${shown}.`;
  return h("div.banner.past", h("p", "The keys as of ", text), h("a", { href: link({ key, rev: 0 }) }, "Back to now"));
}
