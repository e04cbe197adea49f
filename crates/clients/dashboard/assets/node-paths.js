/**
 * The paths from a node to the others in an encrypted swarm.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { table } from "./table.js";
import { badge, emptyMessage } from "./ui.js";

/** @typedef {{ To: string, State: string, Relay: string, RoundTripMicros: number, Reason: string }} NodePath */

/** Each request makes the node test its paths. */
const POLL_SECONDS = 10;

/** @param {NodePath} path */
function stateBadge(path) {
  if (path.State === "relayed") return badge("soon", `relayed by ${path.Relay}`);
  if (path.State === "direct") return badge("good", path.State);
  return badge(path.State === "unreachable" ? "bad" : "soon", path.State);
}

/** @param {NodePath} path */
const roundTrip = (path) => (path.RoundTripMicros ? `${(path.RoundTripMicros / 1000).toFixed(1)} ms` : "");

/** @param {string} nodeId */
export function pathsTab(nodeId) {
  const { data, placeholder } = recentGet(`/nodes/${nodeId}/paths`, "", POLL_SECONDS);
  if (!data) return emptyMessage(placeholder);
  if (data.State === "off")
    return emptyMessage(
      "Traffic between nodes is not encrypted.",
      h("p", { class: "quiet" }, "To turn encryption on, run ", h("code", null, "skep swarm update --encrypt")),
    );
  const summary = data.State === "on" ? "Traffic between nodes is encrypted" : "Encryption is being switched";
  return [
    h("p", { class: "quiet" }, `${summary}. The MTU is ${data.MTU}.`),
    table({
      name: "node-paths",
      rows: /** @type {NodePath[]} */ (data.Paths),
      id: (path) => String(data.Paths.indexOf(path)),
      none: "This node reports no paths.",
      columns: [
        { name: "To", width: "1fr", by: (path) => path.To, cell: (path) => path.To },
        { name: "Path", width: "1fr", by: (path) => path.State, cell: stateBadge },
        { name: "Round trip", width: "7rem", by: (path) => path.RoundTripMicros, cell: roundTrip },
        { name: "Reason", width: "3fr", wide: true, cell: (path) => path.Reason },
      ],
    }),
  ];
}
