/**
 * A terminal in a container: draws its screen, and sends what is typed.
 * @module
 */

import { openSocket } from "./api.js";
import { Emulator } from "./emulator.js";

/** @typedef {import("./screen.js").Line} Line */
/** @typedef {import("./terminal-style.js").Style} Style */
/** @typedef {{ container: string, node?: string, command?: string, user?: string }} Target */

/**
 * Keys that are no text. The second is for applications that ask for it.
 * @type {{ [key: string]: [string, string?] }}
 */
const KEYS = {
  ArrowUp: ["\x1b[A", "\x1bOA"],
  ArrowDown: ["\x1b[B", "\x1bOB"],
  ArrowRight: ["\x1b[C", "\x1bOC"],
  ArrowLeft: ["\x1b[D", "\x1bOD"],
  Home: ["\x1b[H", "\x1bOH"],
  End: ["\x1b[F", "\x1bOF"],
  Insert: ["\x1b[2~"],
  Delete: ["\x1b[3~"],
  PageUp: ["\x1b[5~"],
  PageDown: ["\x1b[6~"],
  Enter: ["\r"],
  Backspace: ["\x7f"],
  Tab: ["\t"],
  Escape: ["\x1b"],
  F1: ["\x1bOP"],
  F2: ["\x1bOQ"],
  F3: ["\x1bOR"],
  F4: ["\x1bOS"],
  F5: ["\x1b[15~"],
  F6: ["\x1b[17~"],
  F7: ["\x1b[18~"],
  F8: ["\x1b[19~"],
  F9: ["\x1b[20~"],
  F10: ["\x1b[21~"],
  F11: ["\x1b[23~"],
  F12: ["\x1b[24~"],
};

/**
 * What a key sends; nothing where it is text, or the browser's.
 * @param {KeyboardEvent} event @param {boolean} isApplication
 */
export function keySequence(event, isApplication) {
  const { key, ctrlKey, altKey, metaKey, shiftKey } = event;
  if (metaKey) return "";
  if (ctrlKey && shiftKey && /^[cv]$/i.test(key)) return "";
  if (key === "Tab" && shiftKey) return "\x1b[Z";
  const known = KEYS[key];
  if (known) {
    const modifier = 1 + (shiftKey ? 1 : 0) + (altKey ? 2 : 0) + (ctrlKey ? 4 : 0);
    const arrow = /^\x1b\[([A-H])$/.exec(known[0]);
    if (arrow && modifier > 1) return `\x1b[1;${modifier}${arrow[1]}`;
    return (altKey && key === "Backspace" ? "\x1b" : "") + ((isApplication && known[1]) || known[0]);
  }
  if (ctrlKey && !altKey && key.length === 1) {
    const code = key.toUpperCase().charCodeAt(0);
    if (key === " ") return "\0";
    if (code >= 64 && code < 96) return String.fromCharCode(code - 64);
  }
  return altKey && !ctrlKey && key.length === 1 ? "\x1b" + key : "";
}

/**
 * Opens a terminal in an element.
 * @param {HTMLElement} element @param {Target} target @param {(text: string) => void} onEnd
 */
export function openTerminal(element, target, onEnd) {
  const [rows, keys, ruler] = [
    document.createElement("div"),
    document.createElement("textarea"),
    document.createElement("span"),
  ];
  rows.className = "terminal-rows";
  ruler.className = "terminal-ruler";
  ruler.textContent = "M".repeat(50);
  Object.assign(keys, { className: "terminal-keys", autocapitalize: "off", autocomplete: "off", spellcheck: false });
  keys.setAttribute("autocorrect", "off");
  keys.setAttribute("aria-label", "Terminal. Press Shift+Escape to move the focus out.");
  keys.tabIndex = -1;
  element.tabIndex = 0;
  element.setAttribute("role", "group");
  element.setAttribute("aria-label", "Terminal");
  element.replaceChildren(ruler, rows, keys);
  const size = () => {
    const box = ruler.getBoundingClientRect();
    const style = getComputedStyle(element);
    const width = element.clientWidth - parseFloat(style.paddingLeft) - parseFloat(style.paddingRight);
    const height = element.clientHeight - parseFloat(style.paddingTop) - parseFloat(style.paddingBottom);
    return {
      w: Math.max(20, Math.min(500, Math.floor(width / (box.width / 50 || 8)))),
      h: Math.max(5, Math.min(200, Math.floor(height / (box.height || 17)))),
    };
  };
  const { w, h } = size();
  const encoder = new TextEncoder();
  const decoder = new TextDecoder();
  const send = (/** @type {string} */ text) => connection.send(encoder.encode(text));
  const screen = new Emulator(w, h, send);
  const draw = createRenderer(element, rows, screen);
  const query = new URLSearchParams({ container: target.container, w: String(w), h: String(h) });
  if (target.node) query.set("node", target.node);
  if (target.command) query.set("command", target.command);
  if (target.user) query.set("user", target.user);
  let code = /** @type {number | null} */ (null);
  const connection = openSocket(
    `/terminal?${query}`,
    (bytes) => {
      screen.write(decoder.decode(bytes, { stream: true }));
      draw();
    },
    (why) => onEnd(why || (code === null ? "The connection was lost." : `Exited with code ${code}.`)),
    (text) => (code = JSON.parse(text).exit ?? 0),
  );
  let isHidden = false;
  const watch = new ResizeObserver(() => {
    // Another part of the page is shown: the shell keeps its size.
    if (!element.clientWidth) {
      isHidden = true;
      return;
    }
    if (isHidden) {
      isHidden = false;
      element.scrollTop = element.scrollHeight;
      keys.focus({ preventScroll: true });
    }
    const now = size();
    if (now.w === screen.width && now.h === screen.height) return;
    screen.resize(now.w, now.h);
    connection.send(JSON.stringify(now));
    draw();
  });
  watch.observe(element);
  listenToKeys(element, keys, screen, send);
  keys.focus({ preventScroll: true });
  return {
    end: () => {
      watch.disconnect();
      connection.close();
    },
  };
}

/**
 * Sends what is typed and pasted.
 * @param {HTMLElement} element @param {HTMLTextAreaElement} keys
 * @param {Emulator} screen @param {(text: string) => void} send
 */
function listenToKeys(element, keys, screen, send) {
  const paste = (/** @type {string} */ text) => {
    const plain = text.replace(/\r?\n/g, "\r").replaceAll("\x1b", "");
    send(screen.isBracketed ? `\x1b[200~${plain}\x1b[201~` : plain);
  };
  // With something selected, Ctrl-C copies it.
  const isCopy = (/** @type {KeyboardEvent} */ event) =>
    event.ctrlKey && event.key.toLowerCase() === "c" && Boolean(String(getSelection()));
  const press = (/** @type {KeyboardEvent} */ event) => {
    if (isCopy(event)) return;
    const text = keySequence(event, screen.isApplication);
    if (!text) return;
    event.preventDefault();
    send(text);
    element.scrollTop = element.scrollHeight;
  };
  const isWayOut = (/** @type {KeyboardEvent} */ event) => event.key === "Escape" && event.shiftKey;
  keys.addEventListener("keydown", (event) => {
    if (event.isComposing) return;
    if (isWayOut(event)) element.focus();
    else press(event);
  });
  // The frame has the focus after a selection or Tab. Typing still goes to the shell.
  element.addEventListener("keydown", (event) => {
    const isOther = event.metaKey || /^(Tab|Shift|Control|Alt|Meta)$/.test(event.key) || isWayOut(event);
    if (event.target !== element || isOther || isCopy(event)) return;
    keys.focus({ preventScroll: true });
    press(event);
  });
  keys.addEventListener("input", (event) => {
    if (/** @type {InputEvent} */ (event).isComposing) return;
    if (keys.value) send(keys.value.replaceAll("\n", "\r"));
    keys.value = "";
  });
  keys.addEventListener("compositionend", () => {
    send(keys.value);
    keys.value = "";
  });
  keys.addEventListener("paste", (event) => {
    event.preventDefault();
    paste(event.clipboardData?.getData("text/plain") ?? "");
  });
  element.addEventListener("mouseup", () => {
    if (!String(getSelection())) keys.focus({ preventScroll: true });
  });
  // After a selection, typing continues in the shell. Copy shortcuts are left to the browser.
  element.addEventListener("keydown", (event) => {
    const isAlone = /^(Shift|Control|Alt|AltGraph|Meta|Escape|Tab)$/.test(event.key);
    if (event.target === keys || isAlone || event.ctrlKey || event.metaKey) return;
    keys.focus({ preventScroll: true });
    const text = keySequence(event, screen.isApplication);
    if (!text) return;
    event.preventDefault();
    send(text);
  });
  keys.addEventListener("focus", () => element.classList.add("has-keys"));
  keys.addEventListener("blur", () => element.classList.remove("has-keys"));
}

/**
 * Draws what has changed, once a frame.
 * @param {HTMLElement} element @param {HTMLElement} rows @param {Emulator} screen
 */
function createRenderer(element, rows, screen) {
  /**
   * Elements of the lines above the screen, and of the screen.
   * @type {HTMLElement[]}
   */
  const above = [];
  /** @type {HTMLElement[]} */
  const shown = [];
  let drawn = 0;
  let cursor = -1;
  let isDue = false;
  const make = () => {
    const row = document.createElement("div");
    row.className = "terminal-row";
    return row;
  };
  const now = () => {
    isDue = false;
    const isAtEnd = element.scrollHeight - element.scrollTop - element.clientHeight < 40;
    const fresh = Math.min(screen.scrolled - drawn, screen.history.length);
    drawn = screen.scrolled;
    for (const line of screen.history.slice(screen.history.length - fresh)) {
      const row = make();
      fillRow(row, line, -1);
      rows.insertBefore(row, shown[0] ?? null);
      above.push(row);
    }
    while (above.length > screen.history.length) above.shift()?.remove();
    while (shown.length < screen.height) shown.push(rows.appendChild(make()));
    while (shown.length > screen.height) shown.pop()?.remove();
    rows.classList.toggle("is-full", Boolean(screen.main));
    screen.lines.forEach((line, y) => {
      const at = y === screen.y && screen.isCursorShown ? Math.min(screen.x, screen.width - 1) : -1;
      if (!line.isDirty && at < 0 && cursor !== y) return;
      fillRow(shown[y], line, at);
      line.isDirty = false;
    });
    cursor = screen.y;
    if (isAtEnd) element.scrollTop = element.scrollHeight;
  };
  return () => {
    if (isDue) return;
    isDue = true;
    requestAnimationFrame(now);
  };
}

/** @param {HTMLElement} row @param {Line} line @param {number} cursor */
function fillRow(row, line, cursor) {
  let end = line.text.length;
  while (
    end > cursor + 1 &&
    end > 0 &&
    line.text[end - 1] === " " &&
    !line.style[end - 1].bg &&
    !line.style[end - 1].inverse &&
    !line.style[end - 1].under
  )
    end--;
  /** @type {Node[]} */
  const parts = [];
  for (let x = 0; x < end;) {
    const [style, from] = [line.style[x], x];
    const isWide = line.text[x + 1] === "";
    x += isWide ? 2 : 1;
    while (!isWide && x < end && x !== cursor && from !== cursor && line.style[x] === style && line.text[x + 1] !== "")
      x++;
    parts.push(textSpan(line.text.slice(from, x).join(""), style, from === cursor, isWide));
  }
  row.replaceChildren(...parts);
}

/** @param {string} text @param {Style} style @param {boolean} isCursor @param {boolean} isWide */
function textSpan(text, style, isCursor, isWide) {
  const { bold, faint, italic, under, strike, hidden } = style;
  const [fg, bg] = style.inverse ? [style.bg || "back", style.fg || "front"] : [style.fg, style.bg];
  const classes = [
    bold && "t-bold",
    faint && "t-faint",
    italic && "t-italic",
    under && "t-under",
    strike && "t-strike",
    hidden && "t-hidden",
    isCursor && "t-cursor",
    isWide && "t-wide",
  ].filter(Boolean);
  if (!classes.length && !fg && !bg) return document.createTextNode(text);
  const part = document.createElement("span");
  part.textContent = text;
  part.className = classes.join(" ");
  const colour = (/** @type {string} */ name) => (name.startsWith("rgb") ? name : `var(--t-${name})`);
  if (fg) part.style.color = colour(fg);
  if (bg) part.style.backgroundColor = colour(bg);
  return part;
}

/**
 * Runs a command in a container and answers with what it printed.
 * @param {Target & { command: string }} target @returns {Promise<{ text: string, code: number }>}
 */
export function runCommand(target) {
  return new Promise((done, failed) => {
    const query = new URLSearchParams({ container: target.container, command: target.command, w: "500", h: "50" });
    if (target.node) query.set("node", target.node);
    const decoder = new TextDecoder();
    let text = "";
    let code = 0;
    openSocket(
      `/terminal?${query}`,
      (bytes) => (text += decoder.decode(bytes, { stream: true })),
      (why, status) =>
        status >= 400 || (why && !text) ? failed(new Error(why)) : done({ text: text.replaceAll("\r\n", "\n"), code }),
      (said) => (code = JSON.parse(said).exit ?? 0),
    );
  });
}
