// Changes a key if it is still as the user saw it, and offers to undo that.

import { announce, call, entryOf, get } from "./api.js";
import { nameOf, toText } from "./bytes.js";
import { button, command, confirmed, dialog, fill, h } from "./dom.js";
import { leaseName, number } from "./format.js";
import { allowChanges, session } from "./session.js";
import { changeView, downloadButton } from "./value.js";

const COMMAND_BYTES_MAX = 2000;

/** Says what became of the last change; it stays while the user goes to other pages. */
export const notice = h("div", { role: "status", tabindex: -1 });

function tell(tone, key, text, ...actions) {
  const close = button("Close", () => fill(notice), "quiet");
  fill(notice, h(`div.banner.${tone}`, h("p", h("code", nameOf(key)), " ", text), h("div.row", actions, close)));
  notice.focus();
}

export const failureText = ({ isAmbiguous, isDenied, message }) => {
  if (isAmbiguous) return `Not known whether it was saved: ${message}. Check the value before you try again.`;
  return `Nothing was saved: ${isDenied ? "your roles do not allow this" : message}.`;
};

export const conflictText = (found) =>
  `Nothing was saved: ${found ? `revision ${number(found.revision)} has written the key` : "the key was deleted"} meanwhile.`;

function transaction(key, seen, value, lease) {
  const target = { key: btoa(key) };
  // A put without a lease would let the key outlive its owner.
  const put = value !== null && { ...target, value: btoa(value), ...(seen ? { ignore_lease: true } : { lease }) };
  const body = {
    compare: [{ ...target, target: "MOD", result: "EQUAL", mod_revision: seen?.revision ?? 0 }],
    success: [put ? { request_put: put } : { request_delete_range: target }],
    failure: [{ request_range: target }],
  };
  return call("kv/txn", body, { needsLeader: true });
}

/**
 * Writes a value, or deletes the key for null, unless the key differs from the entry `seen` (null: absent).
 * A key that is created gets `lease` if that still exists. Returns null, or { found } if nothing was saved.
 */
export async function change(key, seen, value, { lease = undefined, remark = "", isUndo = false } = {}) {
  let response;
  try {
    response = await transaction(key, seen, value, lease);
  } catch (error) {
    if (!lease || !error.message.includes("lease not found")) throw error;
    return change(key, seen, value, { isUndo, remark: " Its lease no longer exists, so it has none now." });
  }
  if (!response.succeeded) {
    const found = entryOf(response.responses[0].response_range);
    const isRewritten = found && found.value === seen?.value && found.lease === seen.lease;
    return isRewritten ? change(key, found, value, { isUndo }) : { found };
  }
  const revision = Number(response.header.revision);
  const written = value === null ? null : { value, revision, lease: seen ? seen.lease : lease };
  const undo = () => apply(key, written, seen?.value ?? null, { lease: seen?.lease, isUndo: true });
  const verb = isUndo ? "Undone" : written ? "Saved" : "Deleted";
  tell("good", key, `${verb} as revision ${number(revision)}.${remark}`, !isUndo && button("Undo", undo));
  announce("changed");
  return null;
}

/** Makes a change that has no editor, and says why if it fails. */
async function apply(key, seen, value, options) {
  if (!(await allowChanges())) return;
  try {
    const conflict = await change(key, seen, value, options);
    if (!conflict) return;
    tell("warn", key, conflictText(conflict.found));
  } catch (error) {
    tell("bad", key, failureText(error));
  }
  announce("changed");
}

export async function deleteKey(key, seen) {
  if (!(await allowChanges())) return;
  const content = h("p", h("code", nameOf(key)), " will be deleted. You can undo that.");
  if (await confirmed("Delete this key?", content, "Delete", "Keep it", "danger")) await apply(key, seen, null);
}

/** Returns a word for a POSIX shell; null if it would not look like what it is. */
function quoted(bytes) {
  const text = bytes.length <= COMMAND_BYTES_MAX ? toText(bytes) : null;
  if (text === null || /(?![\n ])[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u.test(text)) return null;
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** In a console that only reads, shows how to write the value from a terminal. */
function showCommand(title, key, value, seen) {
  const [name, text] = [quoted(key), quoted(value)];
  const put = `zetcdctl put ${seen?.lease ? "--ignore-lease " : ""}-- ${name ?? "KEY"} ${text ?? "< value.bin"}`;
  return dialog(title, (close) => [
    h("p", 'This console only reads: it changes keys with console = "edit" in the configuration. In a terminal:'),
    command(put),
    h("div.row.end", text === null && downloadButton(value), button("Close", close)),
  ]);
}

/** Gives a key the value of an earlier entry, after showing what that changes. */
export async function putBack(key, old) {
  const title = `Put back the value of revision ${number(old.revision)}`;
  let seen;
  try {
    seen = await get(key);
  } catch (error) {
    return tell("bad", key, `The key could not be read: ${error.message}.`);
  }
  if (session.mode !== "edit") return showCommand(title, key, old.value, seen);
  if (!(await allowChanges())) return;
  const lease = seen ? undefined : old.lease;
  const content = [
    h("p", h("code", nameOf(key)), seen ? " will change like this:" : " will be created again:"),
    await changeView(key, seen?.value ?? null, old.value),
    lease && h("p", `It gets its lease ${leaseName(lease)} back if that still exists.`),
  ];
  if (await confirmed(`${title}?`, content, "Put back")) await apply(key, seen, old.value, { lease });
}
