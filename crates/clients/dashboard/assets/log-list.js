/**
 * Lines of text, any number of them: only those on the screen are elements. Where a line is follows from
 * how many letters fit beside each other, so that nothing has to be drawn to be found.
 * @module
 */

import { indexAfter } from "./log-lines.js";

/** @typedef {import("./log-lines.js").LogLine} LogLine */

/** Lines that are there above and below those that are seen. */
const SPARE_LINES = 12;
/** Letters of the time in front of each line. */
const TIME_LETTERS = 8;

/**
 * The width of a text, in columns.
 * @param {string} text
 */
function textLetters(text) {
  let letters = text.length;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === 9) letters += 7;
    else if (code >= 0x1100 && code < 0xd800) letters++;
  }
  return letters;
}

/**
 * @param {HTMLElement} body what scrolls
 * @param {(line: LogLine) => HTMLElement} createRow
 * @param {{ onScroll: () => void, canFollow: () => boolean }} view
 */
export function createLogList(body, createRow, { onScroll, canFollow }) {
  const [ruler, inner] = [document.createElement("span"), document.createElement("div")];
  ruler.className = "terminal-ruler";
  ruler.textContent = "M".repeat(50);
  body.replaceChildren(ruler, inner);
  /** @type {Map<LogLine, HTMLElement>} */
  let rows = new Map();
  /** @type {LogLine[]} */
  let lines = [];
  /** Where each line begins, and at last where they end. */
  let tops = new Float64Array(1);
  let [letterWidth, lineHeight, width, height, gap, isNarrow] = [8, 20, 800, 400, 13, false];
  let top = 0;
  let follows = true;
  /**
   * The first line that is seen, and how much of it is above the edge.
   * @type {{ line: LogLine, offset: number } | undefined}
   */
  let seen;

  const measure = () => {
    const box = ruler.getBoundingClientRect();
    letterWidth = box.width / 50 || 8;
    lineHeight = box.height || 20;
    height = body.clientHeight;
    isNarrow = matchMedia("(max-width: 48rem)").matches;
    const em = parseFloat(getComputedStyle(document.documentElement).fontSize);
    gap = 0.8 * em;
    // Without the sides, and the gap behind the time.
    width = body.clientWidth - 1.8 * em - (isNarrow ? 0 : gap);
  };
  const place = () => {
    if (tops.length < lines.length + 1) tops = new Float64Array(Math.ceil(lines.length * 1.5) + 1);
    let at = 0;
    for (let i = 0; i < lines.length; i++) {
      tops[i] = at;
      const { from } = lines[i];
      const taken = isNarrow ? 0 : TIME_LETTERS * letterWidth + (from ? from.length * letterWidth + gap : 0);
      const fitting = Math.max(1, Math.floor((width - taken) / letterWidth));
      at +=
        (Math.max(1, Math.ceil((lines[i].letters ??= textLetters(lines[i].text)) / fitting)) + (isNarrow ? 1 : 0)) *
        lineHeight;
    }
    tops[lines.length] = at;
  };
  /** The line at a height. */
  const indexAt = (/** @type {number} */ at) => {
    let [low, high] = [0, lines.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (tops[middle + 1] <= at) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const draw = () => {
    const end = tops[lines.length];
    const from = follows ? Math.max(0, end - height) : top;
    const first = Math.max(0, indexAt(from) - SPARE_LINES);
    const last = Math.min(lines.length, indexAt(from + height) + 1 + SPARE_LINES);
    const shown = new Set(lines.slice(first, last));
    for (const [line, row] of rows) {
      if (shown.has(line)) continue;
      row.remove();
      rows.delete(line);
    }
    let next = inner.firstChild;
    for (const line of shown) {
      let row = rows.get(line);
      if (!row) rows.set(line, (row = createRow(line)));
      if (row === next) next = next.nextSibling;
      else inner.insertBefore(row, next);
    }
    inner.style.paddingTop = `${tops[first]}px`;
    inner.style.paddingBottom = `${end - tops[last]}px`;
    if (follows) body.scrollTop = top = end;
    const index = indexAt(top);
    seen = follows || !lines[index] ? undefined : { line: lines[index], offset: top - tops[index] };
  };
  body.addEventListener("scroll", () => {
    const now = body.scrollTop;
    const isAtEnd = now + height >= tops[lines.length] - lineHeight;
    // Only scrolling up stops following: new lines also move the end away.
    if (isAtEnd && canFollow()) follows = true;
    else if (now < top - 4) follows = false;
    if (now === top) return;
    top = now;
    if (!follows) draw();
    onScroll();
  });
  // Where it cannot scroll further, nothing scrolls, and older lines may be wanted all the same.
  body.addEventListener("wheel", (event) => event.deltaY < 0 && body.scrollTop <= 0 && onScroll(), { passive: true });
  const resize = new ResizeObserver(() => {
    measure();
    list.show(lines);
  });
  resize.observe(body);
  measure();
  const list = {
    /**
     * Shows other lines. What is read stays where it is.
     * @param {LogLine[]} now
     */
    show: (now) => {
      lines = now;
      place();
      if (seen) {
        // It may be gone, or hidden: then what is next to it in time.
        const at = lines.indexOf(seen.line);
        top = at < 0 ? tops[Math.max(0, indexAfter(lines, seen.line.at) - 1)] : tops[at] + seen.offset;
      }
      draw();
      if (!follows && Math.abs(body.scrollTop - top) > 1) body.scrollTop = top;
    },
    /** Redraws all rows. */
    redraw: () => {
      for (const row of rows.values()) row.remove();
      rows = new Map();
      draw();
    },
    /** @param {boolean} wanted whether new lines are scrolled to */
    setFollowing: (wanted) => {
      follows = wanted;
      if (!wanted) body.scrollTop = top = 0;
      draw();
    },
    isFollowing: () => follows,
    /** Whether less than a screen is above, or below. */
    isNearTop: () => (follows ? tops[lines.length] <= height : top < height),
    isNearEnd: () => follows || tops[lines.length] - top < height * 2,
    end: () => resize.disconnect(),
  };
  return list;
}
