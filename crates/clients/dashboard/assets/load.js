/**
 * What containers, services and nodes use: now, in lists, and as lines over the last hour or day. Each node's
 * engine keeps its own figures, and those of a service are added up here.
 * @module
 */

import { recentGet } from "./answers.js";
import { h } from "./dom.js";
import { graph } from "./graph.js";
import { canReach, enginePath, isActive, swarm, tasksOf } from "./live.js";
import { card, setUi, ui } from "./ui.js";
import { byteSize } from "./words.js";

/** @typedef {{ cpu: number, memory: number }} Load */

/** So often engines take a reading. */
const PERIOD_SECONDS = 30;
const STEP_SECONDS = 900;

/** @param {string} engine */
const newest = (engine) => recentGet("/system/figures?now=1", engine, PERIOD_SECONDS).data;

/** @param {string} engine @param {string} container @returns {Load | undefined} */
export const containerLoad = (engine, container) => newest(engine)?.containers?.[container];

/**
 * What a service uses on all nodes; nothing where one of them does not tell.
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
 * The lines of a host.
 * @param {string} engine
 */
export const hostLines = (engine) => lines([engine], "host=1");

/** @param {string} engine @param {string} container */
export const containerLines = (engine, container) => lines([engine], `container=${container}`);

/** @param {any} service */
export function serviceLines(service) {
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
  // A dockerd keeps none.
  if (answers.every((answer) => answer.error)) return null;
  const figures = addUp(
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
    "Load",
    h("div", { class: "buttons" }, choice("hour", "Last hour"), choice("day", "Last day")),
    figures.at.length < 2
      ? h(
          "p",
          { class: "quiet" },
          answers.some((answer) => !answer.loaded)
            ? "…"
            : isDay
              ? "The first lines come after half an hour."
              : "The first figures come after a minute.",
        )
      : h(
          "div",
          { class: "graphs" },
          graph("CPU", figures.cpu, percent, 10, figures.at),
          graph("Memory", figures.memory, byteSize, 0, figures.at),
          graph("Received", figures.received, rate, 1000, figures.at),
          graph("Sent", figures.sent, rate, 1000, figures.at),
          graph("Read from disk", figures.read, rate, 1000, figures.at),
          graph("Written to disk", figures.written, rate, 1000, figures.at),
        ),
  );
}

/**
 * The sum of what several nodes tell of the same times.
 * @param {Figures[]} all @param {number} period @returns {Figures}
 */
function addUp(all, period) {
  /** @type {Figures} */
  const sum = { at: [], cpu: [], memory: [], received: [], sent: [], read: [], written: [] };
  if (all.length < 2) return all[0] ?? sum;
  /** @type {Map<number, { count: number, values: Figures[keyof Figures] }>} */
  const rows = new Map();
  const names = /** @type {(keyof Figures)[]} */ (Object.keys(sum)).slice(1);
  for (const figures of all) {
    figures.at.forEach((at, i) => {
      const time = Math.round(at / period) * period;
      const row = rows.get(time) ?? { count: 0, values: names.map(() => 0) };
      row.count++;
      names.forEach((name, n) => (row.values[n] += figures[name][i]));
      rows.set(time, row);
    });
  }
  const times = [...rows.keys()].sort((a, b) => a - b);
  // Of the last moment not every node has told yet.
  const [before, last] = times.slice(-2).map((time) => rows.get(time)?.count ?? 0);
  if (last < before) times.pop();
  for (const time of times) {
    sum.at.push(time);
    names.forEach((name, n) => sum[name].push(rows.get(time)?.values[n] ?? 0));
  }
  return sum;
}
