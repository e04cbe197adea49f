/**
 * The last failure of a service, on top of its page: why it failed, and what it wrote at the end.
 * @module
 */

import { request, splitFrames } from "./api.js";
import { h } from "./dom.js";
import { plural } from "./format.js";
import { isWanted, tasksOf } from "./live.js";
import { visibleText } from "./log-lines.js";
import { hasProblem, withCode } from "./problems.js";
import { redraw } from "./redraw.js";
import { hostNameById, taskName } from "./swarm.js";
import { link, timeElement } from "./ui.js";

const MAX_LINES = 12;

/** @param {any} service */
export function lastFailure(service) {
  if (!hasProblem(service.ID)) return null;
  const all = tasksOf(service.ID);
  const waiting = all.filter((task) => task.why && !task.node && isWanted(task));
  const failed = all.filter((task) => /failed|rejected/.test(task.state)).sort((a, b) => b.at - a.at);
  const task = waiting[0] ?? failed[0];
  if (!task) return null;
  const lines = task.container ? lastLines(task, Boolean(service.Spec.TaskTemplate.ContainerSpec?.TTY)) : [];
  const count = waiting.length || failed.length;
  return h(
    "section",
    { key: "failure", class: "failure", "aria-label": "Last failure" },
    h("p", null, h("b", null, taskName(task)), " ", withCode(task.why || "failed")),
    h(
      "p",
      { class: "quiet" },
      task.node && ["on ", link(`#/nodes/${task.node}`, hostNameById(task.node)), ", "],
      timeElement(task.at),
      count > 1 && (waiting.length ? `, and ${plural(count - 1, "other task")}` : `, the last of ${count} failures`),
    ),
    written.get(task.id)?.error && h("p", { class: "quiet" }, `No log lines: ${written.get(task.id)?.error}`),
    lines.length > 0 && [
      h("h3", null, "Last log lines"),
      h("pre", { class: "said", tabindex: 0, "aria-label": "Last log lines" }, lines.join("\n")),
    ],
  );
}

/**
 * The last log lines of the tasks that were shown.
 * @type {Map<string, { lines: string[], asked: number, error?: string }>}
 */
const written = new Map();

/**
 * What the last task of each service wrote. It stays until there is what the next one wrote.
 * @type {Map<string, string[]>}
 */
const linesOfService = new Map();

/** @param {Task} task @param {boolean} isPlain @returns {string[]} */
function lastLines(task, isPlain) {
  const known = written.get(task.id);
  // The last lines may come a moment after the end.
  if (known && (known.lines.length > 0 || Date.now() - known.asked < 5000 || known.asked - task.at > 30000))
    return known.lines.length ? known.lines : (linesOfService.get(task.service) ?? []);
  if (written.size > 50) written.clear();
  const before = known?.lines ?? linesOfService.get(task.service) ?? [];
  written.set(task.id, { lines: [], asked: Date.now() });
  readLines(task.id, isPlain).then(
    (lines) => {
      written.set(task.id, { lines, asked: Date.now() });
      if (lines.length) linesOfService.set(task.service, lines);
      redraw();
    },
    (error) => {
      written.set(task.id, { lines: [], asked: Date.now(), error: error.message });
      redraw();
    },
  );
  return before;
}

/** @param {string} id @param {boolean} isPlain */
async function readLines(id, isPlain) {
  const answer = await request("GET", `/api/tasks/${id}/logs?stdout=1&stderr=1&tail=${MAX_LINES}`);
  let text = "";
  const decoder = new TextDecoder();
  splitFrames(
    isPlain,
    (_, bytes) => (text += decoder.decode(bytes, { stream: true })),
  )(new Uint8Array(await answer.arrayBuffer()));
  const lines = text.split("\n").map(visibleText).filter(Boolean);
  return lines.slice(-MAX_LINES);
}
