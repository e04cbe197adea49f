/**
 * JSON whose whole numbers keep all their digits. The API has some of 64 bits, such as limits without an end,
 * which JavaScript's own numbers would round.
 * @module
 */

/** What stands before the digits of a number while it is a text. */
const MARK = "\u0001int:";
const LONG_NUMBERS = /"(?:[^"\\]|\\.)*"|-?\d{16,}(?![\d.eE])/g;
const MARKED_NUMBERS = /"\\u0001int:(-?\d+)"/g;

/** @param {string} text @returns {any} */
export function parseExactly(text) {
  const marked = text.replace(LONG_NUMBERS, (found) => (found[0] === '"' ? found : `"\\u0001int:${found}"`));
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value,
  );
}

/** @param {any} value */
export function exactText(value) {
  const marked = JSON.stringify(value, (_, item) => (typeof item === "bigint" ? `${MARK}${item}` : item));
  return marked === undefined ? "" : marked.replace(MARKED_NUMBERS, "$1");
}
