/**
 * Logs as they come, of one container or of all tasks of services: searched, from a time on, by level.
 * @module
 */

import { h } from "./dom.js";
import { plural } from "./format.js";
import { hue, swarm } from "./live.js";
import { DEBUG, ERROR, INFO, insertLines, levelOf, searchFilter, WARNING } from "./log-lines.js";
import { createLogList } from "./log-list.js";
import { LogReader } from "./log-reader.js";
import { apiTime, logTime, partsOf, readLog } from "./log-source.js";

/** @typedef {import("./log-lines.js").LogLine} LogLine */
/** @typedef {import("./log-source.js").Source} Source */

/** What the choice of levels offers: the least that is shown. */
const LEVEL_OPTIONS = /** @type {[number, string][]} */ ([
  [DEBUG, "All levels"],
  [INFO, "No debug lines"],
  [WARNING, "Warnings, errors"],
  [ERROR, "Errors"],
]);

/** @param {Source} source */
export const logView = (source) =>
  h("div", {
    key: source.path,
    class: "logs",
    mount: (/** @type {HTMLElement} */ element) => mountLogs(element, source),
  });

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Partial<HTMLElementTagNameMap[T]>} [values] @param {string} [label] for screen readers
 * @returns {HTMLElementTagNameMap[T]}
 */
function create(tag, values = {}, label = "") {
  const element = Object.assign(document.createElement(tag), values);
  if (label) element.setAttribute("aria-label", label);
  return element;
}

/**
 * What logs are shown in: a bar, and the lines below.
 * @param {HTMLElement} element
 */
function logElements(element) {
  const bar = create("div", { className: "logs-bar" });
  const search = create(
    "input",
    { type: "search", className: "search", placeholder: "Search: words, or /expression/" },
    "Search these logs",
  );
  const level = create("select", { title: "Lines without a recognised level are always shown." }, "Levels");
  level.append(...LEVEL_OPTIONS.map(([value, text]) => create("option", { value: String(value), textContent: text })));
  const from = create("input", { type: "datetime-local", step: "1", title: "Show logs from this time on" });
  const fromLabel = create("label", { className: "quiet", textContent: "From " });
  fromLabel.append(from);
  const state = create("span", { className: "quiet" });
  const save = create("button", {
    type: "button",
    className: "button small",
    textContent: "Save",
    title: "Download all lines that match the filters",
  });
  const body = create("div", { className: "logs-lines", tabIndex: 0 }, "Logs");
  body.setAttribute("role", "log");
  body.setAttribute("aria-live", "off");
  const older = create("button", { type: "button", className: "button logs-older", textContent: "Older lines ↑" });
  const newest = create("button", { type: "button", className: "button logs-more", textContent: "Newest lines ↓" });
  older.hidden = newest.hidden = true;
  bar.append(search, level, fromLabel, state, save);
  element.append(bar, body, older, newest);
  return { search, level, from, state, save, body, older, newest };
}

/** @param {HTMLElement} element @param {Source} source */
function mountLogs(element, source) {
  const { search, level, from, state, save, body, older, newest } = logElements(element);
  let matches = searchFilter("");
  let isFiltered = false;
  const hasLevel = (/** @type {LogLine} */ line) => levelOf(line) < 0 || levelOf(line) >= +level.value;
  const isWanted = (/** @type {LogLine} */ line) =>
    matches(`${line.from} ${line.text}`) && (level.value === "0" || hasLevel(line));
  const tell = () => {
    older.hidden = !list.isNearTop() || Boolean(reader.pending) || !reader.hasOlder();
    newest.hidden = reader.isLive && list.isFollowing();
    state.textContent =
      reader.problem || (reader.pending ? "Loading …" : shown.length ? plural(shown.length, "line") : "No lines yet");
  };
  /** @type {LogLine[]} */
  let shown = [];
  const show = () => {
    shown = isFiltered ? reader.lines.filter((line) => (line.isWanted ??= isWanted(line))) : reader.lines;
    list.show(shown);
    tell();
    // What was written from a time on may not fill the screen yet.
    if (!reader.isLive && !reader.problem && list.isNearEnd()) reader.loadNewer();
    // A search goes back until its results fill the screen.
    else if (isFiltered && !from.value && !reader.problem && !older.hidden && reader.hasRoom()) reader.loadOlder();
  };
  const tasks = partsOf(source).reduce(
    (sum, { path }) => sum + (swarm.tasksByService.get(path.split("/")[2])?.size ?? 1),
    0,
  );
  const reader = new LogReader(source, tasks, { onChange: show, isFollowing: () => list.isFollowing() });
  const list = createLogList(body, (line) => logRow(line, search.value), {
    canFollow: () => reader.isLive,
    onScroll: () => {
      tell();
      if (!list.isFollowing() && list.isNearTop()) reader.loadOlder();
      else if (list.isNearEnd()) reader.loadNewer();
    },
  });
  const filter = () => {
    matches = searchFilter(search.value);
    isFiltered = Boolean(search.value.trim() || +level.value);
    for (const line of reader.lines) line.isWanted = undefined;
    show();
    list.redraw();
  };
  const begin = () => {
    const time = new Date(from.value).getTime();
    list.setFollowing(!time);
    if (time) reader.beginAt(time);
    else reader.beginNow();
    show();
  };
  search.addEventListener("input", filter);
  level.addEventListener("change", filter);
  from.addEventListener("change", begin);
  older.addEventListener("click", () => reader.loadOlder());
  newest.addEventListener("click", () => {
    from.value = "";
    if (reader.isLive) list.setFollowing(true);
    else begin();
    tell();
  });
  save.addEventListener("click", async () => {
    save.disabled = true;
    const since = from.value ? apiTime(logTime(new Date(from.value).getTime())) : undefined;
    const tell = (/** @type {string} */ text) => (save.textContent = text);
    await saveLog(source, since, isWanted, tell).catch((error) => (state.textContent = error.message));
    save.disabled = false;
    save.textContent = "Save";
  });
  reader.beginNow();
  return {
    end: () => {
      reader.clear();
      list.end();
    },
  };
}

/**
 * Saves all lines that are wanted, not only those that were looked at.
 * @param {Source} source @param {string | undefined} since @param {(line: LogLine) => boolean} isWanted
 * @param {(text: string) => void} tell
 */
async function saveLog(source, since, isWanted, tell) {
  /** @type {LogLine[]} */
  const wanted = [];
  await readLog(source, { since }, (line) => {
    if (isWanted(line)) wanted.push(line);
    if (wanted.length % 10000 === 0) tell(plural(wanted.length, "line"));
    return true;
  });
  /** @type {LogLine[]} */
  const sorted = [];
  insertLines(sorted, wanted);
  const texts = sorted.map((line) => [line.at, line.from, line.text].filter(Boolean).join(" ") + "\n");
  saveFile(new Blob(texts, { type: "text/plain" }), "logs.txt");
}

const CLOCK = new Intl.DateTimeFormat(undefined, {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  hourCycle: "h23",
});
/** The last second, and its text: the next line is mostly of the same. */
let lastSecond = ["", ""];

/** @param {string} at */
function clockText(at) {
  const second = at.slice(0, 19);
  if (second !== lastSecond[0]) {
    const date = new Date(at);
    lastSecond = [second, Number.isNaN(date.getTime()) ? "" : CLOCK.format(date)];
  }
  return lastSecond[1];
}

/** @param {LogLine} line @param {string} search */
function logRow(line, search) {
  const level = levelOf(line);
  const isBad = level < 0 ? line.isError : level >= ERROR;
  const row = create("div", { className: isBad ? "log is-error" : "log" });
  row.append(create("time", { textContent: clockText(line.at), title: line.at }));
  if (line.from) {
    const from = create("span", { className: "log-from", textContent: line.from });
    from.style.setProperty("--hue", String(hue(line.from)));
    row.append(from);
  }
  const text = create("span", { className: "log-text" });
  text.append(...markMatches(line.text, search));
  row.append(text);
  return row;
}

/**
 * A text with what was searched for marked.
 * @param {string} text @param {string} search
 */
function markMatches(text, search) {
  const words = search.trim().toLowerCase();
  const at = words && !words.startsWith("/") ? text.toLowerCase().indexOf(words.split(/\s+/)[0]) : -1;
  if (at < 0) return [text];
  const mark = document.createElement("mark");
  const end = at + words.split(/\s+/)[0].length;
  mark.textContent = text.slice(at, end);
  return [text.slice(0, at), mark, text.slice(end)];
}

/**
 * Has the browser save something as a file.
 * @param {Blob} blob @param {string} name
 */
export function saveFile(blob, name) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(blob);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}
