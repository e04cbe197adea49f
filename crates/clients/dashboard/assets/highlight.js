/**
 * Syntax highlighting for YAML.
 * @module
 */

import { h, render } from "./dom.js";
import { Lexer } from "./yaml-lexer.js";

/** The lexer emits this before a plain or block scalar. */
const SCALAR = "\x1f";
/** Tokens that are not part of the text. */
const MARKERS = [SCALAR, "\x02", "\x18"];

/** @param {string} token @param {string | undefined} previous @param {string | undefined} next */
function kindOf(token, previous, next) {
  if (previous !== SCALAR && !/^["']/.test(token))
    return token[0] === "#" ? "comment" : /^[&*!]/.test(token) ? "literal" : "";
  if (next === ":") return "key";
  return /^(-?[\d.]+|true|false|null|~)$/.test(token) ? "literal" : "string";
}

/** @param {string} text */
function highlightedLines(text) {
  const tokens = /** @type {string[]} */ ([...new Lexer().lex(text)]);
  /** @type {Child[][]} */
  const lines = [[]];
  tokens.forEach((token, i) => {
    if (MARKERS.includes(token)) return;
    const kind = kindOf(token, tokens[i - 1], tokens[i + 1]);
    token.split("\n").forEach((part, at) => {
      if (at > 0) lines.push([]);
      lines[lines.length - 1].push(kind ? h("span", { class: `yaml-${kind}` }, part) : part);
    });
  });
  return lines.map((line) => h("div", null, line, "\n"));
}

/** @param {HTMLElement} element */
function mount(element) {
  let shown = "";
  const update = (/** @type {string} */ text) => {
    if (text !== shown) render(element, highlightedLines(text.replace(/\r\n?/g, "\n")));
    shown = text;
  };
  return { update };
}

/**
 * The coloured text behind a transparent textarea, which does the editing.
 * @param {string} text
 */
export const highlighted = (text) => h("pre", { class: "highlighted", "aria-hidden": "true", mount, data: text });
