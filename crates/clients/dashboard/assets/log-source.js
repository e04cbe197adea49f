/**
 * Asks an engine for logs: lines as they come, those before a time, and those after one.
 * @module
 */

import { get, openStream, request, splitFrames } from "./api.js";
import { parseTime } from "./format.js";
import { parseLogLine, visibleText } from "./log-lines.js";

/** @typedef {import("./log-lines.js").LogLine} LogLine */
/**
 * A source with `parts` merges their logs, and its `path` only identifies it.
 * @typedef {{ path: string, isPlain: boolean, isOfTasks: boolean, parts?: Source[] }} Source
 */
/**
 * `isOver` returns true once the request is cancelled.
 * @typedef {{ at: string, span: number, isOver: () => boolean }} Position
 */
/** @typedef {{ since?: string, until?: string, tail?: number, follow?: boolean }} Wanted */

/** More lines are not read at once. */
const MAX_LINES_AT_ONCE = 40000;
const MINUTE = 60000;
/** No log is looked for that is older. */
const OLDEST = 800 * 24 * 60 * MINUTE;
/** A followed log counts as complete when no line older than the request has arrived for this long. */
const IDLE_TIMEOUT = 2500;

/**
 * A time for the API.
 * @param {string} at
 */
export function apiTime(at) {
  const [, seconds = "", fraction = ""] = /^(.{19})(?:\.(\d{1,9}))?/.exec(at) ?? [];
  return `${Date.parse(seconds + "Z") / 1000}.${fraction.padEnd(9, "0")}`;
}

/**
 * The time as engines write it.
 * @param {number} time milliseconds since 1970
 */
export const logTime = (time) => new Date(time).toISOString().replace("Z", "000000Z");

/** @param {any[]} services @returns {Source} */
export function sourceOfServices(services) {
  const parts = services.map((service) => ({
    path: `/services/${service.ID}/logs`,
    isPlain: Boolean(service.Spec.TaskTemplate.ContainerSpec?.TTY),
    isOfTasks: true,
  }));
  return {
    path: parts
      .map((part) => part.path)
      .sort()
      .join(),
    isPlain: false,
    isOfTasks: true,
    parts,
  };
}

/** @param {Source} source */
export const partsOf = (source) => source.parts ?? [source];

/**
 * Whether a stream that has ended with this status should be opened again.
 * @param {number} status
 */
export const isStreamLost = (status) => status === 0 || status === 401;

/** @param {Source} source @param {Wanted} wanted */
function logPath(source, { since, until, tail, follow }) {
  const query = new URLSearchParams({ stdout: "1", stderr: "1", timestamps: "1" });
  if (source.isOfTasks) query.set("details", "1");
  if (since) query.set("since", since);
  if (until) query.set("until", until);
  // Docker's managers reject a request without `tail`.
  query.set("tail", String(tail ?? "all"));
  if (follow) query.set("follow", "1");
  return `${source.path.split("?")[0]}?${query}`;
}

/** The least that the engine puts in a record whose line goes on, and the most that is shown as one line. */
const MIN_PART_BYTES = 16_381;
const MAX_LINE_LENGTH = 512 << 10;
/** What stands before each further part of a long line where there are no frames: of containers, and of tasks. */
const PART_HEAD = /\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}Z /g;
const TASK_PART_HEAD = /\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}Z \S*com\.docker\.swarm\.task\.id=\S* /g;

/** @param {string} text */
const isAsLongAsPart = (text) =>
  text.length >= MIN_PART_BYTES / 3 && new TextEncoder().encode(text).length >= MIN_PART_BYTES;

/**
 * Finds the records in a line of a terminal's output.
 * @param {string} line @param {RegExp} head
 */
function recordsOf(line, head) {
  const records = [];
  let start = 0;
  for (const { index } of isAsLongAsPart(line) ? line.matchAll(head) : []) {
    // An earlier time is the program's own text.
    if (!isAsLongAsPart(line.slice(start, index))) continue;
    records.push(line.slice(start, index));
    start = index;
  }
  return [...records, line.slice(start)];
}

/**
 * Cuts what the engine sends into lines. Each frame is a record; long lines come as several, of which only
 * the last has an end.
 * @param {Source} source @param {(line: LogLine) => void} onLine
 */
function lineReader(source, onLine) {
  const decoder = new TextDecoder();
  /** @type {Map<string, string>} */
  const unfinished = new Map();
  const record = (/** @type {string} */ text, /** @type {boolean} */ isError) => {
    const line = parseLogLine(text, source.isOfTasks, isError);
    // A short record without an end is the last output of a program.
    const goesOn = !text.endsWith("\n") && isAsLongAsPart(line.text);
    const writer = line.task + isError;
    line.text = (unfinished.get(writer) ?? "") + line.text;
    unfinished.delete(writer);
    if (goesOn && line.text.length < MAX_LINE_LENGTH) unfinished.set(writer, line.text);
    else onLine({ ...line, text: visibleText(line.text) });
  };
  const head = source.isOfTasks ? TASK_PART_HEAD : PART_HEAD;
  let kept = "";
  return splitFrames(source.isPlain, (stream, bytes) => {
    if (!source.isPlain) return record(decoder.decode(bytes), stream === 2);
    const parts = (kept + decoder.decode(bytes, { stream: true })).split("\n");
    kept = parts.pop() ?? "";
    for (const text of parts.flatMap((part) => recordsOf(part + "\n", head))) record(text, false);
  });
}

/**
 * Lines as they come. If the engine refuses one part, `onEnd` gets its error and the others continue.
 * @param {Source} source @param {Wanted} wanted @param {(line: LogLine) => void} onLine
 * @param {(why: string, status: number) => void} onEnd
 */
export function followLog(source, wanted, onLine, onEnd) {
  let open = partsOf(source).length;
  const ends = partsOf(source).map((part) =>
    openStream(logPath(part, { ...wanted, follow: true }), lineReader(part, onLine), (why, status) => {
      if (isStreamLost(status)) endAll();
      if (--open === 0 || status !== 200) onEnd(why, status);
    }),
  );
  const endAll = () => ends.forEach((end) => end());
  return endAll;
}

/** @type {Promise<boolean> | undefined} */
let skepAnswers;

/**
 * Whether the engine counts `tail` from `until`, and ends answers where the log ends. Docker counts from the end. Its
 * managers know no `until` for services, and stop in the middle of long answers, unless the log is followed.
 */
const isSkep = () => (skepAnswers ??= get("/version").then((version) => /skep/i.test(version.Platform?.Name ?? "")));

/** @returns {Promise<{ done: true, value?: undefined }>} */
const idle = () => new Promise((resolve) => setTimeout(() => resolve({ done: true }), IDLE_TIMEOUT));

/**
 * Reads what is there. `onLine` says whether it wants more.
 * @param {Source} source @param {Wanted} wanted @param {(line: LogLine) => boolean} onLine
 */
export const readLog = (source, wanted, onLine) =>
  Promise.all(partsOf(source).map((part) => readPart(part, wanted, onLine)));

/** @param {Source} source @param {Wanted} wanted @param {(line: LogLine) => boolean} onLine */
async function readPart(source, wanted, onLine) {
  const follow = source.isOfTasks && !(await isSkep());
  const end = logTime(wanted.until ? Number(wanted.until) * 1000 + 1 : Date.now());
  const answer = await request("GET", "/api" + logPath(source, { ...wanted, follow }));
  const reader = answer.body?.getReader();
  let wantsMore = true;
  let heard = Date.now();
  const read = lineReader(source, (line) => {
    if (!follow || line.at <= end) {
      wantsMore = wantsMore && onLine(line);
      heard = Date.now();
    } else if (Date.now() - heard > IDLE_TIMEOUT) wantsMore = false;
  });
  while (reader && wantsMore) {
    const next = reader.read();
    const { done, value } = await (follow ? Promise.race([next, idle()]) : next);
    if (done) break;
    read(value);
  }
  await reader?.cancel();
}

/**
 * @param {Source} source @param {Wanted} wanted @param {() => boolean} isOver
 * @param {(line: LogLine) => boolean} isWanted
 * @returns {Promise<LogLine[] | null>} nothing where there are too many
 */
async function readLines(source, wanted, isOver, isWanted) {
  /** @type {LogLine[]} */
  const lines = [];
  await readLog(source, wanted, (line) => {
    if (isWanted(line)) lines.push(line);
    return lines.length <= MAX_LINES_AT_ONCE && !isOver();
  });
  return lines.length <= MAX_LINES_AT_ONCE ? lines : null;
}

/**
 * From when on a log is whole, of which the last `tail` lines of each task are there: "" is its beginning.
 * @param {LogLine[]} lines @param {number} tail
 */
export function wholeSince(lines, tail) {
  /** @type {Map<string, { count: number, oldest: string }>} */
  const tasks = new Map();
  for (const { task, at } of lines) {
    const known = tasks.get(task);
    if (!known) tasks.set(task, { count: 1, oldest: at });
    else {
      known.count++;
      if (at < known.oldest) known.oldest = at;
    }
  }
  let since = "";
  for (const { count, oldest } of tasks.values()) if (count >= tail && oldest > since) since = oldest;
  return since;
}

/**
 * Lines before a time: the last ones of each task, and from when on these are all. Engines that cannot count back
 * are asked for a span of time, in milliseconds, and for a longer one if it has no lines.
 * @param {Source} source @param {Position} place @param {number} tail
 */
export async function linesBefore(source, { at, span, isOver }, tail) {
  // Lines that were written at once have the same time. Some of them may be there already, and others not.
  const isWanted = (/** @type {LogLine} */ line) => line.at <= at;
  const until = apiTime(at);
  if (await isSkep()) {
    const lines = await readLines(source, { until, tail }, isOver, isWanted);
    if (lines) return { lines, since: wholeSince(lines, tail) };
  }
  const end = parseTime(at);
  for (let length = Math.max(span, 1000); length < OLDEST && !isOver();) {
    const since = logTime(end - length);
    const lines = await readLines(source, { since: apiTime(since), until }, isOver, isWanted);
    if (lines?.some((line) => line.at < at)) return { lines, since };
    length = lines ? length * 8 : length / 10;
  }
  return { lines: [], since: "" };
}

/**
 * Lines from a time on, some thousand where there are so many, and until when these are all: "" is now.
 * @param {Source} source @param {Position} place
 */
export async function linesAfter(source, { at, span, isOver }) {
  const begin = parseTime(at);
  for (let length = Math.max(span, 1000); ;) {
    const end = begin + length;
    const isNow = end >= Date.now();
    const until = logTime(end);
    const lines = await readLines(
      source,
      { since: apiTime(at), until: isNow ? undefined : apiTime(until) },
      isOver,
      (line) => line.at >= at && (isNow || line.at <= until),
    );
    if (lines?.length || (lines && isNow) || isOver()) return { lines: lines ?? [], until: isNow ? "" : until };
    length = lines ? length * 8 : Math.max(1, length / 10);
  }
}
