// Formats numbers, durations and times for display.

import { h, input } from "./dom.js";

export const UNKNOWN = "–";

export const number = (value, digits = 0) => Number(value).toLocaleString("en-US", { maximumFractionDigits: digits });

/** Parses a revision, also in the form that `number` gives. Returns 0 if it is not one. */
export function revisionOf(text = "") {
  const revision = /^[\d, ]+$/.test(text) ? Number(text.replace(/\D/g, "")) : 0;
  return Number.isSafeInteger(revision) ? revision : 0;
}

/** Returns a field for a revision. Unlike a field for numbers, it accepts one that is copied from a page. */
export function revisionInput(revision, placeholder = "") {
  const box = input({ inputmode: "numeric", value: revision || "", placeholder });
  const advice = "Enter a revision, which is a number from 1 with up to 16 digits.";
  box.addEventListener("input", () => box.setCustomValidity(box.value && !revisionOf(box.value) ? advice : ""));
  return box;
}

export const counted = (count, unit, isPartial = false) =>
  `${number(count)}${isPartial ? "+" : ""} ${unit}${Number(count) === 1 && !isPartial ? "" : "s"}`;

export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  if (!power) return counted(bytes, "byte");
  const scaled = bytes / 1024 ** power;
  return `${number(scaled, scaled < 100 ? 1 : 0)} ${" KMGT"[power]}iB`;
}

export const milliseconds = (value) => `${number(value, value < 10 ? 1 : 0)} ms`;
export const rate = (value) => `${number(value, value < 10 ? 1 : 0)}/s`;
export const known = (value, write) => (value === null || value === undefined ? UNKNOWN : write(value));
export const leaseName = (id) => BigInt(id).toString(16);

/** Formats a duration in seconds using its two largest units. */
export function duration(seconds) {
  const parts = { d: seconds / 86400, h: (seconds / 3600) % 24, min: (seconds / 60) % 60, s: seconds % 60 };
  const whole = Object.entries(parts).map(([unit, count]) => count >= 1 && `${number(Math.floor(count))} ${unit}`);
  const first = whole.findIndex(Boolean);
  return first < 0 ? "0 s" : whole.filter((part, place) => part && place < first + 2).join(" ");
}

/** Formats a Unix timestamp as local time, including the date if it is not today. */
export function clock(seconds) {
  const date = new Date(seconds * 1000);
  const isToday = date.toDateString() === new Date().toDateString();
  const day = isToday ? "" : `${date.toLocaleDateString("en-GB", { dateStyle: "medium" })}, `;
  return day + date.toLocaleTimeString("en-GB");
}

export function time(seconds) {
  const utc = new Date(seconds * 1000).toISOString().replace(".000", "");
  return h("time", { datetime: utc, title: utc }, clock(seconds));
}

export const listed = (names) => new Intl.ListFormat("en-GB").format(names);
