/**
 * What happened in the last hour.
 * @module
 */

import { h } from "./dom.js";
import { shortId } from "./format.js";
import { swarm } from "./live.js";
import { pageTitle } from "./objects.js";
import { table } from "./table.js";
import { emptyMessage, matchesSearch, timeElement } from "./ui.js";

/**
 * The informative attributes of an event, other than its name.
 * @param {any} event
 */
function eventDetails(event) {
  const attributes = Object.entries(event.Actor?.Attributes ?? {}).filter(([name]) =>
    /\.(old|new)$|^(exitCode|image|container|signal)$/.test(name),
  );
  return attributes.map(([name, value]) => `${name.replace(".", " ")}: ${value}`).join(", ");
}

export function eventsView() {
  const rows = swarm.events
    .map((event, i) => ({ ...event, key: `${event.timeNano}${i}` }))
    .filter((event) =>
      matchesSearch(event.Type, event.Action, event.Actor?.Attributes?.name ?? "", event.Actor?.ID ?? ""),
    );
  return [
    pageTitle("Events", "events"),
    h("p", { class: "quiet" }, "Events that this engine reported in the last hour."),
    table({
      name: "events",
      rows,
      id: (event) => event.key,
      none: emptyMessage("No events."),
      down: true,
      columns: [
        { name: "Time", width: "8rem", by: (event) => event.timeNano, cell: (event) => timeElement(event.time * 1000) },
        {
          name: "Event",
          width: "1fr",
          by: (event) => `${event.Type} ${event.Action}`,
          cell: (event) => `${event.Type} ${event.Action}`,
        },
        {
          name: "Name",
          width: "1fr",
          by: (event) => event.Actor?.Attributes?.name ?? "",
          cell: (event) =>
            event.Actor?.Attributes?.name?.replace(/^sha256:.*/, shortId) || shortId(event.Actor?.ID ?? ""),
        },
        {
          name: "Details",
          width: "2fr",
          wide: true,
          cell: (event) => h("span", { class: "why quiet" }, eventDetails(event)),
        },
      ],
    }),
  ];
}
