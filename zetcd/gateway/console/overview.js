// The Overview page: the health verdict, the members, their calls, charts of the last hour, and events.

import { listen } from "./api.js";
import { chart } from "./charts.js";
import { button, command, h, patch, reveal, table } from "./dom.js";
import { UNKNOWN, clock, duration, known, listed, milliseconds, number, rate, size, time } from "./format.js";
import { Freshness, repeat } from "./live.js";
import { isLocked, session, signIn } from "./session.js";
import { TONES, readOverview, stepView } from "./verdict.js";

const SOON_MS = 1000;
const ANSWER_SECONDS = 4;
const EVENTS_SHOWN = 8;
const ARCHIVE_LATE_SECONDS = 60;
const SEVERITIES = { critical: ["bad", "Critical"], warning: ["warn", "Warning"], note: ["soft", "Note"] };
const WAITS = ["Disk", "Network", "Core", "Queue"];
const ABSENT = ["missing", "foreign", "unstarted"];

const label = (member) => member?.name || member?.id || UNKNOWN;
const byId = (overview, id) => overview.verdict.members.find((each) => each.id === id);
const detailsOf = (overview, member) => overview.details.find((each) => each.id === member.id);
const facts = (rows) =>
  h(
    "dl",
    rows.filter(Boolean).map(([term, value]) => [h("dt", term), h("dd", value)]),
  );
const section = (title, ...content) => h("section", h("h2", title), content);

function headline(tone, first, rest, ...more) {
  return h(`section.verdict.${tone}`, h("div", { role: "status" }, h("h1", first), " ", h("p", rest)), more);
}

function verdictView({ status, summary, findings }) {
  const [, first, rest] = /^(.*?\.)(?: (.*))?$/s.exec(summary) ?? [null, summary];
  return headline(TONES[status] ?? "warn", first, rest, findings.map(findingView));
}

function findingView({ severity, text, steps }) {
  const [tone, word] = SEVERITIES[severity] ?? SEVERITIES.note;
  const items = steps.map((step) => h("li", stepView(step)));
  return h("div.finding", h("p", h(`strong.${tone}`, `${word}:`), " ", text), items.length > 0 && h("ul", items));
}

function memberRow(overview, member, view) {
  const details = detailsOf(overview, member);
  const isOpen = view.open === member.id;
  function onclick() {
    view.set({ open: isOpen ? null : member.id });
    reveal(document.querySelector(".panel > *"), document.querySelector(".panel"));
  }
  const name = details
    ? h("button.link", { "aria-expanded": String(isOpen), onclick }, label(member))
    : h("strong", label(member));
  const hasLeader = overview.verdict.members.some((each) => each.is_leader);
  const state = member.state === "ok" && !hasLeader ? "leaderless" : member.state;
  const tone = state === "ok" ? "good" : ABSENT.includes(state) ? "bad" : "warn";
  const row = [
    [name, member.id === overview.verdict.seen_by && [" ", h("span.small.soft", "this member")]],
    member.is_leader ? "leader" : member.is_learner ? "learner" : "voter",
    h(`span.state.${tone}`, state),
    known(member.lag, number),
    known(member.store_bytes || null, size),
  ];
  if (overview.needs_user) return row;
  return [
    ...row,
    known(details?.connections, number),
    known(details?.memory_bytes, size),
    known(details?.uptime_seconds, duration),
  ];
}

function membersView(overview, view) {
  const { members } = overview.verdict;
  const headings = ["Member", "Role", "State", "Lag", "Store", "Connections", "Memory", "Up"];
  const rows = members.map((member) => memberRow(overview, member, view));
  const problems = members.flatMap((member) =>
    (detailsOf(overview, member)?.processes ?? [])
      .filter((each) => each.problem)
      .map((each) => h("p.problem", h("strong.warn", `${label(member)}:`), " ", each.problem)),
  );
  const open = byId(overview, view.open);
  return section(
    "Members",
    table("Members", headings.slice(0, rows[0].length), 3, rows),
    h("div", problems),
    open && detailsOf(overview, open) && processesView(open, detailsOf(overview, open)),
  );
}

function callsView(overview) {
  const rows = overview.verdict.members.map((member) => {
    const latency = detailsOf(overview, member)?.latency ?? {};
    const cell = (name) => known(latency[`${name}_ms`], milliseconds);
    const pair = (kind) => known(latency[`${kind}_p99_ms`], () => `${cell(`${kind}_median`)} / ${cell(`${kind}_p99`)}`);
    return [h("strong", label(member)), pair("read"), pair("write"), ...WAITS.map((each) => cell(each.toLowerCase()))];
  });
  return h(
    "section.calls",
    h("h2", "Calls in the last minute"),
    h("p.small.soft", "The median and the 99th percentile, and then the mean waits."),
    table("Calls", ["Member", "Reads", "Writes", ...WAITS], 1, rows),
  );
}

function processesView(member, { processes }) {
  const rows = processes.map((each) => [
    each.problem ? h("strong.warn", each.name) : each.name,
    each.state,
    each.measure ?? "",
    number(each.restarts ?? 0),
    `${(each.cpu_percent ?? 0).toFixed(1)} %`,
    size(each.memory_bytes ?? 0),
  ]);
  const title = `Processes of ${label(member)}`;
  return h(
    "div.panel",
    h("h3", title),
    h("p.small.soft", `Durations are one-minute averages. zetcd ${member.version}, id ${member.id}.`),
    table(title, ["Process", "State", "Measure", "Restarts", "CPU", "Memory"], 3, rows),
  );
}

function chartsView(overview, points) {
  const name = label(byId(overview, overview.verdict.seen_by));
  if (!points.length) return section(`Last hour at ${name}`, h("p.soft", "No data yet. A sample is added every 10 s."));
  const to = points.at(-1)[0];
  const span = { from: Math.min(points[0][0], to - 60), to };
  const of = (title, place, write) =>
    chart(
      title,
      points.map((each) => [each[0], each[place]]),
      span,
      write,
    );
  return section(
    [`Last hour at ${name} `, h("span.small", time(points[0][0]), " to ", time(to))],
    h(
      "div.charts",
      of("Writes", 2, rate),
      of("Reads", 3, rate),
      of("Disk sync", 4, milliseconds),
      of("Store", 5, size),
    ),
  );
}

/** Returns the CSS class for the space usage bar, based on any space-related finding in the health verdict. */
function spaceClass({ findings }) {
  const has = (code) => findings.some((each) => each.code === code);
  return has("alarm-nospace") ? ".bad" : has("space-low") ? ".warn" : "";
}

function storeView(overview) {
  const { seen_by: id, leader, term, standby } = overview.verdict;
  const lag = standby && `${standby.lag_seconds.toFixed(1)} s`;
  const { store_bytes: used, quota_bytes: quota } = byId(overview, id) ?? {};
  const meter =
    quota && h(`progress${spaceClass(overview.verdict)}`, { value: used / quota, "aria-label": "Share of the quota" });
  const compacted = overview.compact_revision;
  return section(
    "Store",
    facts([
      standby && ["Role", standby.phase === "open" ? "standby" : `standby, cutover ${standby.phase}`],
      standby && ["Behind source", standby.is_following ? lag : h("strong.bad", `${lag}, and not following`)],
      ["Space", used ? [size(used), quota ? [` of ${size(quota)}`, meter] : ""] : UNKNOWN],
      ["Keys", known(overview.keys, number)],
      ["Revision", known(overview.revision || null, number)],
      ["History since", compacted ? `revision ${number(compacted)}` : overview.revision ? "the beginning" : UNKNOWN],
      ["Leader", leader ? `${label(byId(overview, leader))}, term ${number(term)}` : "none known"],
    ]),
  );
}

/** Combines the reports from all members that share one archive. */
function oneArchive(reports) {
  const all = reports.map((each) => each.archive);
  // Use the smallest lag, because a change counts as archived as soon as any member has written it.
  const lags = all.map((each) => each.lag_seconds).filter((each) => each !== null);
  const lag = lags.length ? Math.min(...lags) : null;
  const best = all.find((each) => each.lag_seconds === lag);
  const late = reports.filter((each) => each.archive.lag_seconds > ARCHIVE_LATE_SECONDS).map((each) => each.name);
  const failed = all.find((each) => each.has_proof_failed);
  const gaps = Math.max(...all.map((each) => each.gaps));
  const failing = [...new Set(all.flatMap((each) => each.failing))];
  return facts([
    ["Beside", listed(reports.map((each) => each.name))],
    ["Lag", lag > ARCHIVE_LATE_SECONDS ? h("strong.warn", duration(lag)) : known(lag, duration)],
    late.length > 0 && ["Behind", h("strong.warn", `${listed(late)}. Check that zetcd backup run is running`)],
    ["Restorable from", best.window_start ? time(best.window_start) : "unknown"],
    ["Gaps", gaps ? h("strong.warn", gaps) : "0"],
    ["Proof", failed ? h("strong.bad", failed.proof) : best.proof],
    failing.length > 0 && ["Fails", h("strong.bad", failing.join(", "))],
  ]);
}

function archiveView(overview) {
  const reports = overview.details.map(({ id, archive }) => ({ name: label(byId(overview, id) ?? { id }), archive }));
  reports.sort((one, other) => one.name.localeCompare(other.name));
  const idOf = ({ archive, name }) => archive.id || archive.window_start || name;
  const archiving = reports.filter((each) => each.archive);
  const archives = [...new Set(archiving.map(idOf))].map((id) => archiving.filter((each) => idOf(each) === id));
  const none = `No archive is being written for ${listed(reports.map((each) => each.name))}.`;
  const hint = h("p.soft", none, " See ", command("zetcd manual backups"));
  return section("Archive", archives.length ? archives.map(oneArchive) : hint);
}

function eventsView({ events: all }, view) {
  const shown = view.hasAllEvents ? all : all.slice(0, EVENTS_SHOWN);
  const toggle = () => view.set({ hasAllEvents: !view.hasAllEvents });
  return section(
    "Events",
    h(
      "ol.events",
      shown.map((each) => h("li", time(each.time), " ", h("span", each.text))),
    ),
    all.length > EVENTS_SHOWN && button(view.hasAllEvents ? "Show fewer" : `Show all ${all.length}`, toggle, "link"),
  );
}

function bodyView(overview, view) {
  const members = overview.verdict.members.length > 0 && membersView(overview, view);
  if (overview.needs_user) {
    const hint = h("p.empty", "Only signed-in users can see processes, charts and events. ", button("Sign in", signIn));
    return h("div.columns", h("div", members, hint));
  }
  return h(
    "div.columns",
    h("div", members, members && callsView(overview), chartsView(overview, view.points)),
    h("div", storeView(overview), archiveView(overview), eventsView(overview, view)),
  );
}

function pageView(view) {
  const { overview, freshness } = view;
  const { problem, time: updated } = freshness;
  if (!problem) return overview && [verdictView(overview.verdict), h("div", bodyView(overview, view))];
  const old = overview ? `The data below was last updated at ${clock(updated)}.` : "";
  const advice = h("p", "Open the console on another member, or run ", command("zetcdctl status"));
  let top = headline("warn", "Updating…", old);
  if (problem.code === 14) {
    top = headline("warn", "This member is not responding.", `Write availability is unknown. ${old}`, advice);
  } else if (problem.code)
    top = headline("warn", "The overview could not be read.", `${problem.message}. ${old}`, advice);
  return [top, overview && h("div.stale", bodyView(overview, view))];
}

/** Fetches the overview, and returns whether it lacks details that the next one should have. */
async function refresh(view, signal) {
  const before = view.overview?.verdict.seen_by;
  const overview = await readOverview(view.points.at(-1)?.[0] ?? 0, signal, ANSWER_SECONDS);
  // Discard a response that was on its way when the tab was locked.
  if (isLocked() && !overview.needs_user) return true;
  // Behind a load balancer, the response may come from another member that has different chart data.
  const isOther = before && overview.verdict.seen_by && before !== overview.verdict.seen_by;
  const points = isOther ? [] : [...view.points, ...overview.points];
  Object.assign(view, { overview, failures: 0, points: points.filter(([at]) => at > overview.time - 3600) });
  view.freshness.confirm();
  const lacksDetails = overview.details.length < overview.verdict.members.length && !overview.needs_user;
  return lacksDetails && ++view.quickPolls < 4;
}

export function overviewPage(left) {
  const element = h("div.overview");
  const view = { points: [], failures: 0, quickPolls: 0, freshness: new Freshness(() => view.set({})) };
  view.set = (changes) => patch(element, pageView(Object.assign(view, changes)));

  async function poll() {
    if (session.isPaused) return;
    const isSoon = await refresh(view, left).catch((failure) => {
      if (++view.failures > 1) view.freshness.fail(failure);
      return view.failures < 2;
    });
    return isSoon ? SOON_MS : undefined;
  }

  const forget = () => isLocked() && !view.overview?.needs_user && view.set({ overview: null, points: [] });
  listen("session", forget, left);
  return { element, show: repeat(poll, left) };
}
