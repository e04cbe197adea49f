/**
 * Past failures of a service, and outages and elections of nodes. Times are seconds since 1970.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { dateText } from "./format.js";
import { table } from "./table.js";
import { card, emptyMessage } from "./ui.js";

/** @typedef {{ First: number, Last: number, Count: number, Cause: string, Node: string, Output: string }} Failure */
/** @typedef {{ Time: number, Node: string, Event: string }} NodeEvent */

/** No event reports a new entry. */
const POLL_SECONDS = 5;

/** @param {any} service */
export function failuresTab(service) {
  const { data, placeholder } = recentGet(`/services/${service.ID}/failures`, "", POLL_SECONDS);
  if (!data?.length) return emptyMessage(data ? "No failures are recorded." : placeholder);
  return /** @type {Failure[]} */ (data).map((failure) =>
    card(
      `${dateText(failure.First * 1000)} on ${failure.Node}`,
      h(
        "p",
        null,
        failure.Cause,
        failure.Count > 1 && ` (${failure.Count} times, until ${dateText(failure.Last * 1000)})`,
      ),
      failure.Output && h("pre", { class: "said" }, failure.Output),
    ),
  );
}

export function nodeHistory() {
  const { data, placeholder } = recentGet("/history", "", POLL_SECONDS);
  if (!data) return emptyMessage(placeholder);
  const rows = /** @type {NodeEvent[]} */ (data);
  return table({
    name: "node-history",
    rows,
    id: (event) => String(rows.indexOf(event)),
    down: true,
    none: "No outages or elections are recorded.",
    columns: [
      { name: "Time", cell: (event) => dateText(event.Time * 1000), by: (event) => -rows.indexOf(event) },
      { name: "Node", cell: (event) => event.Node },
      { name: "Event", cell: (event) => event.Event },
    ],
  });
}
