/**
 * Searches the logs of services on their nodes, also those of removed tasks, and names the release of each line.
 * @module
 */

import { Refusal, request, splitJsonLines } from "./api.js";
import { h } from "./dom.js";
import { dateText, parseTime, plural } from "./format.js";
import { hue } from "./live.js";
import { visibleText } from "./log-lines.js";
import { redraw } from "./redraw.js";
import { serviceName, STACK_LABEL } from "./swarm.js";
import { releaseLink, releaseOfTask, timelineOf } from "./timeline.js";
import { card, formField, ui } from "./ui.js";

/**
 * @typedef {{ Time: string, ServiceID: string, Slot: number, TaskBegan?: string, Text: string }} FoundLine
 * @typedef {{ lines: FoundLine[], notes: string[], errors: string[], isRunning: boolean }} Search
 */

const MAX_SHOWN = 500;
/** Hours, or empty for no limit. */
const PERIODS = [
  ["", "All kept logs"],
  ["168", "Last 7 days"],
  ["24", "Last 24 hours"],
  ["1", "Last hour"],
];

/** @param {any[]} services */
export function logSearchView(services) {
  /** @type {Search | undefined} */
  const search = ui.logSearch;
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    runSearch(services);
  };
  const stack = services[0].Spec.Labels?.[STACK_LABEL];
  const timeline = timelineOf(stack);
  const row = (/** @type {FoundLine} */ line) => {
    const name = serviceName(services.find(({ ID }) => ID === line.ServiceID));
    const release = releaseOfTask(timeline, name, parseTime(line.TaskBegan));
    return h(
      "li",
      { class: "log" },
      h("time", { title: line.Time }, dateText(parseTime(line.Time))),
      h("span", { class: "log-from", style: { "--hue": hue(name) } }, line.Slot ? `${name}.${line.Slot}` : name),
      release && releaseLink(stack, release),
      h("span", { class: "log-text" }, visibleText(line.Text).trimEnd()),
    );
  };
  return card(
    null,
    h(
      "form",
      { class: "log-search", onsubmit },
      formField("Text, or /expression/", "logText", { type: "search", required: true }),
      formField("Period", "logHours", { tag: "select", options: PERIODS }),
      h("button", { class: "button main" }, "Search"),
    ),
    h(
      "p",
      { class: "quiet", role: "status" },
      search ? summary(search) : "This also finds the lines of removed tasks.",
    ),
    search?.errors.map((error) => h("p", { class: "error" }, error)),
    search && h("ol", { class: "found-lines" }, search.lines.slice(-MAX_SHOWN).reverse().map(row)),
  );
}

/** @param {Search} search */
function summary({ lines, notes, isRunning }) {
  if (isRunning) return "Searching …";
  const shown = lines.length > MAX_SHOWN ? `, of which the last ${MAX_SHOWN} are shown` : "";
  return [`${plural(lines.length, "line")} found${shown}.`, ...notes].join(" ");
}

/**
 * Plain text is found in any case.
 * @param {string} text
 */
const patternOf = (text) => /^\/(.+)\/$/.exec(text)?.[1] ?? "(?i)" + text.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&");

/** @param {any[]} services */
async function runSearch(services) {
  /** @type {Search} */
  const search = (ui.logSearch = { lines: [], notes: [], errors: [], isRunning: true });
  const query = new URLSearchParams({ stdout: "1", stderr: "1", grep: patternOf(ui.logText) });
  services.forEach(({ ID }) => query.append("service", ID));
  if (ui.logHours) query.set("since", String(Math.floor(Date.now() / 1000 - ui.logHours * 3600)));
  redraw();
  try {
    const reader = (await request("GET", `/api/logs?${query}`)).body?.getReader();
    const onBytes = splitJsonLines((entry) => addEntry(search, entry));
    // A newer search, or another page, replaces it.
    while (reader && ui.logSearch === search) {
      const { done, value } = await reader.read();
      if (done) break;
      onBytes(value);
    }
    await reader?.cancel();
    if (search.isRunning) search.errors.push("The answer is cut off.");
  } catch (/** @type {any} */ error) {
    const isUnknown = error instanceof Refusal && error.message === "page not found";
    search.errors.push(isUnknown ? "This needs managers that run a current version of skep." : error.message);
  }
  search.isRunning = false;
  redraw();
}

/** @param {Search} search @param {any} entry */
function addEntry(search, { Begin, Line, End }) {
  if (Line) search.lines.push(Line);
  if (Begin?.Oldest)
    search.notes.push(`The oldest line that the nodes have is from ${dateText(parseTime(Begin.Oldest))}.`);
  for (const node of Begin?.Unreached ?? [])
    search.errors.push(`The logs that ${node.Hostname} keeps are missing: ${node.Error}.`);
  if (End?.Error) search.errors.push(End.Error);
  if (End?.ResumeAt)
    search.errors.push(
      `The search has reached its limit at ${dateText(parseTime(End.ResumeAt))}. Choose a shorter period or a rarer text.`,
    );
  if (End) search.isRunning = false;
}
