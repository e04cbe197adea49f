/**
 * Numbers over time as a line, drawn by uPlot. The pointer and the arrow keys choose the value that the caption shows.
 * @module
 */

import { h } from "./dom.js";
import { dateText, timeAgo } from "./format.js";
import UPlot from "./uplot.js";

/**
 * A vertical line, such as for a release. `at` is in milliseconds since 1970.
 * @typedef {{ at: number, text: string }} Mark
 */
/**
 * A value is `null` where nothing was measured.
 * @typedef {{ values: (number | null)[], at: number[], marks: Mark[], least: number, word: (value: number) => string }} Line
 */

const HEIGHT = 96;
/** Room for the texts of marks. */
const TOP_PADDING = 16;

/**
 * @param {string} name @param {(number | null)[]} values
 * @param {(value: number) => string} word says a value
 * @param {number} least what the scale reaches at least
 * @param {number[]} at when each value was taken @param {Mark[]} [marks]
 */
export function graph(name, values, word, least, at, marks = []) {
  const known = /** @type {number[]} */ (values.filter(Number.isFinite));
  const last = known.length ? word(known[known.length - 1]) : "…";
  const caption = h("figcaption", null, name, h("b", null, last));
  if (known.length < 2) return h("figure", { key: name, class: "graph" }, caption, h("div", { class: "graph-none" }));
  const highest = `max ${word(Math.max(...known))}`;
  return h(
    "figure",
    { key: name, class: "graph" },
    caption,
    h("div", {
      key: "plot",
      class: "plot",
      role: "img",
      tabindex: 0,
      "aria-label": `${name}: ${last}, ${highest}. The arrow keys choose a time.`,
      mount: mountPlot,
      data: { values, at, marks, least, word },
    }),
    h("div", { class: "graph-foot" }, h("span", null, timeAgo(at[0])), h("span", null, highest)),
  );
}

/** @param {HTMLElement} element */
function mountPlot(element) {
  /** @type {Line} */
  let line = { values: [], at: [], marks: [], least: 0, word: String };
  const readout = Object.assign(document.createElement("output"), { className: "plot-readout" });
  const colour = (/** @type {string} */ name) => getComputedStyle(element).getPropertyValue(name);
  const showCursor = (/** @type {any} */ { cursor: { idx } }) => {
    const value = idx === null ? null : line.values[idx];
    readout.textContent = typeof value === "number" ? `${dateText(line.at[idx])}: ${line.word(value)}` : "";
  };
  const options = {
    width: 300,
    height: HEIGHT,
    padding: [TOP_PADDING, 0, 1, 0],
    legend: { show: false },
    axes: [{ show: false }, { show: false }],
    cursor: { y: false, points: { show: false }, drag: { x: false } },
    scales: {
      x: { time: false },
      y: { range: () => [0, Math.max(line.least, ...line.values.map((value) => value ?? 0)) || 1] },
    },
    series: [
      {},
      { stroke: () => colour("--accent"), fill: () => colour("--accent-back"), width: 2, points: { show: false } },
    ],
    hooks: {
      draw: [(/** @type {any} */ plot) => drawMarks(plot, line.marks, colour("--quiet"))],
      setCursor: [showCursor],
    },
  };
  const plot = new /** @type {any} */ (UPlot)(options, [[], []], element);
  element.append(readout);
  const resizes = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height: HEIGHT }));
  resizes.observe(element);
  const scheme = matchMedia("(prefers-color-scheme: dark)");
  const repaint = () => plot.redraw();
  scheme.addEventListener("change", repaint);
  element.addEventListener("keydown", (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const last = line.at.length - 1;
    const index = Math.min(Math.max((plot.cursor.idx ?? last + 1) + step, 0), last);
    plot.setCursor({ left: plot.valToPos(line.at[index], "x"), top: 0 });
  });
  element.addEventListener("blur", () => plot.setCursor({ left: -10, top: -10 }));
  return {
    update: (/** @type {Line} */ given) => {
      line = given;
      plot.setData([[...line.at], [...line.values]]);
    },
    end: () => {
      resizes.disconnect();
      scheme.removeEventListener("change", repaint);
      plot.destroy();
    },
  };
}

/**
 * A mark's text is left out where it would overlap that of a later one.
 * @param {any} plot @param {Mark[]} marks the newest first @param {string} colour
 */
function drawMarks(plot, marks, colour) {
  const { ctx, bbox } = plot;
  const ratio = devicePixelRatio;
  ctx.save();
  Object.assign(ctx, { strokeStyle: colour, fillStyle: colour, lineWidth: ratio, font: `${11 * ratio}px system-ui` });
  ctx.setLineDash([3 * ratio, 3 * ratio]);
  let free = bbox.width;
  for (const { at, text } of marks) {
    // One that is newer than the last value stands at the edge.
    const x = Math.min(plot.valToPos(at, "x", true), bbox.width - ratio);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    const width = ctx.measureText(text).width;
    const left = Math.max(0, Math.min(x - width / 2, bbox.width - width));
    if (left + width > free) continue;
    ctx.fillText(text, left, bbox.top - 4 * ratio);
    free = left - 4 * ratio;
  }
  ctx.restore();
}
