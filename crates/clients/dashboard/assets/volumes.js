/**
 * Volumes of one node.
 * @module
 */

import { removeObject } from "./actions.js";
import { cachedGet, recentGet } from "./cache.js";
import { h } from "./dom.js";
import { parseTime, shortId } from "./format.js";
import { canReach, enginePath, ownNodeId, swarm } from "./live.js";
import { pageTitle, serviceLinks, servicesUsing } from "./objects.js";
import { hostNameById } from "./swarm.js";
import { table } from "./table.js";
import { emptyMessage, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";
import { backupButtons, backupState, lastBackup } from "./volume-backup.js";
import { openNewVolume } from "./volume-form.js";
import { replicasState, isReplicated } from "./volume-replicas.js";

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
  const { data, error } = cachedGet("/volumes", ["volume"], engine);
  if (!data) return [pageTitle("Volumes", "volumes"), emptyMessage(error || "…")];
  const anyReplicated = (data.Volumes ?? []).some(isReplicated);
  // No event reports the progress of replication.
  if (anyReplicated) recentGet("/volumes", engine, 2);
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
          width: "minmax(9rem, 2fr)",
          by: (row) => row.Name,
          cell: (row) => h("span", { title: row.Name }, name(row)),
        },
        { name: "Driver", width: "6rem", wide: true, by: (row) => row.Driver, cell: (row) => row.Driver },
        {
          name: "Services",
          width: "minmax(7rem, 1fr)",
          wide: true,
          cell: (row) =>
            serviceLinks(
              servicesUsing(
                (template) => template.ContainerSpec?.Mounts,
                (mount) => mount.Source === row.Name,
              ),
            ),
        },
        {
          name: "Created",
          width: "8rem",
          by: (row) => row.CreatedAt ?? "",
          cell: (row) => timeElement(parseTime(row.CreatedAt)),
        },
        ...(anyReplicated ? [{ name: "Replicas", width: "minmax(23rem, 3fr)", cell: replicasState }] : []),
        { name: "Backup", width: "8rem", by: lastBackup, cell: backupState },
        {
          name: "",
          width: "14rem",
          right: true,
          cell: (row) => [
            backupButtons(row, engine),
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
