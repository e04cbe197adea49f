/**
 * The volumes of one node or of all, and the replicated volumes of a service.
 * @module
 */

import { removeObject } from "./actions.js";
import { allVolumes, placeOf } from "./backups.js";
import { cachedGet, recentGet } from "./cache.js";
import { h } from "./dom.js";
import { parseTime, shortId } from "./format.js";
import { iconFor } from "./icons.js";
import { canReach, enginePath, ownNodeId, swarm } from "./live.js";
import { pageTitle, serviceLinks, servicesMounting } from "./objects.js";
import { emptyText } from "./requests.js";
import { isUnsupported } from "./route.js";
import { hostNameById } from "./swarm.js";
import { table } from "./table.js";
import { button, emptyMessage, link, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";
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
  if (ui.allNodes) return allNodesView();
  const chosen = ui.node ?? (node || ownNodeId());
  const engine = enginePath(chosen);
  const { data, placeholder } = cachedGet("/volumes", ["volume"], engine);
  if (!data) return [pageTitle("Volumes", "volumes"), emptyMessage(placeholder)];
  const anyReplicated = (data.Volumes ?? []).some(isReplicated);
  // No event reports the progress of replication.
  if (anyReplicated) recentGet("/volumes", engine, POLL_SECONDS);
  const rows = (data.Volumes ?? []).map((/** @type {any} */ volume) => ({ ...volume, node: chosen }));
  const create = () => openNewVolume(engine);
  return [
    pageTitle(
      "Volumes",
      "volumes",
      nodeSelect(chosen),
      scopeButton(),
      operatorButton("New volume", create, { kind: "main" }),
    ),
    swarm.nodes.size > 1 &&
      h(
        "p",
        { class: "quiet" },
        `Volumes of ${hostNameById(chosen)}: each node has its own${anyReplicated ? ", except for replicated volumes" : ""}.`,
      ),
    volumesTable(rows, "No volumes."),
  ];
}

const scopeButton = () =>
  swarm.nodes.size > 1 &&
  swarm.canReachOthers &&
  button(ui.allNodes ? "Show one node" : "Show all nodes", () => setUi({ allNodes: !ui.allNodes }));

function allNodesView() {
  const { answers, volumes } = allVolumes();
  const missing = [...swarm.nodes.keys()].filter((id) => !answers.some(({ node }) => node === id));
  return [
    pageTitle("Volumes", "volumes", scopeButton()),
    missing.length > 0 && h("p", { class: "hint" }, `No data from ${missing.map(hostNameById).join(", ")}: not ready.`),
    volumesTable(volumes, emptyText(answers, "No volumes.")),
  ];
}

/** @param {any[]} volumes Each with its `node`. @param {string} none */
function volumesTable(volumes, none) {
  const rows = volumes.filter((volume) => matchesSearch(volume.Name));
  const anyReplicated = volumes.some(isReplicated);
  const name = (/** @type {any} */ item) => (item.Name.length === 64 ? shortId(item.Name) : item.Name);
  return table({
    name: "volumes",
    rows,
    id: (row) => row.node + row.Name,
    none: emptyMessage(none),
    columns: [
      {
        name: "Name",
        width: "2fr",
        by: (row) => row.Name,
        cell: (row) => h("span", { title: row.Name }, name(row)),
      },
      ...(ui.allNodes ? [{ name: "Node", by: placeOf, cell: placeOf }] : []),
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
            h("a", { class: "button small plain", href: backupsHref(row, row.node) }, "Backups"),
          operatorButton(
            "Remove",
            () =>
              removeObject(
                "volume",
                name(row),
                `${enginePath(row.node)}/volumes/${encodeURIComponent(row.Name)}`,
                "",
                "Its data is deleted permanently.",
              ),
            { kind: "small plain" },
          ),
        ],
      },
    ],
  });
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
