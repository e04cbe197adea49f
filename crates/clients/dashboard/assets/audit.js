/**
 * The audit log of all managers.
 * @module
 */

import { requestJson } from "./api.js";
import { h } from "./dom.js";
import { listText } from "./format.js";
import { redraw } from "./redraw.js";
import { button, card, setUi, timeElement, ui } from "./ui.js";

/** @typedef {{ time: number, who: string, from: string, what: string, result: string, manager: string }} AuditEntry */

/** @type {{ entries: AuditEntry[], missing: string[] }} */
let audit = { entries: [], missing: [] };

export async function loadAudit() {
  audit = await requestJson("GET", "/audit");
  redraw();
}

/**
 * The outcome, unless it is plain success.
 * @param {AuditEntry} entry
 */
const outcome = (entry) => (entry.result === "done" ? "" : entry.result);

/** Entries that are shown, until more are asked for. */
const SHORT = 50;

export function auditCard() {
  const { entries, missing } = audit;
  const shown = ui.allAudit ? entries : entries.slice(0, SHORT);
  return card(
    "Audit log",
    missing.length > 0 &&
      h("p", { class: "quiet" }, `${listText(missing)} did not respond: entries recorded there are missing.`),
    h(
      "ul",
      { class: "audit" },
      shown.map((entry, i) =>
        h(
          "li",
          { key: `${entry.time}${entry.manager}${i}` },
          timeElement(entry.time * 1000),
          h(
            "span",
            { title: `from ${entry.from}, at ${entry.manager}` },
            h("b", null, entry.who || "unknown user"),
            entry.result === "refused" ? " was denied: " : " ",
            entry.what,
          ),
          entry.result !== "refused" && outcome(entry) && h("span", { class: "quiet" }, outcome(entry)),
        ),
      ),
    ),
    entries.length > shown.length &&
      button(`Show all ${entries.length}`, () => setUi({ allAudit: true }), { kind: "small" }),
  );
}
