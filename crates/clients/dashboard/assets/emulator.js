/**
 * What a terminal's program makes of its screen: the sequences of xterm that shells, editors and `top` use.
 * @module
 */

import { Screen } from "./screen.js";
import { changedStyle } from "./terminal-style.js";

export class Emulator extends Screen {
  title = "";
  /** What has come of a sequence so far. */
  pending = "";

  /**
   * @param {number} width @param {number} height
   * @param {(text: string) => void} answer what the terminal says to the program
   */
  constructor(width, height, answer) {
    super(width, height);
    this.answer = answer;
  }

  /** @param {string} text */
  write(text) {
    let rest = this.pending + text;
    this.pending = "";
    while (rest) {
      const at = rest.search(/[\x00-\x1f\x7f\x9b]/);
      if (at !== 0) {
        this.print(at < 0 ? rest : rest.slice(0, at));
        if (at < 0) return;
        rest = rest.slice(at);
      }
      if (rest[0] !== "\x1b" && rest[0] !== "\x9b") {
        this.controlChar(rest[0]);
        rest = rest.slice(1);
        continue;
      }
      const used = this.escapeSequence(rest);
      if (used === 0) {
        // No sequence is that long: what never ends is not waited for.
        this.pending = rest.length < 4096 ? rest : "";
        return;
      }
      rest = rest.slice(used);
    }
  }

  /** @param {string} char */
  controlChar(char) {
    switch (char) {
      case "\b":
        this.x = Math.max(0, Math.min(this.x, this.width) - 1);
        break;
      case "\t":
        this.x = Math.min(this.width - 1, (Math.floor(this.x / 8) + 1) * 8);
        break;
      case "\n":
      case "\v":
      case "\f":
        this.lineFeed();
        break;
      case "\r":
        this.x = 0;
        break;
      case "\x0e":
        this.isDrawing = true;
        break;
      case "\x0f":
        this.isDrawing = false;
        break;
    }
  }

  /**
   * How long the sequence is that begins here; nothing while its end has not come.
   * @param {string} text
   */
  escapeSequence(text) {
    const isShort = text[0] === "\x9b";
    if (isShort || text[1] === "[") {
      const found = /^(?:\x1b\[|\x9b)([<=>?]?)([\d;:]*)([ !"#$%&'*+]*)([@-~])/.exec(text);
      if (found) {
        const [all, mark, numbers, between, verb] = found;
        if (!between || between === " ") this.controlSequence(mark, numbers, between + verb);
        else if (between === "!" && verb === "p") this.reset();
        return all.length;
      }
      // A character that cannot be there ends it.
      const wrong = /^(?:\x1b\[|\x9b)[\x20-\x3f]*[^\x20-\x7e]/.exec(text);
      return wrong ? wrong[0].length - 1 : 0;
    }
    if (text.length < 2) return 0;
    if ("]P_^X".includes(text[1])) {
      const found = /^\x1b.([^\x07\x1b\x9c]*)(?:\x07|\x1b\\|\x9c)/.exec(text);
      if (!found) return /^\x1b.[^\x07\x1b\x9c]*\x1b[^\\]/.test(text) ? text.indexOf("\x1b", 1) : 0;
      const title = /^[02];(.*)$/s.exec(found[1]);
      if (text[1] === "]" && title) this.title = title[1];
      return found[0].length;
    }
    if ("()*+#% ".includes(text[1])) {
      if (text.length < 3) return 0;
      if (text[1] === "(") this.isDrawing = text[2] === "0";
      return 3;
    }
    this.shortSequence(text[1]);
    return 2;
  }

  /** @param {string} verb */
  shortSequence(verb) {
    switch (verb) {
      case "7":
        this.saved = { x: this.x, y: this.y, style: this.style };
        break;
      case "8":
        ({ x: this.x, y: this.y, style: this.style } = this.saved);
        this.clampCursor();
        break;
      case "D":
        this.lineFeed();
        break;
      case "E":
        this.x = 0;
        this.lineFeed();
        break;
      case "M":
        if (this.y === this.top) this.scroll(-1);
        else this.y = Math.max(0, this.y - 1);
        break;
      case "c":
        this.reset();
        break;
    }
  }

  /** @param {string} mark @param {string} numbers @param {string} verb */
  controlSequence(mark, numbers, verb) {
    const given = numbers.split(";").map((number) => (number === "" ? NaN : parseInt(number, 10)));
    const first = given[0] || 1;
    if (mark === "?" && (verb === "h" || verb === "l"))
      return given.forEach((mode) => this.setMode(mode, verb === "h"));
    if (mark === ">" && verb === "c") return this.answer("\x1b[>0;10;1c");
    if (mark) return;
    const line = this.lines[this.y];
    this.x = Math.min(this.x, verb === "m" ? this.width : this.width - 1);
    if (this.moveCursor(verb, given)) return this.clampCursor();
    switch (verb) {
      case "J":
        this.eraseScreen(given[0] || 0);
        break;
      case "K":
        this.erase(line, given[0] === 1 || given[0] === 2 ? 0 : this.x, given[0] === 1 ? this.x + 1 : this.width);
        break;
      case "X":
        this.erase(line, this.x, this.x + first);
        break;
      case "L":
      case "M":
        this.moveLines(verb === "L" ? -first : first);
        break;
      case "P":
      case "@":
        this.moveChars(line, verb === "@" ? first : -first);
        break;
      case "S":
        this.scroll(Math.min(first, this.height));
        break;
      case "T":
        this.scroll(-Math.min(first, this.height));
        break;
      case "b":
        this.print(this.last.repeat(Math.min(first, this.width * this.height)));
        break;
      case "m":
        this.style = changedStyle(this.style, numbers);
        return;
      case "r":
        this.setScrollRegion(given);
        break;
      case "s":
        this.shortSequence("7");
        break;
      case "u":
        this.shortSequence("8");
        break;
      case "h":
      case "l":
        if (given.includes(4)) this.inserts = verb === "h";
        break;
      case "n":
        this.answer(given[0] === 6 ? `\x1b[${this.y - this.firstLine() + 1};${this.x + 1}R` : "\x1b[0n");
        break;
      case "c":
        this.answer("\x1b[?62;22c");
        break;
    }
    this.clampCursor();
  }

  /** The line that programs call the first. */
  firstLine() {
    return this.isOrigin ? this.top : 0;
  }

  /**
   * Sequences that only move the cursor; whether this was one.
   * @param {string} verb @param {number[]} given
   */
  moveCursor(verb, given) {
    const first = given[0] || 1;
    switch (verb) {
      case "A":
        this.y = Math.max(this.y >= this.top ? this.top : 0, this.y - first);
        break;
      case "B":
      case "e":
        this.y = Math.min(this.y <= this.bottom ? this.bottom : this.height - 1, this.y + first);
        break;
      case "C":
      case "a":
        this.x += first;
        break;
      case "D":
        this.x -= first;
        break;
      case "E":
        this.x = 0;
        this.y += first;
        break;
      case "F":
        this.x = 0;
        this.y -= first;
        break;
      case "G":
      case "`":
        this.x = first - 1;
        break;
      case "H":
      case "f":
        this.y = this.firstLine() + first - 1;
        this.x = (given[1] || 1) - 1;
        break;
      case "d":
        this.y = this.firstLine() + first - 1;
        break;
      case "I":
        this.x = (Math.floor(this.x / 8) + first) * 8;
        break;
      case "Z":
        this.x = (Math.ceil(this.x / 8) - first) * 8;
        break;
      default:
        return false;
    }
    return true;
  }

  /** @param {number} mode @param {boolean} isOn */
  setMode(mode, isOn) {
    switch (mode) {
      case 1:
        this.isApplication = isOn;
        break;
      case 6:
        this.isOrigin = isOn;
        this.x = 0;
        this.y = isOn ? this.top : 0;
        break;
      case 7:
        this.wraps = isOn;
        break;
      case 25:
        this.isCursorShown = isOn;
        this.lines[this.y].isDirty = true;
        break;
      case 47:
      case 1047:
      case 1049:
        this.showAlternate(isOn);
        break;
      case 2004:
        this.isBracketed = isOn;
        break;
    }
  }
}
