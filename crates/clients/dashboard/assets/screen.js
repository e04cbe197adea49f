/**
 * A terminal's screen: its characters, its cursor, and the lines that have scrolled away.
 * It knows no browser, and no sequences: `emulator.js` reads those.
 * @module
 */

import { PLAIN } from "./terminal-style.js";

/** @typedef {import("./terminal-style.js").Style} Style */
/** @typedef {{ text: string[], style: Style[], isWrapped: boolean, isDirty: boolean }} Line */

/** Lines above the screen that are kept. */
const MAX_HISTORY = 3000;

/** Line drawing, as `ESC ( 0` has it for the letters from ` on. */
const LINE_DRAWING = "◆▒␉␌␍␊°±␤␋┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│≤≥π≠£·";

/** East Asian characters and pictures, which take two columns. */
const WIDE = new RegExp(
  "^(?:[\\u1100-\\u115f\\u2e80-\\u303e\\u3041-\\ua4cf\\uac00-\\ud7a3\\uf900-\\ufaff\\ufe30-\\ufe6f\\uff00-\\uff60\\uffe0-\\uffe6]|" +
    "[\\u{1f300}-\\u{1f64f}\\u{1f680}-\\u{1f6ff}\\u{1f900}-\\u{1f9ff}\\u{20000}-\\u{3fffd}])",
  "u",
);
/** Accents and the like, which join the character before. */
const COMBINING = /^(?:[\u0300-\u036f\u200b-\u200f\ufe00-\ufe0f\u20d0-\u20ff])/u;

/** @param {number} width @param {Style} style @returns {Line} */
function blankLine(width, style) {
  const back = style.bg ? { ...PLAIN, bg: style.bg } : PLAIN;
  return { text: Array(width).fill(" "), style: Array(width).fill(back), isWrapped: false, isDirty: true };
}

export class Screen {
  /** @type {Line[]} */
  lines = [];
  /**
   * The other screen, while the alternate one is shown.
   * @type {{ lines: Line[], x: number, y: number } | null}
   */
  main = null;
  /** @type {Style} */
  style = PLAIN;
  x = 0;
  y = 0;
  /** The region that scrolls. */
  top = 0;
  bottom = 0;
  saved = { x: 0, y: 0, style: PLAIN };
  isCursorShown = true;
  wraps = true;
  inserts = false;
  isOrigin = false;
  /** Whether arrows are sent as applications want them. */
  isApplication = false;
  isBracketed = false;
  isDrawing = false;
  last = " ";

  /** @param {number} width @param {number} height */
  constructor(width, height) {
    this.width = width;
    this.height = height;
    /** @type {Line[]} */
    this.history = [];
    /** Lines that were ever added to the history. */
    this.scrolled = 0;
    this.reset();
  }

  reset() {
    Object.assign(this, {
      lines: Array.from({ length: this.height }, () => blankLine(this.width, PLAIN)),
      main: null,
      style: PLAIN,
      x: 0,
      y: 0,
      top: 0,
      bottom: this.height - 1,
      saved: { x: 0, y: 0, style: PLAIN },
      isCursorShown: true,
      wraps: true,
      inserts: false,
      isOrigin: false,
      isApplication: false,
      isBracketed: false,
      isDrawing: false,
    });
  }

  /** @param {string} text */
  print(text) {
    for (const char of text) {
      if (COMBINING.test(char)) {
        const line = this.lines[this.y];
        const at = Math.max(0, this.x - 1);
        line.text[at] += char;
        line.isDirty = true;
        continue;
      }
      this.putChar(this.isDrawing && char >= "`" && char <= "~" ? LINE_DRAWING[char.charCodeAt(0) - 96] : char);
    }
  }

  /** @param {string} char */
  putChar(char) {
    const wide = WIDE.test(char) ? 2 : 1;
    if (this.x + wide > this.width) {
      if (this.wraps) {
        this.lines[this.y].isWrapped = true;
        this.x = 0;
        this.lineFeed();
      } else {
        this.x = Math.max(0, this.width - wide);
      }
    }
    const line = this.lines[this.y];
    if (this.inserts) {
      line.text.splice(this.x, 0, ...Array(wide).fill(" "));
      line.style.splice(this.x, 0, ...Array(wide).fill(this.style));
      line.text.length = line.style.length = this.width;
    }
    line.text[this.x] = char;
    line.style[this.x] = this.style;
    if (wide === 2) {
      line.text[this.x + 1] = "";
      line.style[this.x + 1] = this.style;
    }
    line.isDirty = true;
    this.x += wide;
    this.last = char;
  }

  /** One line down; at the end of the region its content moves up. */
  lineFeed() {
    if (this.y === this.bottom) this.scroll(1);
    else if (this.y < this.height - 1) this.y++;
  }

  /** @param {number} count up, or down where it is below zero */
  scroll(count) {
    for (; count > 0; count--) {
      const [gone] = this.lines.splice(this.top, 1);
      if (this.top === 0 && !this.main) {
        this.history.push(gone);
        this.scrolled++;
        if (this.history.length > MAX_HISTORY) this.history.shift();
      }
      this.lines.splice(this.bottom, 0, blankLine(this.width, this.style));
    }
    for (; count < 0; count++) {
      this.lines.splice(this.bottom, 1);
      this.lines.splice(this.top, 0, blankLine(this.width, this.style));
    }
    this.markAllDirty();
  }

  /** @param {number[]} given */
  setScrollRegion(given) {
    const [top, bottom] = [(given[0] || 1) - 1, Math.min(given[1] || this.height, this.height) - 1];
    if (top >= bottom) return;
    this.top = top;
    this.bottom = bottom;
    this.x = 0;
    this.y = this.isOrigin ? top : 0;
  }

  markAllDirty() {
    for (const line of this.lines) line.isDirty = true;
  }

  /** Keeps the cursor on the screen. */
  clampCursor() {
    this.x = Math.min(Math.max(0, this.x), this.width - 1);
    this.y = Math.min(Math.max(0, this.y), this.height - 1);
  }

  /** @param {Line} line @param {number} from @param {number} to */
  erase(line, from, to) {
    const empty = blankLine(1, this.style).style[0];
    for (let x = from; x < Math.min(to, this.width); x++) {
      line.text[x] = " ";
      line.style[x] = empty;
    }
    line.isDirty = true;
  }

  /** @param {number} what */
  eraseScreen(what) {
    if (what === 3) {
      this.history = [];
      return;
    }
    this.lines.forEach((line, y) => {
      if (y === this.y && what !== 2) this.erase(line, what === 1 ? 0 : this.x, what === 1 ? this.x + 1 : this.width);
      else if (what === 2 || (what === 1 ? y < this.y : y > this.y)) this.erase(line, 0, this.width);
    });
  }

  /** @param {number} count */
  moveLines(count) {
    if (this.y < this.top || this.y > this.bottom) return;
    const top = this.top;
    // Lines that are taken out are no history.
    const { history, scrolled } = this;
    this.history = [];
    this.top = this.y;
    this.scroll(Math.sign(count) * Math.min(Math.abs(count), this.height));
    Object.assign(this, { top, history, scrolled, x: 0 });
  }

  /** @param {Line} line @param {number} count */
  moveChars(line, count) {
    const much = Math.min(Math.abs(count), this.width - this.x);
    const empty = blankLine(much, this.style);
    if (count > 0) {
      line.text.splice(this.x, 0, ...empty.text);
      line.style.splice(this.x, 0, ...empty.style);
      line.text.length = line.style.length = this.width;
    } else {
      line.text.splice(this.x, much);
      line.style.splice(this.x, much);
      line.text.push(...empty.text);
      line.style.push(...empty.style);
    }
    line.isDirty = true;
  }

  /** @param {boolean} isOn */
  showAlternate(isOn) {
    if (isOn && !this.main) {
      this.main = { lines: this.lines, x: this.x, y: this.y };
      this.lines = Array.from({ length: this.height }, () => blankLine(this.width, PLAIN));
    } else if (!isOn && this.main) {
      ({ lines: this.lines, x: this.x, y: this.y } = this.main);
      this.main = null;
      this.top = 0;
      this.bottom = this.height - 1;
    }
    this.clampCursor();
    this.markAllDirty();
  }

  /** @param {number} width @param {number} height */
  resize(width, height) {
    if (width === this.width && height === this.height) return;
    const fit = (/** @type {Line[]} */ lines, /** @type {boolean} */ isMain) => {
      for (const line of lines) {
        while (line.text.length < width) {
          line.text.push(" ");
          line.style.push(PLAIN);
        }
        line.text.length = line.style.length = width;
        line.isDirty = true;
      }
      while (lines.length > height) {
        // Empty lines below the cursor go first, then the upper ones, which are history.
        if (lines.length - 1 > this.y) lines.pop();
        else {
          const [gone] = lines.splice(0, 1);
          this.y = Math.max(0, this.y - 1);
          if (isMain) {
            this.history.push(gone);
            this.scrolled++;
          }
        }
      }
      while (lines.length < height) lines.push(blankLine(width, PLAIN));
    };
    fit(this.lines, !this.main);
    if (this.main) fit(this.main.lines, false);
    Object.assign(this, { width, height, top: 0, bottom: height - 1 });
    this.clampCursor();
  }
}
