/**
 * Tables of any length, with sorting and keyboard navigation.
 * @module
 */

import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { emptyMessage } from "./ui.js";

/** @typedef {{ by: number, down: boolean, top: number, height: number }} TableState */

/**
 * How a table was sorted and scrolled, by its name.
 * @type {Map<string, TableState>}
 */
const tableStates = new Map();

/** On a phone, a row of a long table has two lines. */
const phone = matchMedia("(max-width: 48rem)");
phone.addEventListener("change", redraw);
const rowHeight = () => (phone.matches ? 64 : 44);

/**
 * A table of any length: only rows that are seen are there. Sorted by a click on a column's name.
 * @template T
 * @param {{ name: string, rows: T[], columns: Column<T>[], id: (row: T) => string, open?: (row: T) => string,
 *   none?: Child, sort?: number, down?: boolean, rowClass?: (row: T) => string }} of
 */
export function table(of) {
  const { name, rows, columns, id, open } = of;
  const state = tableStates.get(name) ?? { by: of.sort ?? 0, down: of.down ?? false, top: 0, height: 900 };
  tableStates.set(name, state);
  if (!rows.length) return of.none ?? emptyMessage("Nothing to show.");
  const sorted = sortRows(rows, columns, state);
  const isLong = rows.length > 100;
  const height = rowHeight();
  const first = isLong ? Math.max(0, Math.floor(state.top / height) - 10) : 0;
  const last = isLong ? Math.min(sorted.length, first + Math.ceil(state.height / height) + 20) : sorted.length;
  const tableRow = (/** @type {T} */ item, /** @type {number} */ i) =>
    h(
      "div",
      {
        key: id(item),
        role: "row",
        class: `row ${of.rowClass?.(item) ?? ""}`,
        "aria-rowindex": first + i + 2,
        onclick: open && ((/** @type {MouseEvent} */ event) => openRow(event, open(item))),
      },
      columns.map((column, i) =>
        h("div", { key: i, role: "cell", class: cellClass(column), "data-name": column.name }, column.cell(item)),
      ),
    );
  const watchScrolling = (/** @type {HTMLElement} */ element) => followScrolling(element, state);
  return h(
    "div",
    {
      key: name,
      class: `table ${isLong ? "is-long" : "is-short"}`,
      role: "table",
      "aria-rowcount": rows.length + 1,
      style: {
        "--columns": columns.map(track).join(" "),
        "--row": `${height}px`,
        "--below": secondLine(columns),
      },
      onkeydown: moveBetweenRows,
    },
    h(
      "div",
      { role: "row", class: "head" },
      columns.map((column, i) => columnHead(column, i, state)),
    ),
    isLong && h("div", { key: "watch", class: "watch", "aria-hidden": "true", mount: watchScrolling }),
    h(
      "div",
      {
        key: "body",
        role: "rowgroup",
        style: {
          "padding-top": `${first * height}px`,
          "padding-bottom": `${(sorted.length - last) * height}px`,
        },
      },
      sorted.slice(first, last).map(tableRow),
    ),
  );
}

/**
 * @template T
 * @param {T[]} rows @param {Column<T>[]} columns @param {TableState} state
 */
function sortRows(rows, columns, state) {
  const by = columns[state.by]?.by;
  const sorted = rows.slice();
  if (by) sorted.sort((a, b) => compare(by(a), by(b)));
  if (state.down) sorted.reverse();
  return sorted;
}

/**
 * Widths of the cells that are below the first, where a row has two lines.
 * @param {Column<any>[]} columns
 */
function secondLine(columns) {
  const below = columns.slice(1).filter((column) => column.name);
  return below.map((column) => (column.wide ? "minmax(0, auto)" : "fit-content(9rem)")).join(" ") || "auto";
}

/** @param {Column<any>} column */
const cellClass = (column) => (!column.name ? "actions" : column.right ? "right" : "");

/**
 * The grid track of a column. Buttons keep their width, and the other columns shrink until the table fits.
 * @param {Column<any>} column @param {number} i
 */
const track = ({ name, width = "1fr" }, i) => (name ? `minmax(${i ? "3rem" : "7rem"}, ${width})` : width);

/**
 * The name of a column. A click on it sorts by the column, and another one turns the order round.
 * @param {Column<any>} column @param {number} i @param {TableState} state
 */
function columnHead(column, i, state) {
  const sort = () => {
    state.down = state.by === i && !state.down;
    state.by = i;
    redraw();
  };
  return h(
    "div",
    {
      key: column.name || i,
      role: "columnheader",
      class: cellClass(column),
      "aria-sort": column.by && state.by === i ? (state.down ? "descending" : "ascending") : undefined,
    },
    column.by ? h("button", { type: "button", onclick: sort }, column.name) : column.name,
  );
}

/**
 * Notes which rows of a long table are seen.
 * @param {HTMLElement} element at the table's beginning @param {TableState} state
 */
function followScrolling(element, state) {
  const scroll = () => {
    const top = -element.getBoundingClientRect().top;
    if (Math.abs(top - state.top) < rowHeight() * 4) return;
    state.top = top;
    state.height = innerHeight;
    redraw();
  };
  addEventListener("scroll", scroll, { passive: true });
  return { end: () => removeEventListener("scroll", scroll) };
}

/** @param {string | number} one @param {string | number} other */
function compare(one, other) {
  if (typeof one === "number" && typeof other === "number") return one - other;
  return String(one).localeCompare(String(other), undefined, { numeric: true });
}

/**
 * A click anywhere in a row opens it, unless something in it was meant.
 * @param {MouseEvent} event @param {string} to
 */
function openRow(event, to) {
  const at = /** @type {HTMLElement} */ (event.target);
  if (at.closest("a, button, input") || String(getSelection())) return;
  location.hash = to;
}

/**
 * Up and down go from row to row.
 * @param {KeyboardEvent} event
 */
function moveBetweenRows(event) {
  const step =
    event.key === "ArrowDown" ? "nextElementSibling" : event.key === "ArrowUp" ? "previousElementSibling" : null;
  const row = /** @type {HTMLElement} */ (event.target).closest('[role="row"]');
  const next = step && row?.[step]?.querySelector("a, button");
  if (!next) return;
  event.preventDefault();
  /** @type {HTMLElement} */ (next).focus();
}
