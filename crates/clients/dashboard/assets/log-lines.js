/**
 * Log lines: parsed from the engine's records, ordered by time, searched and classified by level.
 * @module
 */

import { swarm } from "./live.js";
import { taskName } from "./swarm.js";

/**
 * `at` is the time as the engine writes it, which sorts as text. `task` tells the lines of tasks apart.
 * Optional fields are computed on demand.
 * @typedef {{ at: string, from: string, task: string, text: string, isError: boolean, level?: number,
 *   isWanted?: boolean, letters?: number }} LogLine
 */

/** A control sequence, a string such as a title, any other escape sequence, or a control character. Each may be cut off. */
const CONTROLS =
  /(\x1b\[[ -?]*[@-~]?|\x1b\][^\x07\x1b]*\x07?|\x1b[PX^_][^\x1b]*|\x1b[ -/]*[0-~]?|[\x00-\x08\x0a-\x1f\x7f-\x9f])/;

/**
 * The text that a line of output shows. The rules are those of `visible` in the crate skep-lines.
 * @param {string} line
 */
export function visibleText(line) {
  let text = "";
  // The cursor has returned to the first column, so the next character begins the line again.
  let hasReturned = false;
  const print = (/** @type {string} */ more) => {
    text = hasReturned ? more : text + more;
    hasReturned = false;
  };
  line.split(CONTROLS).forEach((part, index) => {
    if (index % 2 === 0) return part && print(part);
    const action = part.startsWith("\x1b[") ? part.at(-1) : "";
    const first = Number(/\d+/.exec(part)?.[0] ?? 0);
    if (part === "\r" || (action === "G" && first <= 1)) hasReturned = true;
    else if (part === "\b" && !hasReturned) text = text.slice(0, /[\udc00-\udfff]/.test(text.slice(-1)) ? -2 : -1);
    else if (action === "C" || action === "G") print(" ");
    else if (action === "K" && (first > 0 || hasReturned)) text = "";
  });
  return text;
}

/**
 * Who wrote a line, by its attributes: they are the same for all lines of a task.
 * @type {Map<string, { task: string, from: string }>}
 */
const writers = new Map();

/** @param {string} attributes */
function writerOf(attributes) {
  const known = writers.get(attributes);
  if (known) return known;
  const id = /com\.docker\.swarm\.task\.id=(\w+)/.exec(attributes)?.[1] ?? "";
  const task = swarm.tasks.get(id);
  if (!task) return { task: id, from: id.slice(0, 12) };
  const writer = { task: id, from: taskName(task) };
  if (writers.size > 5000) writers.clear();
  writers.set(attributes, writer);
  return writer;
}

/**
 * The text is still as it was written, because the record may be a part of a line.
 * @param {string} record @param {boolean} isOfTasks @param {boolean} isError @returns {LogLine}
 */
export function parseLogLine(record, isOfTasks, isError) {
  const afterTime = record.indexOf(" ") + 1;
  const begin = isOfTasks ? record.indexOf(" ", afterTime) + 1 : afterTime;
  const { task, from } = isOfTasks ? writerOf(record.slice(afterTime, begin)) : { task: "", from: "" };
  return { at: record.slice(0, afterTime - 1), from, task, text: record.slice(begin), isError };
}

/**
 * The first place after all lines of this time or before.
 * @param {LogLine[]} lines in their order @param {string} at
 */
export function indexAfter(lines, at) {
  let [low, high] = [0, lines.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (lines[middle].at <= at) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param {LogLine} one @param {LogLine} other */
const byTime = (one, other) => (one.at < other.at ? -1 : one.at > other.at ? 1 : 0);

/**
 * Puts lines where their times are. Most are the newest, and cost nothing more.
 * @param {LogLine[]} lines in their order @param {LogLine[]} fresh in any
 */
export function insertLines(lines, fresh) {
  if (!fresh.length) return;
  fresh.sort(byTime);
  const later = lines.splice(indexAfter(lines, fresh[0].at));
  let next = 0;
  for (const line of fresh) {
    while (next < later.length && later[next].at <= line.at) lines.push(later[next++]);
    lines.push(line);
  }
  while (next < later.length) lines.push(later[next++]);
}

/**
 * What a line is known by when it comes again.
 * @param {LogLine} line
 */
const identity = (line) => `${line.at} ${line.task} ${line.isError} ${line.text}`;

/**
 * Puts lines that are there already in place of the same ones of an answer, so that what is read stays where
 * it is.
 * @param {LogLine[]} known in their order @param {LogLine[]} found
 */
export function keepKnown(known, found) {
  /** @type {Map<string, LogLine[]>} */
  const waiting = new Map();
  for (const line of known) {
    const same = waiting.get(identity(line));
    if (same) same.push(line);
    else waiting.set(identity(line), [line]);
  }
  for (let i = found.length - 1; i >= 0; i--) found[i] = waiting.get(identity(found[i]))?.pop() ?? found[i];
}

/**
 * Leaves out what is there already, where an answer may repeat some of it.
 * @param {LogLine[]} lines in their order @param {LogLine[]} fresh
 */
export function withoutKnown(lines, fresh) {
  if (!fresh.length || !lines.length) return fresh;
  /** @type {Map<string, number>} */
  const known = new Map();
  const newest = fresh.reduce((at, line) => (line.at > at ? line.at : at), "");
  const oldest = fresh.reduce((at, line) => (line.at < at ? line.at : at), newest);
  for (let i = indexAfter(lines, newest) - 1; i >= 0 && lines[i].at >= oldest; i--)
    known.set(identity(lines[i]), (known.get(identity(lines[i])) ?? 0) + 1);
  return fresh.filter((line) => {
    const count = known.get(identity(line)) ?? 0;
    if (count) known.set(identity(line), count - 1);
    return !count;
  });
}

/**
 * Builds a line filter: all words must occur, or /an expression/ must match.
 * @param {string} search @returns {(text: string) => boolean}
 */
export function searchFilter(search) {
  const expression = /^\/(.+)\/$/.exec(search.trim());
  if (expression) {
    try {
      const pattern = new RegExp(expression[1], "i");
      return (text) => pattern.test(text);
    } catch {
      return () => true;
    }
  }
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return () => true;
  return (text) => {
    const lower = text.toLowerCase();
    return words.every((word) => lower.includes(word));
  };
}

/** Words for levels, the least important first. */
const LEVELS = [
  /^(trace|debug|dbg|verbose|finer?|finest|[dt])$/i,
  /^(info|information|informational|notice|log|i)$/i,
  /^(warn|warning|w)$/i,
  /^(error|err|severe|critical|crit|fatal|panic|alert|emerg|emergency|[ef])$/i,
];
export const [DEBUG, INFO, WARNING, ERROR] = [0, 1, 2, 3];

/** Where programs write the level: a field of JSON or logfmt, klog's first letter, a word in front. */
const LEVEL_PLACES = [
  /"(?:level|severity|lvl|log\.level|loglevel)"\s*:\s*"?(\w+)/i,
  /(?:^|\s)(?:level|severity|lvl)=["']?(\w+)/i,
  /^([IWEF])\d{4} \d\d:\d\d/,
  /^.{0,60}?[[(<|]\s*(trace|debug|info|notice|warn|warning|error|err|crit|critical|fatal|alert|emerg)\s*[\])>|]/i,
  /^.{0,60}?(?:^|[\s:|])(TRACE|DEBUG|INFO|NOTICE|WARN|WARNING|ERROR|CRITICAL|FATAL|PANIC)(?=[\s:|]|$)/,
  /^(debug|info|warning|error|fatal|panic):/i,
];

/**
 * The level of a line, or -1 if it is unknown.
 * @param {LogLine} line
 */
export function levelOf(line) {
  if (line.level === undefined) line.level = findLevel(line.text.slice(0, 1000));
  return line.level;
}

/** @param {string} text */
function findLevel(text) {
  for (const place of LEVEL_PLACES) {
    const word = place.exec(text)?.[1];
    if (!word) continue;
    // Some write numbers: ten for each step, from 10 for the finest.
    if (/^\d+$/.test(word))
      return +word >= 50 ? ERROR : +word >= 40 ? WARNING : +word >= 30 ? INFO : +word >= 10 ? DEBUG : -1;
    const level = LEVELS.findIndex((words) => words.test(word));
    if (level >= 0) return level;
  }
  return -1;
}
