/**
 * Caches engine responses while a view uses them, and reloads them when an event reports a change.
 * @module
 */

import { get, openStream, splitJsonLines } from "./api.js";
import { redraw } from "./redraw.js";

/**
 * `placeholder` is what a view shows while there is no `data`. `withErrors` shows the `error`.
 * @typedef {{ path: string, types: string[], engine: string, data: any, error: string,
 *   placeholder: string, isLoading: boolean, isStale: boolean, used: number, loaded: number,
 *   poll?: ReturnType<typeof setTimeout> }} CachedResponse
 */

/** @type {Map<string, CachedResponse>} */
const answers = new Map();
/**
 * Event streams of other nodes, open while one of their objects is shown.
 * @type {Map<string, () => void>}
 */
const nodeEvents = new Map();
/** @type {Set<CachedResponse>} */
const usedByView = new Set();

/** @param {() => Child} view */
export function responsesUsedBy(view) {
  usedByView.clear();
  return { result: view(), responses: [...usedByView] };
}

/**
 * The cached response to a GET, reloaded on events of these types. It is dropped when no view uses it.
 * @param {string} path @param {string[]} [types] @param {string} [engine]
 */
export function cachedGet(path, types = [], engine = "") {
  const key = engine + path;
  let answer = answers.get(key);
  if (!answer) {
    answer = {
      path,
      types,
      engine,
      data: undefined,
      error: "",
      placeholder: "…",
      isLoading: false,
      isStale: true,
      used: 0,
      loaded: 0,
    };
    answers.set(key, answer);
  }
  // Another view may have polled the same path, without following events.
  if (types.length && !answer.types.length) Object.assign(answer, { types, isStale: true });
  answer.used = Date.now();
  usedByView.add(answer);
  if (answer.isStale && !answer.isLoading) loadResponse(answer);
  if (engine && types.length && !nodeEvents.has(engine)) {
    const onBytes = splitJsonLines((event) => markStale(event, engine));
    nodeEvents.set(
      engine,
      openStream(`${engine}/events`, onBytes, () => nodeEvents.delete(engine)),
    );
  }
  return answer;
}

/**
 * The cached response to a GET that no event covers, reloaded when it is older than `seconds`.
 * @param {string} path @param {string} engine @param {number} seconds
 */
export function recentGet(path, engine, seconds) {
  const answer = cachedGet(path, [], engine);
  if (answer.isLoading) return answer;
  const left = answer.loaded + seconds * 1000 - Date.now();
  clearTimeout(answer.poll);
  if (left > 0) answer.poll = setTimeout(redraw, left);
  else loadResponse(answer);
  return answer;
}

/** @param {CachedResponse} answer */
async function loadResponse(answer) {
  answer.isLoading = true;
  answer.isStale = false;
  try {
    answer.data = await get(answer.engine + answer.path);
    Object.assign(answer, { error: "", placeholder: "" });
  } catch (/** @type {any} */ error) {
    // There is no such object, or the engine is a dockerd without this route.
    const isAbsent = !answer.data && [404, 501].includes(error.status);
    if (isAbsent) Object.assign(answer, { error: "", placeholder: error.message });
    else Object.assign(answer, { error: error.message, placeholder: "Not available." });
  }
  answer.isLoading = false;
  answer.loaded = Date.now();
  redraw();
}

/** @param {any} event @param {string} engine */
export function markStale(event, engine) {
  for (const answer of answers.values()) {
    if (answer.engine !== engine || !answer.types.includes(event.Type)) continue;
    // Execs and health checks change nothing that is shown.
    if (/^(exec_|top|attach|resize)/.test(event.Action)) continue;
    if (!answer.isStale) {
      answer.isStale = true;
      setTimeout(redraw, 150);
    }
  }
}

/**
 * Marks cached responses as stale: all, or those under `path`.
 * @param {string} [path]
 */
export function invalidate(path) {
  for (const answer of answers.values()) if (!path || answer.path.startsWith(path)) answer.isStale = true;
  redraw();
}

/** Drops responses that no view has used recently. */
export function dropUnusedResponses() {
  const engines = new Set();
  for (const [key, answer] of answers) {
    if (Date.now() - answer.used > 3000 && !answer.isLoading) answers.delete(key);
    else engines.add(answer.engine);
  }
  for (const [engine, end] of nodeEvents) {
    if (engines.has(engine)) continue;
    end();
    nodeEvents.delete(engine);
  }
}
