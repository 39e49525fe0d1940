// Renders the header and routes to the page specified in the URL.

import { credentials, listen } from "./api.js";
import { parseAddress } from "./bytes.js";
import { notice } from "./change.js";
import { button, fill, h, patch } from "./dom.js";

import { keysPage } from "./keys.js";
import { leasesPage } from "./leases.js";
import { overviewPage } from "./overview.js";
import { isLocked, loadPermissions, lockView, session, setEditing, signIn, signOut } from "./session.js";
import { sizesPage } from "./sizes.js";
import { topPage } from "./top.js";
import { verdictBanner } from "./verdict.js";
import { watchPage } from "./watch.js";

// Each page factory takes a signal that is aborted when the user leaves the page. It returns the page's element and
// a `show(parameters)` function. A public page shows only what anybody may see while nobody is signed in.
const PAGES = new Map([
  ["", { title: "Overview", make: overviewPage, isPublic: true }],
  ["keys", { title: "Keys", make: keysPage }],
  ["sizes", { title: "Sizes", make: sizesPage }],
  ["watch", { title: "Watch", make: watchPage }],
  ["leases", { title: "Leases", make: leasesPage }],
  ["top", { title: "Top", make: topPage }],
]);
const root = document.documentElement;
const header = document.querySelector("header");
const localCopy = h("div", { role: "status" });
const main = document.querySelector("main");
const banner = verdictBanner();
let current = null;

function switchTheme() {
  const isDark =
    (root.dataset.theme ?? "") === "dark" ||
    (!root.dataset.theme && matchMedia("(prefers-color-scheme: dark)").matches);
  root.dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
}

function mode() {
  if (session.mode !== "edit") {
    return h("span.soft", { title: 'The console setting is "read".' }, "Read only");
  }
  const label = session.isEditing ? "Changes allowed" : "Asks before changes";
  return button(label, () => setEditing(!session.isEditing), "plain.mode");
}

function user() {
  if (credentials.token) return [h("span.user", session.user), button("Sign out", signOut, "quiet")];
  return session.needsUser && button("Sign in", signIn);
}

function drawHeader() {
  const links = [...PAGES].map(([name, { title }]) =>
    h("a", { href: `#/${name}`, "aria-current": name === current?.name && "page" }, title),
  );
  const half = h("svg", { viewBox: "0 0 16 16" }, h("path", { d: "M8 1a7 7 0 0 0 0 14z" }));
  const theme = h("button.quiet.theme", { "aria-label": "Light or dark", onclick: switchTheme }, half);
  header.classList.toggle("editing", session.isEditing);
  patch(
    header,
    h("span.brand", "zetcd"),
    h("nav", { "aria-label": "Pages" }, links),
    h("div.row", mode(), user(), theme),
  );
}

/** Shows the page, or takes it off the screen while the tab is locked. It keeps the user's input meanwhile. */
function drawMain() {
  const isCovered = isLocked() && (session.isPaused || !PAGES.get(current.name).isPublic);
  // The Overview page shows the full verdict, so it needs no banner.
  const alerts = (current.name || isCovered) && banner;
  if (isLocked())
    for (const each of document.querySelectorAll("dialog")) each.querySelector(".sign-in") || each.close();
  const state = [isLocked(), session.isPaused, session.user].join();
  if (state === current.drawn) return;
  current.drawn = state;
  if (isCovered) fill(main, alerts, h("div.stack.narrow", h("h1", PAGES.get(current.name).title), lockView()));
  else fill(main, alerts, !isLocked() && [notice, localCopy], current.element);
}

function route() {
  const [wanted, parameters] = parseAddress(location.hash);
  const name = PAGES.has(wanted) ? wanted : "";
  if (name !== current?.name) {
    current?.controller.abort();
    const { title, make } = PAGES.get(name);
    const controller = new AbortController();
    document.title = `${title} · zetcd`;
    current = { name, controller, ...make(controller.signal) };
    fill(localCopy);
    drawMain();
    drawHeader();
  }
  current.show(parameters);
}

listen("session", () => current && [drawHeader(), drawMain()]);
listen("local", (isLocal) => {
  const text = "This read was not confirmed by a leader. You are seeing this member's local data, which may be stale.";
  patch(localCopy, isLocal && h("p.banner.warn", text));
});
addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  const isTyping = document.activeElement.closest("input, textarea, select, dialog");
  if (event.key !== "/" || isTyping || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});

if (localStorage.getItem("theme")) root.dataset.theme = localStorage.getItem("theme");
const settings = fetch("settings.json").then((response) => response.json());
session.mode = (await settings.catch(() => ({}))).console ?? "read";
if (credentials.token) await loadPermissions();
addEventListener("hashchange", route);
route();
