// Draws the last hour of one metric as a line chart.

import { h } from "./dom.js";
import { UNKNOWN, known } from "./format.js";

const WIDTH = 360;
const HEIGHT = 60;
// Points are normally 10 s apart. A gap longer than this breaks the line.
const GAP_SECONDS = 25;

/** Splits a series wherever it has a gap, and returns a list of [x, y] points for each segment. */
function runsOf(series, from, to, highest) {
  const runs = [];
  let previous = -Infinity;
  for (const [time, value] of series) {
    if (value === null) continue;
    if (time - previous > GAP_SECONDS) runs.push([]);
    const x = (WIDTH * (time - from)) / (to - from);
    runs.at(-1).push([x.toFixed(1), (HEIGHT - ((HEIGHT - 6) * value) / (highest || 1)).toFixed(1)]);
    previous = time;
  }
  return runs;
}

/** Returns a chart of `series`, a list of [time, value] pairs, over the given time range. */
export function chart(title, series, { from, to }, write) {
  const values = series.map(([, value]) => value).filter((value) => value !== null);
  const highest = Math.max(0, ...values);
  const runs = runsOf(series, from, to, highest);
  const line = runs.map((run) => `M${run.join("L")}h0`).join("");
  const area = runs.map((run) => `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}z`).join("");
  const now = known(series.at(-1)?.[1], write);
  const picture = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" };
  return h(
    "figure.chart",
    h("figcaption", h("span", title), " ", h("strong", now)),
    h("svg", picture, h("path.area", { d: area }), h("path.line", { d: line })),
    h("p.small.soft", `highest ${values.length ? write(highest) : UNKNOWN}`),
  );
}
