/**
 * The volumes of one node, and the replicated volumes of a service.
 * @module
 */

import { removeObject } from "./actions.js";
import { cachedGet, recentGet } from "./cache.js";
import { h } from "./dom.js";
import { parseTime, shortId } from "./format.js";
import { iconFor } from "./icons.js";
import { canReach, enginePath, ownNodeId, swarm } from "./live.js";
import { pageTitle, serviceLinks, servicesMounting } from "./objects.js";
import { isUnsupported } from "./route.js";
import { hostNameById } from "./swarm.js";
import { table } from "./table.js";
import { emptyMessage, link, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";
import { backupsHref } from "./volume-backup.js";
import { openNewVolume } from "./volume-form.js";
import { replicasState, isReplicated } from "./volume-replicas.js";

const POLL_SECONDS = 3;

/**
 * Chooses the node whose own objects are shown, if several are reachable.
 * @param {string} chosen
 */
function nodeSelect(chosen) {
  const nodes = [...swarm.nodes.values()].filter((node) => canReach(node.ID) && node.Status.State === "ready");
  const choose = (/** @type {any} */ event) => setUi({ node: event.target.value });
  return (
    nodes.length > 1 &&
    h(
      "select",
      { "aria-label": "Node", onchange: choose },
      nodes.map((node) =>
        h("option", { key: node.ID, value: node.ID, selected: node.ID === chosen }, hostNameById(node.ID)),
      ),
    )
  );
}

/** @param {string} node The one in the address, if any. */
export function volumesView(node) {
  const chosen = ui.node ?? (node || ownNodeId());
  const engine = enginePath(chosen);
  const { data, placeholder } = cachedGet("/volumes", ["volume"], engine);
  if (!data) return [pageTitle("Volumes", "volumes"), emptyMessage(placeholder)];
  const anyReplicated = (data.Volumes ?? []).some(isReplicated);
  // No event reports the progress of replication.
  if (anyReplicated) recentGet("/volumes", engine, POLL_SECONDS);
  const rows = (data.Volumes ?? []).filter((/** @type {any} */ volume) => matchesSearch(volume.Name));
  const name = (/** @type {any} */ item) => (item.Name.length === 64 ? shortId(item.Name) : item.Name);
  const create = () => openNewVolume(engine);
  return [
    pageTitle("Volumes", "volumes", nodeSelect(chosen), operatorButton("New volume", create, { kind: "main" })),
    swarm.nodes.size > 1 &&
      h(
        "p",
        { class: "quiet" },
        `Volumes of ${hostNameById(chosen)}: each node has its own${anyReplicated ? ", except for replicated volumes" : ""}.`,
      ),
    table({
      name: "volumes",
      rows,
      id: (row) => row.Name,
      none: emptyMessage("No volumes."),
      columns: [
        {
          name: "Name",
          width: "2fr",
          by: (row) => row.Name,
          cell: (row) => h("span", { title: row.Name }, name(row)),
        },
        { name: "Driver", width: "6rem", wide: true, by: (row) => row.Driver, cell: (row) => row.Driver },
        {
          name: "Services",
          width: "1fr",
          wide: true,
          cell: (row) => serviceLinks(servicesMounting(row.Name)),
        },
        {
          name: "Created",
          width: "8rem",
          by: (row) => row.CreatedAt ?? "",
          cell: (row) => timeElement(parseTime(row.CreatedAt)),
        },
        ...(anyReplicated ? [{ name: "Replicas", width: "3fr", cell: replicasState }] : []),
        {
          name: "",
          width: "10.5rem",
          cell: (row) => [
            !isUnsupported("backups") &&
              h("a", { class: "button small plain", href: backupsHref(row, chosen) }, "Backups"),
            operatorButton(
              "Remove",
              () =>
                removeObject(
                  "volume",
                  name(row),
                  `${engine}/volumes/${encodeURIComponent(row.Name)}`,
                  "",
                  "Its data is deleted permanently.",
                ),
              { kind: "small plain" },
            ),
          ],
        },
      ],
    }),
  ];
}

/** @param {any} service */
export function serviceVolumes(service) {
  /** @type {any[]} */
  const mounts = service.Spec.TaskTemplate.ContainerSpec?.Mounts ?? [];
  if (!mounts.some((mount) => mount.Type === "volume")) return null;
  /** @type {any[]} */
  const all = recentGet("/volumes", "", POLL_SECONDS).data?.Volumes ?? [];
  const lines = all
    .filter((volume) => isReplicated(volume) && mounts.some((mount) => mount.Source === volume.Name))
    .map((volume) => [
      h(
        "p",
        null,
        iconFor("Volumes"),
        `${volume.Name} `,
        replicasState(volume),
        link(backupsHref(volume, ""), "Backups"),
      ),
      volume.Status?.NoFailover && h("p", { class: "hint" }, volume.Status.NoFailover),
    ]);
  return (
    lines.length > 0 && h("section", { key: "volumes", class: "names", "aria-label": "Replicated volumes" }, lines)
  );
}
