/**
 * Lists in forms, a row for each entry. An unedited entry is preserved, including the parts that no field shows.
 * @module
 */

import { h } from "./dom.js";
import { button, setUi, ui } from "./ui.js";

/**
 * A field of an entry. `get` and `set` work on the entry as the API has it.
 * @typedef {{ name: string, label: string, tag?: "lines" | "select" | "checkbox", placeholder?: string, wide?: boolean,
 *   options?: () => [string, string][], get: (entry: any) => string, set: (entry: any, value: string) => void }}
 * EntryField What a list consists of. `open` gives what fields work on, where an entry is no object; `paste` makes
 * entries of a text with several lines.
 * @typedef {{ one: string, fields: EntryField[], make: () => any, open?: (entry: any) => any,
 *   close?: (opened: any) => any, paste?: (text: string) => any[] }} EntryKind
 * @typedef {{ id: number, entry: any, first: string[], now: string[] }} Row
 */

let lastId = 0;

/** @param {EntryKind} kind @param {any} [entry] @returns {Row} */
function makeRow(kind, entry) {
  const opened = entry === undefined ? kind.make() : (kind.open?.(entry) ?? entry);
  const first = kind.fields.map((field) => field.get(opened));
  return { id: ++lastId, entry, first, now: [...first] };
}

/** @param {EntryKind} kind @param {any[] | null | undefined} entries */
export const rowsOf = (kind, entries) => (entries ?? []).map((entry) => makeRow(kind, entry));

/**
 * The entry that a row stands for; nothing for a new one that is empty.
 * @param {EntryKind} kind @param {Row} row
 */
function entryOf(kind, { entry, first, now }) {
  const isTouched = now.some((value, i) => value !== first[i]);
  if (!isTouched) return entry;
  const opened = entry === undefined ? kind.make() : structuredClone(kind.open?.(entry) ?? entry);
  kind.fields.forEach((field, i) => {
    if (now[i] !== first[i]) field.set(opened, likeBefore(now[i], first[i]));
  });
  return kind.close?.(opened) ?? opened;
}

/**
 * Browsers know one kind of line end only: a text that had the other one gets it back.
 * @param {string} text @param {string} before
 */
export function likeBefore(text, before) {
  const hadOthers = before.includes("\r\n") && !/(^|[^\r])\n/.test(before);
  return hadOthers ? text.replace(/\r?\n/g, "\r\n") : text;
}

/** @param {EntryKind} kind @param {Row[]} rows */
export const entriesOf = (kind, rows) => rows.map((row) => entryOf(kind, row)).filter((entry) => entry !== undefined);

/**
 * Whether rows still are what they were made of.
 * @param {EntryKind} kind @param {Row[]} rows @param {any[] | null | undefined} entries
 */
export function areUntouched(kind, rows, entries) {
  const now = entriesOf(kind, rows);
  return now.length === (entries ?? []).length && now.every((entry, i) => entry === entries?.[i]);
}

/**
 * A list that can be changed. Its rows are in `ui[name]`.
 * @param {string} title @param {string} name @param {EntryKind} kind @param {string} [hint]
 */
export function entryList(title, name, kind, hint) {
  const rows = /** @type {Row[]} */ (ui[name] ?? []);
  const add = () => {
    setUi({ [name]: [...rows, makeRow(kind)] });
    const field = `[name="${name}-${rows.length}-${kind.fields[0].name}"]`;
    requestAnimationFrame(() => /** @type {HTMLElement | null} */ (document.querySelector(field))?.focus());
  };
  return h(
    "fieldset",
    { key: `list-${name}`, class: `entries ${name}` },
    h("legend", null, title),
    rows.map((row, i) => rowFields(row, i, name, kind)),
    h(
      "div",
      { key: "add", class: "entries-end" },
      button(`Add ${kind.one}`, add, { kind: "small" }),
      hint && h("span", { class: "hint" }, hint),
    ),
  );
}

/** @param {Row} row @param {number} i @param {string} name @param {EntryKind} kind */
function rowFields(row, i, name, kind) {
  const rows = /** @type {Row[]} */ (ui[name]);
  const remove = () => setUi({ [name]: rows.filter((other) => other !== row) });
  return h(
    "div",
    { key: `row-${row.id}`, class: "entry" },
    kind.fields.map((field, at) => entryInput(row, at, `${name}-${i}-${field.name}`, field, paster(row, name, kind))),
    button("×", remove, { kind: "small plain", title: `Remove this ${kind.one}` }),
  );
}

/**
 * Several lines that are pasted into an empty row become a row each.
 * @param {Row} row @param {string} name @param {EntryKind} kind
 */
const paster = (row, name, kind) => (/** @type {ClipboardEvent} */ event) => {
  const text = event.clipboardData?.getData("text/plain") ?? "";
  if (!kind.paste || row.now.some(Boolean) || !/[\n=]/.test(text.trim())) return;
  event.preventDefault();
  const added = kind.paste(text).map((entry) => makeRow(kind, entry));
  const rows = /** @type {Row[]} */ (ui[name]);
  setUi({ [name]: rows.flatMap((other) => (other === row ? added : [other])) });
};

/**
 * @param {Row} row @param {number} at @param {string} name @param {EntryField} field
 * @param {(event: ClipboardEvent) => void} onpaste
 */
function entryInput(row, at, name, field, onpaste) {
  const value = row.now[at];
  const oninput = (/** @type {any} */ { target }) => {
    row.now[at] = target.type === "checkbox" ? (target.checked ? "yes" : "") : target.value;
    setUi({});
  };
  const common = {
    key: field.name,
    name,
    "aria-label": field.label,
    title: field.label,
    class: `entry-${field.name} ${field.wide ? "is-wide" : ""}`,
    oninput,
  };
  if (field.tag === "checkbox")
    return h(
      "label",
      { key: field.name, class: "check-line" },
      h("input", { ...common, type: "checkbox", checked: Boolean(value) }),
      field.label,
    );
  if (field.tag === "select") {
    const options = field.options?.() ?? [];
    if (!options.some(([known]) => known === value)) options.unshift([value, value || `${field.label} …`]);
    return h(
      "select",
      common,
      options.map(([known, text]) => h("option", { key: known, value: known, selected: known === value }, text)),
    );
  }
  const lines = Math.min(value.split("\n").length, 8);
  return h(field.tag === "lines" ? "textarea" : "input", {
    ...common,
    autocomplete: "off",
    spellcheck: "false",
    placeholder: field.placeholder ?? field.label,
    value,
    ...(field.tag === "lines" && { rows: lines }),
    ...(at === 0 && { onpaste }),
  });
}
