/**
 * Parts that all views are made of.
 * @module
 */

import { h } from "./dom.js";
import { dateText, timeAgo } from "./format.js";
import { iconFor } from "./icons.js";
import { hue } from "./live.js";
import { redraw } from "./redraw.js";

/** @typedef {import("./dom.js").VNode} VNode */

/**
 * What is open, typed or chosen in the view that is shown.
 * @type {{ [name: string]: any }}
 */
export let ui = {};

/** Forgets it, but for what the browser keeps with the page that it goes back to. */
export function resetUi() {
  ui = { search: history.state?.search };
}

/**
 * Sets what a view remembers, and has it drawn.
 * @param {{ [name: string]: any }} values
 */
export function setUi(values) {
  Object.assign(ui, values);
  redraw();
}

/** @param {string} href @param {...Child} children */
export const link = (href, ...children) => h("a", { href }, ...children);

/**
 * @param {Child} text @param {() => void} onclick
 * @param {{ kind?: string, disabled?: boolean, title?: string, key?: string }} [more]
 */
export function button(text, onclick, more = {}) {
  const { kind = "", ...rest } = more;
  const icon = typeof text === "string" && !kind.includes("small") && iconFor(text);
  return h("button", { type: "button", class: `button ${kind}`, onclick, ...rest }, text, icon);
}

/**
 * The API value of each role and its display name, from least to most privileged.
 * @type {{ [role: string]: string }}
 */
export const ROLE_NAMES = { deployer: "deployer", looks: "viewer", operates: "operator", administers: "admin" };
const ROLES = Object.keys(ROLE_NAMES);
/** The role of the current user. */
let role = "looks";
export let userName = "";

/** @param {string} givenRole @param {string} name */
export function setUser(givenRole, name) {
  role = givenRole;
  userName = name;
}

/** @param {"operates" | "administers"} needed */
export const isAllowed = (needed) => ROLES.indexOf(role) >= ROLES.indexOf(needed);

/**
 * A button that is hidden from users without the role.
 * @param {"operates" | "administers"} needed @param {Parameters<typeof button>} given
 */
const buttonFor = (needed, ...given) => isAllowed(needed) && button(...given);
/** @param {Parameters<typeof button>} given */
export const operatorButton = (...given) => buttonFor("operates", ...given);
/** @param {Parameters<typeof button>} given */
export const adminButton = (...given) => buttonFor("administers", ...given);

/**
 * The colour of a service.
 * @param {string} name
 */
export const serviceColour = (name) => ({ "--hue": hue(name) });

/** @param {string} name */
export const serviceDot = (name) => h("span", { class: "dot", style: serviceColour(name), "aria-hidden": "true" });

/** @param {string} tone `good`, `soon`, `bad`, `past` @param {...Child} text */
export const badge = (tone, ...text) => h("span", { class: `badge ${tone}` }, ...text);

/**
 * A time, shown relative to now.
 * @param {number} at
 */
export function timeElement(at) {
  if (!at) return "";
  return h("time", { datetime: new Date(at).toISOString(), title: dateText(at) }, timeAgo(at));
}

/**
 * How much of something is used; `more` says it in numbers.
 * @param {number} part from 0 to 1
 * @param {string} label @param {string} [more]
 * @param {boolean} [canBeFull] whether all of it is no harm
 */
export function meter(part, label, more, canBeFull = false) {
  const share = Math.min(1, Math.max(0, part || 0));
  const level = canBeFull ? "" : share > 0.95 ? "full" : share > 0.8 ? "high" : "";
  const percent = Math.round(share * 100);
  return h(
    "div",
    {
      class: `meter ${level}`,
      role: "meter",
      "aria-label": label,
      "aria-valuenow": percent,
      "aria-valuemin": 0,
      "aria-valuemax": 100,
      title: `${label}: ${more ?? `${percent} %`}`,
    },
    h("span", { class: "meter-name" }, label),
    h("span", { class: "meter-bar" }, h("span", { style: { width: `${percent}%` } })),
    h("span", { class: "meter-text" }, `${percent} %`),
  );
}

/**
 * Facts as a list.
 * @param {[string, Child][]} pairs
 */
export function facts(pairs) {
  const shown = pairs.filter(([, value]) => value !== "" && value !== null && value !== undefined && value !== false);
  return h(
    "dl",
    { class: "facts" },
    shown.map(([name, value]) => h("div", { key: name }, h("dt", null, name), h("dd", null, value))),
  );
}

/** @param {Child} title @param {...Child} content */
export function card(title, ...content) {
  return h("section", { class: "card" }, title ? h("h2", null, title) : null, ...content);
}

/**
 * The message of an empty view.
 * @param {string} text @param {...Child} more
 */
export const emptyMessage = (text, ...more) => h("div", { class: "empty" }, h("p", null, text), ...more);

/**
 * The errors of a table's rows, in full and each once.
 * @param {[string, string | undefined][]} errors by the name of the object
 */
export function errorLines(errors) {
  const texts = new Set(errors.filter(([, error]) => error).map((pair) => pair.join(": ")));
  return h(
    "div",
    { key: "row-errors", class: "wrong" },
    [...texts].map((text) => h("p", { class: "problem bad" }, text)),
  );
}

/**
 * The message in place of content that the user's role does not allow.
 * @param {string} what @param {"operates" | "administers"} needed
 */
export const refusal = (what, needed) => emptyMessage(`Access to ${what} requires the ${ROLE_NAMES[needed]} role.`);

/**
 * Tabs, each with a link of its own.
 * @param {string} base @param {string} active @param {[string, Child][]} tabs
 */
export function tabs(base, active, tabs) {
  return h(
    "nav",
    { class: "tabs", "aria-label": "Sections" },
    tabs.map(([name, text]) =>
      h(
        "a",
        { key: name, href: name ? `${base}/${name}` : base, "aria-current": active === name ? "page" : undefined },
        text,
      ),
    ),
  );
}

/**
 * A field to search in what is shown.
 * @param {string} what
 */
export function searchField(what) {
  return h("input", {
    type: "search",
    class: "search",
    placeholder: `Search ${what}`,
    "aria-label": `Search ${what}`,
    value: ui.search ?? "",
    oninput: (/** @type {any} */ event) => {
      setUi({ search: event.target.value });
      // The browser's Back brings it again.
      history.replaceState({ search: event.target.value }, "");
    },
  });
}

/**
 * Whether texts have every word of the search.
 * @param {...string} texts
 */
export function matchesSearch(...texts) {
  const words = (ui.search ?? "").toLowerCase().split(/\s+/).filter(Boolean);
  const text = texts.join(" ").toLowerCase();
  return words.every((/** @type {string} */ word) => text.includes(word));
}

/**
 * A labelled field of a form.
 * @param {string} label @param {string} name @param {{ [name: string]: any }} [more] @param {Child} [hint]
 */
export function formField(label, name, more = {}, hint) {
  const { tag = "input", options, ...rest } = more;
  const content = options?.map((/** @type {[string, string]} */ [value, text]) =>
    h("option", { key: value, value, selected: ui[name] === value }, text),
  );
  const oninput = (/** @type {any} */ event) =>
    setUi({ [name]: event.target.type === "checkbox" ? event.target.checked : event.target.value });
  const value = rest.type === "checkbox" ? { checked: ui[name] ?? false } : { value: ui[name] ?? "" };
  const input = h(
    tag,
    { id: `field-${name}`, name, autocomplete: "off", spellcheck: "false", oninput, ...value, ...rest },
    content,
  );
  return h(
    "div",
    { key: `field-${name}`, class: `field ${rest.type === "checkbox" ? "check" : ""}` },
    h("label", { for: `field-${name}` }, label),
    input,
    hint && h("p", { class: "hint" }, hint),
  );
}
