/**
 * Requests to the engine, through the dashboard's server.
 * @module
 */

/** An error response, with the engine's message and status. */
export class Refusal extends Error {
  /** @param {string} message @param {number} status */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** @type {() => void} */
let handleLoggedOut = () => {};

/** @param {() => void} then */
export function onLoggedOut(then) {
  handleLoggedOut = then;
}

let unreachable = "skep dashboard is not responding. Is it still running?";

/** The message for an unreachable dashboard server. */
export const unreachableText = () => unreachable;

/**
 * Sets the message for an unreachable dashboard server.
 * @param {string} text
 */
export function setUnreachableText(text) {
  unreachable = text;
}

/**
 * @param {string} method @param {string} path @param {any} [body]
 * @param {{ [name: string]: string }} [headers]
 */
export async function request(method, path, body, headers = {}) {
  /** @type {RequestInit} */
  const options = { method, headers: { ...headers }, credentials: "same-origin", cache: "no-store" };
  if (body instanceof Blob || body instanceof Uint8Array) {
    options.body = /** @type {BodyInit} */ (body);
  } else if (body !== undefined) {
    options.body = JSON.stringify(body);
    /** @type {any} */ (options.headers)["content-type"] = "application/json";
  }
  let answer;
  try {
    answer = await fetch(path, options);
  } catch {
    throw new Refusal(unreachable, 0);
  }
  if (answer.ok) return answer;
  const text = await answer.text();
  let message = text.trim() || answer.statusText;
  try {
    message = JSON.parse(text).message ?? message;
  } catch {
    // It was no JSON: then the text is the message.
  }
  // The engine also passes on a registry's 401.
  if (answer.status === 401 && message === "sign in first") handleLoggedOut();
  throw new Refusal(message, answer.status);
}

/** @param {string} method @param {string} path @param {any} [body] @returns {Promise<any>} */
export async function requestJson(method, path, body) {
  const answer = await request(method, path, body);
  const text = await answer.text();
  return text ? JSON.parse(text) : null;
}

/** @param {string} path @returns {Promise<any>} */
export const get = (path) => requestJson("GET", "/api" + path);
/** @param {string} path @param {any} [body] @returns {Promise<any>} */
export const post = (path, body) => requestJson("POST", "/api" + path, body);
/** @param {string} path @returns {Promise<any>} */
export const remove = (path) => requestJson("DELETE", "/api" + path);

/**
 * Headers of a request that has to do with an image: the dashboard's server adds the credentials that it knows for
 * its registry. The page never has them.
 * @param {string} image
 */
export const registryHeaders = (image) =>
  /** @type {{ [name: string]: string }} */ (/^[!-~]+$/.test(image) ? { "x-skep-image": image } : {});

/** @param {{ [key: string]: string[] }} filters */
export function filtersQuery(filters) {
  return "filters=" + encodeURIComponent(JSON.stringify(filters));
}

/**
 * Follows a streaming response. `onEnd` receives the reason, which is empty at a normal end.
 * @param {string} path
 * @param {(bytes: Uint8Array) => void} onBytes
 * @param {(why: string, status: number) => void} [onEnd]
 * @returns {() => void} ends it
 */
export function openStream(path, onBytes, onEnd) {
  return openSocket("/stream" + path, onBytes, onEnd).close;
}

/**
 * @param {string} path
 * @param {(bytes: Uint8Array) => void} onBytes
 * @param {((why: string, status: number) => void) | undefined} onEnd
 * @param {(text: string) => void} [onText]
 */
export function openSocket(path, onBytes, onEnd, onText) {
  const url = new URL(path, location.href);
  url.protocol = url.protocol.replace("http", "ws");
  const socket = new WebSocket(url);
  socket.binaryType = "arraybuffer";
  let isOpen = true;
  socket.onmessage = (message) => {
    if (!isOpen) return;
    if (typeof message.data === "string") onText?.(message.data);
    else onBytes(new Uint8Array(message.data));
  };
  socket.onclose = (close) => {
    if (!isOpen) return;
    isOpen = false;
    const status = close.code >= 4000 ? close.code - 4000 : close.code === 1006 ? 0 : 200;
    if (status === 401) handleLoggedOut();
    onEnd?.(close.reason, status);
  };
  return {
    /** @param {string | Uint8Array<ArrayBuffer>} data */
    send: (data) => {
      if (socket.readyState === WebSocket.OPEN) socket.send(data);
    },
    ready: new Promise((done) => socket.addEventListener("open", done)),
    close: () => {
      isOpen = false;
      socket.close();
    },
  };
}

/**
 * Cuts bytes into JSON values, one a line.
 * @param {(value: any) => void} onValue
 * @returns {(bytes: Uint8Array) => void}
 */
export function splitJsonLines(onValue) {
  const decoder = new TextDecoder();
  let kept = "";
  return (bytes) => {
    kept += decoder.decode(bytes, { stream: true });
    const parts = kept.split("\n");
    kept = parts.pop() ?? "";
    for (const part of parts) if (part.trim()) onValue(JSON.parse(part));
  };
}

/**
 * Cuts the engine's frames (stream, three zeros, length) into texts.
 * @param {boolean} isPlain a terminal's output has none
 * @param {(stream: number, bytes: Uint8Array) => void} onFrame
 * @returns {(bytes: Uint8Array) => void}
 */
export function splitFrames(isPlain, onFrame) {
  /** @type {Uint8Array} */
  let kept = new Uint8Array(0);
  return (bytes) => {
    if (isPlain) return onFrame(1, bytes);
    if (kept.length) {
      const both = new Uint8Array(kept.length + bytes.length);
      both.set(kept);
      both.set(bytes, kept.length);
      kept = both;
    } else {
      kept = bytes;
    }
    let at = 0;
    while (kept.length - at >= 8) {
      const length = new DataView(kept.buffer, kept.byteOffset + at).getUint32(4);
      if (kept.length - at - 8 < length) break;
      onFrame(kept[at], kept.subarray(at + 8, at + 8 + length));
      at += 8 + length;
    }
    kept = kept.slice(at);
  };
}
