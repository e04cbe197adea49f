/**
 * Formats numbers, times and names for display.
 * @module
 */

const UNITS = ["B", "kB", "MB", "GB", "TB", "PB"];

/** @param {number} bytes */
export function byteSize(bytes) {
  let unit = 0;
  while (bytes >= 1000 && unit < UNITS.length - 1) {
    bytes /= 1000;
    unit++;
  }
  return `${bytes >= 100 || unit === 0 ? Math.round(bytes) : bytes.toPrecision(3).replace(/\.?0+$/, "")} ${UNITS[unit]}`;
}

/** @param {number} seconds */
export function durationText(seconds) {
  const steps = /** @type {[number, string][]} */ ([
    [86400, "day"],
    [3600, "hour"],
    [60, "minute"],
  ]);
  for (const [length, name] of steps) {
    const count = Math.floor(seconds / length);
    if (count >= 1) return plural(count, name);
  }
  return plural(Math.max(0, Math.floor(seconds)), "second");
}

/** @param {number} at milliseconds since 1970 */
export function timeAgo(at) {
  const seconds = (Date.now() - at) / 1000;
  if (!at || Number.isNaN(at)) return "";
  // A few seconds ahead is a difference between clocks.
  if (seconds < -60) return `in ${durationText(-seconds)}`;
  return seconds < 5 ? "just now" : `${durationText(seconds)} ago`;
}

/** @param {number} at */
export function dateText(at) {
  return new Date(at).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
}

/** @param {number} count @param {string} one @param {string} [many] */
export function plural(count, one, many = one + "s") {
  return `${count.toLocaleString("en")} ${count === 1 ? one : many}`;
}

/** @param {string[]} words */
export function listText(words) {
  if (words.length < 2) return words[0] ?? "";
  return `${words.slice(0, -1).join(", ")} and ${words[words.length - 1]}`;
}

/**
 * An image without its digest.
 * @param {string | undefined} image
 */
export function imageName(image) {
  const [name, digest] = (image ?? "").split("@");
  return name || (digest ?? "").slice(0, 19);
}

/** @param {string} id */
export const shortId = (id) => id.replace(/^sha256:/, "").slice(0, 12);

/** @param {string | undefined} text */
export const parseTime = (text) => (text && !text.startsWith("0001") ? Date.parse(text) : 0);

/**
 * Quotes a word for a shell where that is needed.
 * @param {string} word
 */
export function shellQuote(word) {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** @param {string} first */
export const capitalize = (first) => first.charAt(0).toUpperCase() + first.slice(1);

/**
 * A number for a name.
 * @param {string} name
 */
export function hashCode(name) {
  let hash = 2166136261;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 16777619);
  return hash >>> 0;
}
