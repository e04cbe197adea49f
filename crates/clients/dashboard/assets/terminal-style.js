/**
 * How characters of a terminal look.
 * @module
 */

/**
 * @typedef {{ fg: string, bg: string, bold: boolean, faint: boolean, italic: boolean, under: boolean,
 *   inverse: boolean, strike: boolean, hidden: boolean }} Style
 */

/** @type {Style} */
export const PLAIN = {
  fg: "",
  bg: "",
  bold: false,
  faint: false,
  italic: false,
  under: false,
  inverse: false,
  strike: false,
  hidden: false,
};

/**
 * A style changed by the numbers of a sequence (`ESC [ … m`).
 * @param {Style} style @param {string} numbers @returns {Style}
 */
export function changedStyle(style, numbers) {
  const given = numbers.split(/[;:]/).map(Number);
  const next = { ...style };
  for (let i = 0; i < given.length; i++) {
    const code = given[i];
    if (code === 0) Object.assign(next, PLAIN);
    else if (code === 1) next.bold = true;
    else if (code === 2) next.faint = true;
    else if (code === 3) next.italic = true;
    else if (code === 4) next.under = true;
    else if (code === 7) next.inverse = true;
    else if (code === 8) next.hidden = true;
    else if (code === 9) next.strike = true;
    else if (code === 22) next.bold = next.faint = false;
    else if (code === 23) next.italic = false;
    else if (code === 24) next.under = false;
    else if (code === 27) next.inverse = false;
    else if (code === 28) next.hidden = false;
    else if (code === 29) next.strike = false;
    else if (code >= 30 && code <= 37) next.fg = `p${code - 30}`;
    else if (code >= 40 && code <= 47) next.bg = `p${code - 40}`;
    else if (code >= 90 && code <= 97) next.fg = `p${code - 82}`;
    else if (code >= 100 && code <= 107) next.bg = `p${code - 92}`;
    else if (code === 39) next.fg = "";
    else if (code === 49) next.bg = "";
    else if (code === 38 || code === 48) {
      const side = code === 38 ? "fg" : "bg";
      if (given[i + 1] === 5) {
        next[side] = paletteColour(given[i + 2]);
        i += 2;
      } else if (given[i + 1] === 2) {
        next[side] = `rgb(${given
          .slice(i + 2, i + 5)
          .map((part) => Math.min(255, part || 0))
          .join(",")})`;
        i += 4;
      }
    }
  }
  return next;
}

/**
 * One of 256 colours.
 * @param {number} index
 */
function paletteColour(index) {
  if (!(index >= 0 && index < 256)) return "";
  if (index < 16) return `p${index}`;
  if (index >= 232) {
    const grey = 8 + (index - 232) * 10;
    return `rgb(${grey},${grey},${grey})`;
  }
  const part = (/** @type {number} */ of) => (of ? 55 + of * 40 : 0);
  const cube = index - 16;
  return `rgb(${part(Math.floor(cube / 36))},${part(Math.floor(cube / 6) % 6)},${part(cube % 6)})`;
}
