/**
 * The loaded part of a log: its newest lines as they come, older ones bit by bit, or what was
 * written from a time on.
 * @module
 */

import { parseTime } from "./format.js";
import { indexAfter, insertLines, keepKnown, withoutKnown } from "./log-lines.js";
import { apiTime, followLog, isStreamLost, linesAfter, linesBefore, logTime, wholeSince } from "./log-source.js";

/** @typedef {import("./log-lines.js").LogLine} LogLine */
/** @typedef {import("./log-source.js").Wanted} Wanted */

/** Lines that are kept. Beyond, those go that are furthest from the reader, and can be had again. */
const MAX_LINES = 100000;
/** How often new lines are passed to the view, in milliseconds. More often costs CPU and is not readable. */
const FLUSH_INTERVAL = 150;
/** After a reconnect, lines are requested from this many milliseconds before the last one, since some arrive late. */
const OVERLAP = 5000;
const RETRY_DELAY = 2000;
/** The target number of lines in a request for a time span. */
const LINES_OF_SPAN = 3000;

export class LogReader {
  /**
   * In the order of their times.
   * @type {LogLine[]}
   */
  lines = [];
  /**
   * Lines that are not among the others yet.
   * @type {LogLine[]}
   */
  fresh = [];
  /**
   * From when on the lines are all there are; "" is the log's beginning. Not known of the newest lines.
   * @type {string | undefined}
   */
  since;
  /**
   * The lines of each task that the stream began with, until as many have come as were requested.
   * @type {{ tail: number, tasks: Map<string, { count: number, oldest: string }> } | undefined}
   */
  backlog;
  /** Until when they are all, unless more are followed. */
  until = "";
  /** Lines up to this time may come twice. */
  repeatedUntil = "";
  isLive = false;
  /**
   * The request in flight, other than the followed stream.
   * @type {{} | undefined}
   */
  pending;
  problem = "";
  /** Identifies the current stream, so that the end of an earlier one is ignored. */
  generation = 0;
  flushedAt = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  timer;
  endStream = () => {};

  /**
   * @param {import("./log-source.js").Source} source @param {number} tasks how many write to it
   * @param {{ onChange: () => void, isFollowing: () => boolean }} view
   */
  constructor(source, tasks, view) {
    this.source = source;
    this.view = view;
    /** How many lines of each task are asked for at once. */
    this.tail = Math.max(20, Math.min(500, Math.ceil(5000 / Math.max(1, tasks))));
  }

  clear() {
    this.end();
    this.lines = [];
    this.fresh = [];
    this.since = undefined;
    this.until = this.repeatedUntil = this.problem = "";
    this.pending = undefined;
  }

  end() {
    this.generation++;
    this.isLive = false;
    this.endStream();
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /** Begins with the newest lines, and follows. */
  beginNow() {
    this.clear();
    this.follow({ tail: this.tail });
  }

  /**
   * Begins at a time.
   * @param {number} time milliseconds since 1970
   */
  beginAt(time) {
    this.clear();
    this.since = this.until = logTime(time);
    return this.loadNewer();
  }

  /** @param {Wanted} wanted */
  follow(wanted) {
    const generation = this.generation;
    this.isLive = true;
    this.problem = "";
    this.backlog = wanted.tail ? { tail: wanted.tail, tasks: new Map() } : undefined;
    const add = (/** @type {LogLine} */ line) => {
      this.fresh.push(line);
      // Browsers throttle the timers of a hidden page.
      if (this.fresh.length > MAX_LINES / 10) this.takeFresh();
      this.timer ??= setTimeout(
        () => {
          this.timer = undefined;
          this.flushedAt = Date.now();
          this.takeFresh();
          this.view.onChange();
        },
        Math.max(0, this.flushedAt + FLUSH_INTERVAL - Date.now()),
      );
    };
    this.endStream = followLog(this.source, wanted, add, (why, status) => {
      if (generation !== this.generation) return;
      const isLost = isStreamLost(status);
      this.problem = isLost || status >= 400 ? why || "The connection was lost." : "The log stream has ended.";
      if (isLost) setTimeout(() => generation === this.generation && this.resume(), RETRY_DELAY);
      this.view.onChange();
    });
  }

  /** Follows from the last line on. */
  resume() {
    const last = this.lines.at(-1)?.at ?? this.until;
    if (!last) return this.beginNow();
    this.repeatedUntil = last;
    this.follow({ since: apiTime(logTime(parseTime(last) - OVERLAP)) });
  }

  takeFresh() {
    const { fresh } = this;
    this.fresh = [];
    for (const line of fresh) this.countBacklog(line);
    const mayBeKnown = fresh.filter((line) => line.at <= this.repeatedUntil);
    const others = mayBeKnown.length ? fresh.filter((line) => line.at > this.repeatedUntil) : fresh;
    insertLines(this.lines, withoutKnown(this.lines, mayBeKnown));
    insertLines(this.lines, others);
    if (this.view.isFollowing()) this.dropOldest();
    else this.dropNewest();
  }

  /**
   * A slow node's lines can arrive after older ones were requested. What its task wrote between the two is then missing.
   * @param {LogLine} line
   */
  countBacklog({ task, at }) {
    if (!this.backlog) return;
    const known = this.backlog.tasks.get(task) ?? { count: 0, oldest: at };
    this.backlog.tasks.set(task, known);
    if (++known.count !== this.backlog.tail || known.oldest <= this.repeatedUntil) return;
    this.pending = undefined;
    if (this.since !== undefined && known.oldest > this.since) this.since = known.oldest;
  }

  dropOldest() {
    if (this.lines.length < MAX_LINES * 1.1) return;
    this.lines.splice(0, this.lines.length - MAX_LINES);
    this.since = this.lines[0].at;
  }

  dropNewest() {
    if (this.lines.length < MAX_LINES * 1.1) return;
    this.end();
    this.lines.length = MAX_LINES;
    this.until = this.lines[MAX_LINES - 1].at;
  }

  /** Whether older lines may be had. */
  hasOlder() {
    return this.lines.length > 0 && (this.since ?? wholeSince(this.lines, this.tail)) !== "";
  }

  /** Whether more lines can be loaded without dropping others. */
  hasRoom() {
    return this.lines.length < MAX_LINES;
  }

  /** How long it took to write so many lines as are meant to come at once, in milliseconds. */
  span() {
    const count = this.lines.length;
    if (count < 100) return 10000;
    const whole = parseTime(this.lines[count - 1].at) - parseTime(this.lines[0].at);
    return Math.max(1000, (whole / count) * LINES_OF_SPAN);
  }

  async loadOlder() {
    const since = this.since ?? wholeSince(this.lines, this.tail);
    if (!since) return;
    if (since > this.repeatedUntil) this.repeatedUntil = since;
    await this.load(async (isOver) => {
      const place = { at: since, span: this.span(), isOver };
      const found = await linesBefore(this.source, place, this.tail);
      return () => {
        // Lines that were written at once have one time, and only the answer has them in their order.
        this.replace(0, indexAfter(this.lines, since), found.lines);
        // More lines than were asked for have one time.
        if (found.since === since) this.tail *= 4;
        this.since = found.since;
        this.dropNewest();
      };
    });
  }

  async loadNewer() {
    if (this.isLive) return;
    await this.load(async (isOver) => {
      const found = await linesAfter(this.source, { at: this.until, span: this.span(), isOver });
      return () => {
        let begin = indexAfter(this.lines, this.until);
        while (this.lines[begin - 1]?.at === this.until) begin--;
        this.replace(begin, this.lines.length, found.lines);
        this.until = found.until || this.until;
        this.dropOldest();
        if (!found.until) this.resume();
      };
    });
  }

  /**
   * Puts an answer in place of a part of the lines, which it has again.
   * @param {number} begin @param {number} end @param {LogLine[]} found
   */
  replace(begin, end, found) {
    if (!found.length) return;
    keepKnown(this.lines.slice(begin, end), found);
    /** @type {LogLine[]} */
    const sorted = [];
    insertLines(sorted, found);
    this.lines = [...this.lines.slice(0, begin), ...sorted, ...this.lines.slice(end)];
  }

  /**
   * Runs one request at a time, and applies its result unless it was cancelled.
   * @param {(isOver: () => boolean) => Promise<() => void>} ask
   */
  async load(ask) {
    if (this.pending) return;
    const pending = (this.pending = {});
    const isOver = () => this.pending !== pending;
    this.view.onChange();
    try {
      const take = await ask(isOver);
      if (!isOver()) take();
    } catch (error) {
      if (!isOver()) this.problem = error instanceof Error ? error.message : String(error);
    }
    if (isOver()) return;
    this.pending = undefined;
    this.view.onChange();
  }
}
