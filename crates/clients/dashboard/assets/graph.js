/**
 * Numbers over time as a line.
 * @module
 */

import { h } from "./dom.js";
import { timeAgo } from "./format.js";

/**
 * Numbers over time as a line.
 * @param {string} name @param {number[]} values
 * @param {(value: number) => string} word says a value
 * @param {number} [most] what the scale reaches at least
 * @param {number[]} [at] when each value was taken
 */
export function graph(name, values, word, most, at) {
  const known = values.filter((value) => Number.isFinite(value));
  if (known.length < 2) {
    return h(
      "figure",
      { class: "graph" },
      h("figcaption", null, name, h("b", null, known.length ? word(known[0]) : "…")),
      h("div", { class: "graph-none" }),
    );
  }
  const [width, height] = [300, 64];
  const top = Math.max(most ?? 0, ...known) || 1;
  const begin = at?.[0] ?? 0;
  const span = at ? at[at.length - 1] - begin || 1 : values.length - 1;
  const x = (/** @type {number} */ i) => (((at ? at[i] - begin : i) / span) * width).toFixed(1);
  const points = values.map((value, i) => `${x(i)},${(height - 2 - (value / top) * (height - 6)).toFixed(1)}`);
  const now = values[values.length - 1];
  const text = `${name}: ${word(now)}, max ${word(Math.max(...known))}`;
  return h(
    "figure",
    { class: "graph" },
    h("figcaption", null, name, h("b", null, word(now))),
    h(
      "svg",
      { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": text },
      h("path", { class: "area", d: `M0,${height}L${points.join("L")}L${width},${height}Z` }),
      h("path", { class: "line", d: `M${points.join("L")}` }),
    ),
    h(
      "div",
      { class: "graph-foot" },
      h("span", null, at ? timeAgo(begin) : ""),
      h("span", null, `max ${word(Math.max(...known))}`),
    ),
  );
}
