// The life of every change: it is under way, and then done, refused or unknown. A tab makes one change at a time.

import { button, fill, h, offerFocus, reveal } from "./dom.js";

const TONES = { "under way": "pending", done: "good", refused: "warn", unknown: "bad" };

/** The buttons that wait for the current change to end, or null if there is no such change. */
let locked = null;

// A double click on a button counts as one click, because its second half may hit whatever has moved there.
let wasButton = false;
function dropRepeat(event) {
  if (event.detail <= 1) wasButton = Boolean(event.target.closest("button"));
  else if (wasButton) {
    event.preventDefault();
    event.stopPropagation();
  }
}
for (const type of ["mousedown", "click"]) addEventListener(type, dropRepeat, true);

function lock(element) {
  element.setAttribute("aria-disabled", "true");
  locked.push(element);
}

/** Returns a button that takes no press until the action of every such button has ended. */
export function changeButton(label, action, kind = "plain") {
  async function press(event) {
    event.preventDefault();
    if (locked) return;
    locked = [];
    document.querySelectorAll(".changing").forEach(lock);
    try {
      await action();
    } finally {
      for (const each of locked) each.removeAttribute("aria-disabled");
      locked = null;
    }
  }
  const element = button(label, press, `${kind}.changing`);
  if (locked) lock(element);
  return element;
}

export const refused = (reason) => ({ state: "refused", text: `Nothing was saved: ${reason}.` });

export const failed = ({ isDenied, message }) => refused(isDenied ? "your roles do not allow this" : message);

export const unknown = ({ message }) => ({
  state: "unknown",
  text: `The change may or may not have been saved: ${message}. It is safe to try again.`,
});

/**
 * Shows the state of a change in `place`, and brings it onto the screen. The focus moves there, so that a repeated
 * Enter presses nothing, unless the user is typing elsewhere.
 */
export function showState(place, state, ...content) {
  fill(place, h(`div.banner.${TONES[state]}`, { "data-state": state }, content));
  offerFocus(place);
  reveal(place);
}
