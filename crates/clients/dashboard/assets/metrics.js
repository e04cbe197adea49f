/**
 * Metrics of traffic, CPU, memory, network and disks: current values for lists, and charts of the last hour, day or month.
 * Each node stores its own metrics, and those of services are summed here.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { byteSize } from "./format.js";
import { graph } from "./graph.js";
import { canReach, enginePath, isActive, reachableNodes, tasksOf } from "./live.js";
import { serviceName, STACK_LABEL } from "./swarm.js";
import { releaseLink, releaseOrigin, timelineOf } from "./timeline.js";
import { card, emptyMessage, setUi, ui } from "./ui.js";

/** @typedef {{ cpu: number, memory: number }} Load */

/** The sampling interval of engines. */
const PERIOD_SECONDS = 30;
/** The spans of charts: the query's flag, the text of the button, the seconds of a step, and when the first line appears. */
const SPANS = /** @type {[string, string, number, string][]} */ ([
  ["hour", "Last hour", PERIOD_SECONDS, "a minute"],
  ["day", "Last 24 hours", 900, "15 minutes"],
  ["month", "Last 30 days", 7200, "two hours"],
]);
const COLUMNS = ["cpu", "memory", "disk", "received", "sent", "read", "written", "requests", "errors", "wait"];
const MAX_RELEASES_LISTED = 10;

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

/**
 * The sums of these services, with the releases that have changed one of them.
 * @param {any[]} services
 */
export function serviceCharts(services) {
  const stack = services[0].Spec.Labels?.[STACK_LABEL];
  const names = services.map(serviceName);
  const releases = timelineOf(stack).filter((release) => release.Changed.some((name) => names.includes(name)));
  const query = services.map((service) => `service=${service.ID}`).join("&");
  return (
    lines(reachableNodes().map(enginePath), query, stack, releases) ??
    emptyMessage("These nodes do not record metrics.")
  );
}

/**
 * @param {string[]} engines @param {string} query @param {string} [stack]
 * @param {import("./stack-releases.js").Release[]} [releases]
 */
function lines(engines, query, stack = "", releases = []) {
  const [span, , step, delay] = SPANS.find(([name]) => name === ui.span) ?? SPANS[0];
  const answers = engines.map((engine) => recentGet(`/system/figures?${query}&${span}=1`, engine, Math.min(step, 900)));
  // A dockerd has no such route. skep answers null until its first sample.
  if (answers.every((answer) => answer.data === undefined && answer.loaded && !answer.error)) return null;
  const sums = addUp(
    answers.map((answer) => answer.data).filter((data) => data?.at?.length),
    step * 1000,
  );
  const choices = SPANS.map(([name, text]) =>
    h(
      "button",
      {
        type: "button",
        class: "button small",
        "aria-pressed": String(name === span),
        onclick: () => setUi({ span: name }),
      },
      text,
    ),
  );
  const marked = releases.filter((release) => release.Created * 1000 >= sums.at[0]);
  const waiting = answers.some((answer) => !answer.loaded) ? "…" : `The first data points appear after ${delay}.`;
  const listed = marked
    .slice(0, MAX_RELEASES_LISTED)
    .map((release) => h("li", { key: release.Number }, releaseLink(stack, release), " ", releaseOrigin(release)));
  return card(
    "Metrics",
    h("div", { class: "buttons" }, choices),
    sums.at.length < 2
      ? h("p", { class: "quiet" }, waiting)
      : graphs(
          sums,
          marked.map((release) => ({ at: release.Created * 1000, text: `#${release.Number}` })),
        ),
    listed.length > 0 && [h("h3", null, "Releases in this period"), h("ul", { class: "lines" }, listed)],
  );
}

/** @param {Sums} sums @param {import("./graph.js").Mark[]} marks */
function graphs({ at, columns }, marks) {
  const rate = (/** @type {number} */ value) => `${byteSize(value)}/s`;
  const count = (/** @type {number} */ value) =>
    `${(value * 60).toLocaleString("en", { maximumFractionDigits: 0 })}/min`;
  const milliseconds = (/** @type {number} */ seconds) => `${(seconds * 1000).toFixed(seconds < 0.01 ? 1 : 0)} ms`;
  const perRequest = (/** @type {string} */ name, factor = 1) =>
    columns.requests.map((requests, i) => (requests ? (factor * (columns[name][i] ?? 0)) / requests : null));
  return h(
    "div",
    { class: "graphs" },
    columns.requests.some(Boolean) && [
      graph("Requests", columns.requests, count, 1 / 60, at, marks),
      graph("Errors (5xx)", perRequest("errors", 100), percent, 1, at, marks),
      graph("Mean latency", perRequest("wait"), milliseconds, 0.01, at, marks),
    ],
    graph("CPU", columns.cpu, percent, 10, at, marks),
    graph("Memory", columns.memory, byteSize, 0, at, marks),
    columns.disk.some(Boolean) && graph("Disk used", columns.disk, byteSize, 0, at, marks),
    graph("Network in", columns.received, rate, 1000, at, marks),
    graph("Network out", columns.sent, rate, 1000, at, marks),
    graph("Disk read", columns.read, rate, 1000, at, marks),
    graph("Disk write", columns.written, rate, 1000, at, marks),
  );
}

/**
 * A value is `null` in a gap, where no node has measured anything.
 * @typedef {{ at: number[], columns: { [name: string]: (number | null)[] } }} Sums
 */

/**
 * Sums the samples of several nodes by time. Nodes of earlier releases lack some columns.
 * @param {{ [column: string]: number[] }[]} all @param {number} step @returns {Sums}
 */
function addUp(all, step) {
  /** @type {Map<number, { count: number, values: number[] }>} */
  const rows = new Map();
  for (const metrics of all) {
    metrics.at.forEach((at, i) => {
      const time = Math.round(at / step) * step;
      const row = rows.get(time) ?? { count: 0, values: COLUMNS.map(() => 0) };
      row.count++;
      COLUMNS.forEach((name, n) => (row.values[n] += metrics[name]?.[i] ?? 0));
      rows.set(time, row);
    });
  }
  const times = [...rows.keys()].sort((a, b) => a - b);
  // Not every node has reported the current sample yet.
  const [before, last] = times.slice(-2).map((time) => rows.get(time)?.count ?? 0);
  if (last < before && Date.now() - (times.at(-1) ?? 0) < 2 * PERIOD_SECONDS * 1000) times.pop();
  const at = times.flatMap((time, i) => (times[i + 1] - time > 2 * step ? [time, time + step] : [time]));
  const column = (/** @type {number} */ n) => at.map((time) => rows.get(time)?.values[n] ?? null);
  return { at, columns: Object.fromEntries(COLUMNS.map((name, n) => [name, column(n)])) };
}
