// Tracks the signed-in user, that user's permissions, and whether editing is enabled in this tab.

import { HIDDEN, announce, attempt, credentials, freshToken, listen } from "./api.js";
import { fromBase64, nameOf, prefixEnd } from "./bytes.js";
import { button, command, confirmed, dialog, field, fill, form, h, input } from "./dom.js";

const EDITING_IDLE_MS = 15 * 60_000;
// After this long without input, the tab stops using its token, because each use renews it.
const IDLE_MS = 30 * 60_000;

export const session = {
  /** The member's console setting, either "read" or "edit". */
  mode: "read",
  isEditing: false,
  /** Whether authentication is known to be enabled. */
  needsUser: false,
  user: sessionStorage.getItem("user") ?? "",
  /** The permissions granted by the user's roles, or null if they are unrestricted or unknown. */
  permissions: null,
  lastInput: Date.now(),
  /** Whether the tab has stopped checking that its user still exists. It stays set until the next check. */
  isPaused: false,
  /** Whether a watch's stream is open. The member ends it once the user is gone, so the tab need not check. */
  isWatching: false,
};
// The user as whom this tab has loaded everything that it holds, or "" if there is no such user.
let owner = session.user;
credentials.token = sessionStorage.getItem("token") ?? "";
credentials.renew = () => signIn();

export const isIdle = () => Boolean(credentials.token) && Date.now() > session.lastInput + IDLE_MS;

/** Returns whether the tab must neither show nor request a user's data. */
export const isLocked = () => session.isPaused || (session.needsUser && !credentials.token);

export function setPaused(isPaused) {
  if (isPaused === session.isPaused) return;
  session.isPaused = isPaused;
  announce("session");
}

function noteInput() {
  const wasIdle = isIdle();
  session.lastInput = Date.now();
  if (wasIdle) announce("active");
}

for (const type of ["pointerdown", "keydown", "wheel"]) addEventListener(type, noteInput, true);
setInterval(() => {
  if (session.isEditing && Date.now() > session.lastInput + EDITING_IDLE_MS) setEditing(false);
}, 10_000);

export function setEditing(isEditing) {
  session.isEditing = isEditing;
  announce("session");
}

/** Returns whether this tab may modify keys. If changes are not allowed yet, first asks the user. */
export async function allowChanges() {
  if (session.isEditing) return true;
  const text = "If you allow changes, this tab can modify keys. It asks again after 15 idle minutes.";
  if (await confirmed("Allow changes?", h("p", text), "Allow changes")) setEditing(true);
  return session.isEditing;
}

function setToken(token) {
  credentials.token = token;
  sessionStorage.setItem("token", token);
  sessionStorage.setItem("user", session.user);
}

/**
 * Exchanges the token for a fresh one. Using a token extends it only at the gateway that handles the request. Any other
 * gateway, and the same one after a restart, goes by the time at which the token was issued.
 */
export async function renewToken() {
  const { token } = credentials;
  const fresh = token && (await freshToken(token));
  if (fresh && token === credentials.token) setToken(fresh);
}

/** Discards a token that the member has rejected. */
function expire() {
  Object.assign(session, { needsUser: true, isPaused: false });
  setToken("");
  announce("session");
}

/** Records whether the member requires a user for a request that was sent with `token`. */
export function noteAccess(token, needsUser) {
  if (token !== credentials.token) return;
  if (needsUser) {
    if (token || !session.needsUser) expire();
  } else if (!token && (session.needsUser || session.user)) forgetUser();
}

/** Records that authentication has been disabled. What the tab loads from now on is not limited by anybody's roles. */
function forgetUser() {
  Object.assign(session, { needsUser: false, user: "", permissions: null });
  owner = loadedAt = "";
  setToken("");
  announce("session");
}

// Each sign-out changes a mark that all tabs share. A tab is signed in only while the mark is the same as at its
// sign-in, so a tab that was frozen or closed at the time is signed out too.
const markName = () => `signed-out:${session.user}`;
const mark = () => localStorage.getItem(markName()) ?? "";

/** Signs the user out of every tab. */
export function signOut() {
  localStorage.setItem(markName(), String(Math.random()));
  followSignOut();
}

function followSignOut() {
  if (!session.user || mark() === (sessionStorage.getItem("mark") ?? "")) return;
  session.user = "";
  expire();
  // A tab that would lose an edit stays locked instead, and shows the edit again only to the same user.
  if (dispatchEvent(new Event("beforeunload", { cancelable: true }))) location.reload();
}

for (const type of ["storage", "pageshow", "visibilitychange"]) addEventListener(type, followSignOut);
followSignOut();

let signingIn = null;

/** Shows the sign-in dialog, and returns whether the user signed in. */
export function signIn() {
  signingIn ??= dialog("Sign in", signInForm).finally(() => (signingIn = null));
  return signingIn;
}

function signInForm(close) {
  const before = session.user;
  const name = input({ value: before, required: true, autocomplete: "username", autofocus: !before });
  const password = input({ type: "password", autocomplete: "current-password", autofocus: !!before });
  const problem = h("p.bad", { role: "alert" });
  expire();
  async function submit() {
    try {
      const body = { name: name.value, password: password.value };
      const { token } = await attempt("auth/authenticate", body, { needsLeader: true });
      session.user = body.name;
      sessionStorage.setItem("mark", mark());
      setToken(token);
    } catch (error) {
      return fill(problem, signInProblem(error));
    }
    // Reload so that the user cannot see what was loaded by another user, or without authentication.
    if (owner !== session.user) {
      credentials.token = "";
      fill(problem, "To finish signing in, let the page reload. That discards its unsaved edit.");
      return location.reload();
    }
    await loadPermissions();
    close(true);
    announce("session");
    announce("signed-in");
  }
  return form(
    "form.stack.sign-in",
    submit,
    before && before === owner && h("p", "Your sign-in has expired or was revoked. Your input has been preserved."),
    field("User", name),
    field("Password", password),
    problem,
    h(
      "div.row.end",
      button("Cancel", () => close(false)),
      h("button.primary", "Sign in"),
    ),
  );
}

function signInProblem({ message }) {
  if (message.includes("invalid user ID or password")) return "Incorrect user name or password.";
  if (message.includes("no leader")) return "Cannot sign in because this member currently has no leader.";
  return `Sign-in failed: ${message}`;
}

// The revision of the users and roles at which the permissions were loaded.
let loadedAt = "";

/**
 * Loads the permissions granted by the user's roles, if they may have changed. The member still authorizes every
 * request. If the user may read less than before, reloads the page, which may be showing those keys.
 */
export async function loadPermissions() {
  const ask = (path, body) => attempt(path, body, { needsLeader: true, seconds: 3 });
  try {
    const { enabled, authRevision } = await ask("auth/status", {});
    if (!enabled) return forgetUser();
    if (authRevision === loadedAt) return;
    const { roles = [] } = await ask("auth/user/get", { name: session.user });
    const own = roles.includes("root") ? null : roles.map((role) => ask("auth/role/get", { role }));
    const granted = own && (await Promise.all(own)).flatMap(({ perm = [] }) => perm).map(permission);
    const isKept = (old) => !old.reads || granted.some((each) => each.reads && includes(each, old));
    if (loadedAt && granted && !session.permissions?.every(isKept)) location.reload();
    [session.permissions, loadedAt] = [granted, authRevision];
    announce("session");
  } catch {
    // The next check of the token tries again.
  }
}

const permission = ({ permType = "READ", key, range_end: end }) => ({
  reads: permType.startsWith("READ"),
  writes: permType.endsWith("WRITE"),
  key: fromBase64(key),
  end: fromBase64(end),
});

const covers = ({ key, end }, wanted) => (end ? key <= wanted && (end === "\0" || wanted < end) : key === wanted);

const includes = (outer, { key, end }) =>
  covers(outer, key) && (!end || outer.end === "\0" || (end !== "\0" && end <= outer.end));

/** Returns whether the user may write this key or, if no key is given, at least one key. */
export const mayWrite = (key) =>
  session.permissions?.some((each) => each.writes && (!key || covers(each, key))) ?? true;

function rangeText({ key, end }) {
  if (!end) return nameOf(key);
  if (end === prefixEnd(key)) return `${nameOf(key)}…`;
  return `from ${nameOf(key)}${end === "\0" ? "" : ` to before ${nameOf(end)}`}`;
}

function denial() {
  const readable = session.permissions?.filter((each) => each.reads) ?? [];
  const ranges = readable.slice(0, 10).map((each) => [" ", h("code", rangeText(each))]);
  return ["Your roles do not allow this.", readable.length > 0 && [" You may read:", ranges]];
}

/** Returns what a locked tab shows in place of its page. */
export function lockView() {
  if (session.isPaused) return h("p.empty", "This tab has been inactive for 30 minutes. Click to show the page again.");
  const text = session.user ? "Sign in again to return to this page. " : "This cluster requires authentication. ";
  return h("p.empty", text, button("Sign in", signIn));
}

function signInHint(again) {
  const hint = lockView();
  listen("signed-in", () => hint.isConnected && again());
  return hint;
}

/** Rephrases the member's error for a hidden key, so that its command can be copied. */
function hiddenText({ message }) {
  const [reason, revoke] = message.slice(HIDDEN.length).split(/(?=zetcdctl )/);
  return ["This key is hidden after a recovery", reason, revoke ? [command(revoke), " "] : ". "];
}

/** Returns a function that renders a message explaining why `what` could not be loaded. */
export const explainer = (what) => (error, again) => {
  if (error.isDenied) return h("p.empty", denial());
  if (error.isCompacted) return h("p.empty", "This revision has been compacted.");
  if (error.needsUser) return signInHint(again);
  if (error.isHidden) return h("p.empty", hiddenText(error), button("Try again", again));
  if (/future revision/.test(error.message)) return h("p.empty", "This revision does not exist yet.");
  return h("p.empty", `${what} could not be read: ${error.message}. `, button("Try again", again));
};
