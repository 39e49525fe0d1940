// Writes or deletes a key, provided that it has not changed since the user viewed it, and offers to undo the change.

import { announce, attempt, call, entryOf, get } from "./api.js";
import { address, shortName, toText } from "./bytes.js";
import { button, command, confirmed, dialog, fill, h } from "./dom.js";
import { leaseName, number } from "./format.js";
import { changeButton, failed, refused, showState, unknown } from "./life.js";
import { allowChanges, isLocked, session } from "./session.js";
import { changeView, downloadButton } from "./value.js";
import { lacksRoom } from "./verdict.js";

const COMMAND_BYTES_MAX = 2000;
const NO_LEASE = "0";
const CHANGES_SEARCHED = 100;
const NO_ROOM = "The store is full, so Undo may be refused until space is freed.";

/** Shows the result of the most recent change. The notice remains visible when the user switches pages. */
export const notice = h("div", { role: "status", tabindex: -1 });

/** Shows the state of a change in the notice. */
export function tell(key, { state, text, undo = null }, ...actions) {
  const close = state !== "under way" && changeButton("Close", () => fill(notice), "quiet");
  const buttons = h("div.row", undo && changeButton("Undo", undo), actions, close);
  showState(notice, state, h("p", h("code", shortName(key)), " ", text), buttons);
}

function conflictWith(found, seen) {
  if (!found) return { ...refused("the key has since been deleted"), found };
  // Only a restore can give a key another value without raising its revision.
  const isRestored = found.revision <= seen?.revision;
  const what = isRestored
    ? "the cluster was restored, and the key has its value of"
    : "the key has since been modified at";
  return { ...refused(`${what} revision ${number(found.revision)}`), found, isRestored };
}

/** Returns the lease to set when replacing one entry with another, or undefined if the lease is unchanged. */
const leaseChange = (from, to) => (from?.lease === to?.lease ? undefined : (to?.lease ?? NO_LEASE));

function transaction(key, seen, value, lease) {
  const target = { key: btoa(key) };
  // Preserve the existing lease, because a put without one would let the key outlive its owner.
  const put = value !== null && {
    ...target,
    value: btoa(value),
    ...(seen && !lease ? { ignore_lease: true } : { lease }),
  };
  const body = {
    compare: [{ ...target, target: "MOD", result: "EQUAL", mod_revision: seen?.revision ?? 0 }],
    success: [put ? { request_put: put } : { request_delete_range: target }],
    failure: [{ request_range: target }],
  };
  return call("kv/txn", body, { needsLeader: true });
}

/** Returns the outcome of a write. Throws only if nothing was written. */
async function write(key, seen, value, options) {
  const { lease, isUndo, unanswered, remark = "" } = options;
  const before = await call("kv/range", { key: btoa(key), serializable: true }).catch((error) => {
    if (error.needsUser || error.isAmbiguous || error.isHidden) throw error;
    return {};
  });
  // After a restore, the same revision can have a different value.
  const other = entryOf(before);
  if (seen && other?.revision === seen.revision && other.value !== seen.value) return conflictWith(other, seen);
  const wanted = value === null ? null : { value, lease: lease === NO_LEASE ? undefined : (lease ?? seen?.lease) };
  function doneAt(revision) {
    const written = wanted && { ...wanted, revision };
    const undo = () => apply(key, written, seen?.value ?? null, { lease: leaseChange(written, seen), isUndo: true });
    const verb = isUndo ? "Undone" : written ? "Saved" : "Deleted";
    return { state: "done", text: `${verb} as revision ${number(revision)}.${remark}`, undo: !isUndo && undo };
  }
  let response;
  try {
    response = await transaction(key, seen, value, lease);
  } catch (error) {
    if (error.isAmbiguous) {
      const since = Math.max(seen?.revision ?? 0, before.header?.revision ?? Infinity);
      unanswered.unshift({ key, value, doneAt, since });
      return unknown(error);
    }
    if (!lease || !error.message.includes("lease not found")) throw error;
    const now = seen?.lease ? "the key keeps its current lease" : "the key now has no lease";
    return write(key, seen, value, { isUndo, unanswered, remark: ` Its lease no longer exists, so ${now}.` });
  }
  if (response.succeeded) return doneAt(Number(response.header.revision));
  const found = entryOf(response.responses[0].response_range);
  const matches = (entry) => found?.value === entry?.value && found?.lease === entry?.lease;
  if (matches(wanted)) {
    const text = found
      ? `It already has this value, since revision ${number(found.revision)}.`
      : "It is already deleted.";
    return { state: "done", text };
  }
  // A write of the same value is no conflict, unless it may be someone's revert of an unanswered write.
  return found && matches(seen) && !unanswered.length ? write(key, found, value, options) : conflictWith(found, seen);
}

/**
 * Looks in the key's history for the latest of the `unanswered` writes that was applied. Returns it as `applied`, with
 * its revision, if it is there. `isCut` says that the history does not reach back far enough to tell.
 */
async function findApplied(key, unanswered) {
  const ask = (path, body) => call(path, { key: btoa(key), ...body }, { needsLeader: true });
  const {
    changes = [],
    more,
    compact_revision: compacted = 0,
  } = await ask("zetcd/history", { limit: CHANGES_SEARCHED });
  const knownAfter = Number(more ? changes.at(-1)?.revision : compacted);
  const own = unanswered.filter((each) => each.key === key);
  for (const each of own) {
    // A write is conditional on the key's revision, so it can only be the next change.
    const next = changes.findLast(({ revision }) => Number(revision) > each.since);
    if (!next || each.since < knownAfter) continue;
    const entry = entryOf(await ask("kv/range", { revision: next.revision }));
    if ((entry?.value ?? null) !== each.value) continue;
    return { applied: { ...each, entry, revision: Number(next.revision), isLatest: next === changes[0] } };
  }
  return { isCut: own.some(({ since }) => since < knownAfter) };
}

/** Like `write`, but never repeats an unanswered write that was applied. A further edit continues from that write. */
async function writeAgain(key, seen, value, options) {
  const { applied, isCut } = await findApplied(key, options.unanswered);
  if (applied?.value === value) {
    const done = applied.doneAt(applied.revision);
    return applied.isLatest ? done : { state: "done", text: `${done.text} The key has changed again since.` };
  }
  const outcome = await write(key, applied?.entry ?? seen, value, options).catch(failed);
  if (outcome.state !== "refused" || !(applied || isCut)) return outcome;
  const earlier = applied ? `was saved as revision ${number(applied.revision)}` : "may have been saved";
  return { ...outcome, text: `${outcome.text} An earlier attempt ${earlier}.`, own: applied?.entry };
}

let isUnderWay = false;
addEventListener("beforeunload", (event) => isUnderWay && event.preventDefault());

/**
 * Writes a value, or deletes the key if the value is null, provided that the key still matches `seen` (null if the
 * key did not exist). The key keeps its lease unless `lease` is the id of an existing lease or NO_LEASE. All attempts
 * at one change share the list `unanswered`, which collects the writes whose outcome is unknown.
 *
 * Passes the first state to `show`, and returns the last as { state, text }. After a conflict, `found` is the key's
 * entry or null, and `own` is the entry that an earlier attempt wrote, if any.
 */
export async function change(key, seen, value, show, options) {
  show({ state: "under way", text: options.isUndo ? "Undoing…" : value === null ? "Deleting…" : "Saving…" });
  isUnderWay = true;
  const outcome = await (options.unanswered.some((each) => each.key === key)
    ? writeAgain(key, seen, value, options).catch(unknown)
    : write(key, seen, value, options).catch(failed));
  isUnderWay = false;
  if (outcome.state !== "refused" || "found" in outcome) announce("changed");
  return outcome;
}

/** Makes a change outside the editor, and shows its life in the notice. */
async function apply(key, seen, value, options, unanswered = []) {
  if (!(await allowChanges())) return;
  const outcome = await change(key, seen, value, (state) => tell(key, state), { ...options, unanswered });
  if (outcome.state === "done") return tell(key, outcome);
  const verb = options?.isUndo ? "undone" : value === null ? "deleted" : "saved";
  const text = outcome.text.replace("Nothing was saved", `Nothing was ${verb}`);
  const again = changeButton("Try again", () => apply(key, seen, value, options, unanswered));
  if (!("found" in outcome)) return tell(key, { ...outcome, text }, again);
  const next = verb === "deleted" ? "delete it again" : "put back a value from its history";
  const link = h("a", { href: address("keys", { key }) }, "Open the key");
  tell(key, { ...outcome, text: `${text} Check that change, and ${next} if you still want to.` }, link);
}

export async function deleteKey(key, seen) {
  if (!(await allowChanges())) return;
  const isFull = await lacksRoom(key.length + seen.value.length);
  if (isLocked()) return;
  const content = [
    h("p", h("code", shortName(key)), " will be deleted.", isFull === false && " You can undo this."),
    isFull && h("div.banner.warn", h("p", NO_ROOM), downloadButton(seen.value)),
  ];
  if (await confirmed("Delete this key?", content, "Delete", "Keep it", "danger"))
    await apply(key, seen, null, { remark: isFull ? ` ${NO_ROOM}` : "" });
}

/** Quotes bytes for a POSIX shell, or returns null if they cannot be displayed faithfully. */
function quoted(bytes) {
  const text = bytes.length <= COMMAND_BYTES_MAX ? toText(bytes) : null;
  if (text === null || /(?![\n ])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u.test(text)) return null;
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** Shows the terminal command that writes the value. Used when the console is read-only. */
function showCommand(title, key, value, seen, { lease, note }) {
  const kept = seen?.lease && !lease ? "--ignore-lease " : "";
  const flag = lease && lease !== NO_LEASE ? `--lease=${leaseName(lease)} ` : kept;
  const [name, text] = [quoted(key), quoted(value)];
  const put = `zetcdctl put ${flag}-- ${name ?? "KEY"} ${text ?? "< value.bin"}`;
  return dialog(title, (close) => [
    h("p", 'This console is read-only. To change keys, set console = "edit" in the configuration, or run:'),
    command(put),
    name === null && h("p", "The key cannot be shown as a shell argument. Replace KEY with the key's bytes."),
    h("p", "Add your endpoint and user. The command does not check whether the key has since been changed."),
    note,
    h("div.row.end", text === null && downloadButton(value), button("Close", close)),
  ]);
}

/**
 * Returns the lease to restore along with an old value, plus a note for the user if it differs from the current lease.
 */
async function leasePlan(seen, old) {
  const lease = leaseChange(seen, old);
  if (!lease) return { lease, note: null };
  if (lease === NO_LEASE) {
    return {
      lease,
      note: h("p", `That revision had no lease, so the key will lose lease ${leaseName(seen.lease)} and not expire.`),
    };
  }
  const answer = await attempt("lease/timetolive", { ID: lease }, { needsLeader: true }).catch(() => ({}));
  if (Number(answer.TTL ?? 0) >= 0) {
    return { lease, note: h("p", `The key will be reattached to lease ${leaseName(lease)} and expire with it.`) };
  }
  const then = seen?.lease ? `will keep lease ${leaseName(seen.lease)}` : "will have no lease and never expire";
  return {
    lease: undefined,
    note: h("p.banner.warn", `The original lease ${leaseName(lease)} no longer exists. The key ${then}.`),
  };
}

/** Restores a key's earlier value and lease, after showing a preview. */
export async function putBack(key, old) {
  const title = `Put back the value of revision ${number(old.revision)}`;
  let seen;
  try {
    seen = await get(key);
  } catch (error) {
    return tell(key, refused(`the key could not be read: ${error.message}`));
  }
  const { lease, note } = await leasePlan(seen, old);
  if (session.mode !== "edit") return showCommand(title, key, old.value, seen, { lease, note });
  if (!(await allowChanges())) return;
  const content = [
    h("p", h("code", shortName(key)), seen ? " will change like this:" : " will be created again:"),
    await changeView(key, seen?.value ?? null, old.value),
    note,
  ];
  if (await confirmed(`${title}?`, content, "Put back")) await apply(key, seen, old.value, { lease });
}
