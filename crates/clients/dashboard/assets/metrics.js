/**
 * CPU, memory, network and disk metrics: current values for lists, and charts of the last hour or day. Each node stores
 * its own metrics, and those of a service are summed here.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { byteSize } from "./format.js";
import { graph } from "./graph.js";
import { canReach, enginePath, isActive, swarm, tasksOf } from "./live.js";
import { card, setUi, ui } from "./ui.js";

/** @typedef {{ cpu: number, memory: number }} Load */

/** The sampling interval of engines. */
const PERIOD_SECONDS = 30;
const STEP_SECONDS = 900;

/** @param {string} engine */
const newest = (engine) => recentGet("/system/figures?now=1", engine, PERIOD_SECONDS).data;

/** @param {string} engine @param {string} container @returns {Load | undefined} */
export const containerLoad = (engine, container) => newest(engine)?.containers?.[container];

/**
 * What a service uses on all nodes; undefined if one of them does not report it.
 * @param {any} service @returns {Load | undefined}
 */
export function serviceLoad(service) {
  const running = tasksOf(service.ID).filter((task) => isActive(task) && task.state === "running");
  const nodes = new Set(running.map((task) => task.node));
  const sum = { cpu: 0, memory: 0 };
  for (const node of nodes) {
    const load = canReach(node) && newest(enginePath(node))?.services?.[service.ID];
    if (!load) return undefined;
    sum.cpu += load.cpu;
    sum.memory += load.memory;
  }
  return nodes.size ? sum : undefined;
}

/**
 * Columns of a list with what each row uses.
 * @template T
 * @param {(row: T) => Load | undefined} load @returns {Column<T>[]}
 */
export const loadColumns = (load) => [
  {
    name: "CPU",
    width: "4.5rem",
    wide: true,
    right: true,
    by: (row) => load(row)?.cpu ?? -1,
    cell: (row) => percent(load(row)?.cpu),
  },
  {
    name: "Memory",
    width: "5.5rem",
    wide: true,
    right: true,
    by: (row) => load(row)?.memory ?? -1,
    cell: (row) => size(load(row)?.memory),
  },
];

/** @param {number | undefined} value of one processor */
const percent = (value) => (value === undefined ? "" : `${value.toFixed(value < 10 ? 1 : 0)} %`);
/** @param {number | undefined} value */
const size = (value) => (value === undefined ? "" : byteSize(value));

/**
 * The charts of a host.
 * @param {string} engine
 */
export const hostCharts = (engine) => lines([engine], "host=1");

/** @param {string} engine @param {string} container */
export const containerCharts = (engine, container) => lines([engine], `container=${container}`);

/** @param {any} service */
export function serviceCharts(service) {
  const ready = [...swarm.nodes.values()].filter((node) => node.Status.State === "ready" && canReach(node.ID));
  return lines(
    ready.map((node) => enginePath(node.ID)),
    `service=${service.ID}`,
  );
}

/** @param {string[]} engines @param {string} query */
function lines(engines, query) {
  const isDay = ui.span === "day";
  const period = isDay ? STEP_SECONDS : PERIOD_SECONDS;
  const answers = engines.map((engine) =>
    recentGet(`/system/figures?${query}${isDay ? "&day=1" : ""}`, engine, period),
  );
  // A dockerd has no such route. skep answers null until its first sample.
  if (answers.every((answer) => answer.data === undefined && answer.loaded && !answer.error)) return null;
  const metrics = addUp(
    answers.map((answer) => answer.data).filter((data) => data?.at?.length),
    period * 1000,
  );
  const rate = (/** @type {number} */ value) => `${byteSize(value)}/s`;
  const choice = (/** @type {string} */ span, /** @type {string} */ text) =>
    h(
      "button",
      {
        type: "button",
        class: "button small",
        "aria-pressed": isDay === (span === "day"),
        onclick: () => setUi({ span }),
      },
      text,
    );
  return card(
    "Metrics",
    h("div", { class: "buttons" }, choice("hour", "Last hour"), choice("day", "Last 24 hours")),
    metrics.at.length < 2
      ? h(
          "p",
          { class: "quiet" },
          answers.some((answer) => !answer.loaded)
            ? "…"
            : isDay
              ? "The first data points appear after 30 minutes."
              : "The first data points appear after a minute.",
        )
      : h(
          "div",
          { class: "graphs" },
          graph("CPU", metrics.cpu, percent, 10, metrics.at),
          graph("Memory", metrics.memory, byteSize, 0, metrics.at),
          graph("Network in", metrics.received, rate, 1000, metrics.at),
          graph("Network out", metrics.sent, rate, 1000, metrics.at),
          graph("Disk read", metrics.read, rate, 1000, metrics.at),
          graph("Disk write", metrics.written, rate, 1000, metrics.at),
        ),
  );
}

/**
 * Sums the samples of several nodes by time.
 * @param {Metrics[]} all @param {number} period @returns {Metrics}
 */
function addUp(all, period) {
  /** @type {Metrics} */
  const sum = { at: [], cpu: [], memory: [], received: [], sent: [], read: [], written: [] };
  if (all.length < 2) return all[0] ?? sum;
  /** @type {Map<number, { count: number, values: Metrics[keyof Metrics] }>} */
  const rows = new Map();
  const names = /** @type {(keyof Metrics)[]} */ (Object.keys(sum)).slice(1);
  for (const metrics of all) {
    metrics.at.forEach((at, i) => {
      const time = Math.round(at / period) * period;
      const row = rows.get(time) ?? { count: 0, values: names.map(() => 0) };
      row.count++;
      names.forEach((name, n) => (row.values[n] += metrics[name][i]));
      rows.set(time, row);
    });
  }
  const times = [...rows.keys()].sort((a, b) => a - b);
  // Not every node has reported the last sample yet.
  const [before, last] = times.slice(-2).map((time) => rows.get(time)?.count ?? 0);
  if (last < before) times.pop();
  for (const time of times) {
    sum.at.push(time);
    names.forEach((name, n) => sum[name].push(rows.get(time)?.values[n] ?? 0));
  }
  return sum;
}
