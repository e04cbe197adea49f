/**
 * Containers and images of one node.
 * @module
 */

import { prune, removeObject } from "./actions.js";
import { cachedGet } from "./cache.js";
import { runContainer } from "./container-form.js";
import { h } from "./dom.js";
import { byteSize, imageName, plural, shortId } from "./format.js";
import { canReach, enginePath, swarm } from "./live.js";
import { containerLoad, loadColumns } from "./metrics.js";
import { hostNameById, taskName } from "./swarm.js";
import { table } from "./table.js";
import { badge, emptyMessage, link, matchesSearch, operatorButton, searchField, setUi, timeElement, ui } from "./ui.js";

/**
 * A container's display name. Task containers use the task's name.
 * @param {any} container
 */
export function containerName(container) {
  const id = container.Labels?.["com.docker.swarm.task.id"] ?? container.Config?.Labels?.["com.docker.swarm.task.id"];
  const task = swarm.tasks.get(id);
  if (task) return taskName(task);
  const name = (container.Names?.[0] ?? container.Name ?? shortId(container.Id ?? "")).replace(/^\//, "");
  return id ? name.replace(`.${id}`, "") : name;
}

/** @param {string} state @param {string} [health] */
export const stateBadge = (state, health) => {
  const tone =
    state === "running"
      ? health === "unhealthy"
        ? "bad"
        : "good"
      : /paused|restarting|created/.test(state)
        ? "soon"
        : state === "dead"
          ? "bad"
          : "past";
  return badge(tone, health && health !== "healthy" && health !== "none" ? health : state);
};

/** @param {string} node */
export function containersTable(node) {
  const engine = enginePath(node);
  const { data, error } = cachedGet("/containers/json?all=1", ["container"], engine);
  if (error) return emptyMessage(error);
  if (!data) return emptyMessage("…");
  const place = node || "-";
  const rows = data.filter((/** @type {any} */ item) => matchesSearch(containerName(item), item.Image));
  return table({
    name: `containers-${node}`,
    rows,
    id: (row) => row.Id,
    open: (row) => `#/containers/${place}/${row.Id}`,
    rowClass: (row) => (row.State === "exited" ? "is-past" : ""),
    none: emptyMessage("No containers."),
    columns: [
      {
        name: "Container",
        width: "minmax(9rem, 2fr)",
        by: containerName,
        cell: (row) => link(`#/containers/${place}/${row.Id}`, containerName(row)),
      },
      {
        name: "State",
        width: "7rem",
        by: (row) => row.State,
        cell: (row) =>
          stateBadge(row.State, /\((un)?healthy|starting\)/.exec(row.Status ?? "")?.[0].replace(/[()]/g, "")),
      },
      {
        name: "Image",
        width: "minmax(8rem, 2fr)",
        wide: true,
        by: (row) => imageName(row.Image),
        cell: (row) => h("code", null, imageName(row.Image)),
      },
      ...loadColumns((/** @type {any} */ row) => containerLoad(engine, row.Id)),
      {
        name: "Status",
        width: "minmax(8rem, 1fr)",
        wide: true,
        by: (row) => row.Created,
        cell: (row) => h("span", { class: "quiet" }, row.Status),
      },
    ],
  });
}

/** @param {string} node */
export function imagesTable(node) {
  const engine = enginePath(node);
  const { data, error } = cachedGet("/images/json", ["image"], engine);
  if (error) return emptyMessage(error);
  if (!data) return emptyMessage("…");
  const name = (/** @type {any} */ item) =>
    item.RepoTags?.[0] ?? item.RepoDigests?.[0]?.split("@")[0] ?? shortId(item.Id);
  const rows = data.filter((/** @type {any} */ item) => matchesSearch(name(item)));
  const total = data.reduce((/** @type {number} */ sum, /** @type {any} */ item) => sum + item.Size, 0);
  return [
    h(
      "div",
      { key: "bar", class: "bar" },
      h("p", { class: "way" }, `${plural(rows.length, "image")}, ${byteSize(total)}`),
      operatorButton("Remove unused", () => prune(engine, "images"), { kind: "small" }),
    ),
    table({
      name: `images-${node}`,
      rows,
      id: (row) => row.Id,
      none: emptyMessage("No images."),
      columns: [
        { name: "Image", width: "minmax(9rem, 3fr)", by: name, cell: (row) => h("code", null, name(row)) },
        { name: "Size", width: "6rem", by: (row) => row.Size, cell: (row) => byteSize(row.Size) },
        {
          name: "Created",
          width: "8rem",
          wide: true,
          by: (row) => row.Created,
          cell: (row) => timeElement(row.Created * 1000),
        },
        {
          name: "",
          width: "6rem",
          right: true,
          cell: (row) =>
            operatorButton(
              "Remove",
              () =>
                removeObject(
                  "image",
                  name(row),
                  `${engine}/images/${encodeURIComponent(row.RepoTags?.[0] ?? row.Id)}`,
                  "",
                  "Nodes pull it again when a task needs it.",
                ),
              { kind: "small plain" },
            ),
        },
      ],
    }),
  ];
}

/** The containers of one node, chosen among the reachable ones. */
export function containersView() {
  const nodes = [...swarm.nodes.values()].filter((node) => canReach(node.ID) && node.Status.State === "ready");
  const chosen = ui.node ?? swarm.info?.Swarm?.NodeID ?? "";
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "Containers"),
      searchField("containers"),
      operatorButton("Run a container", () => runContainer(enginePath(chosen), chosen), { kind: "main" }),
      nodes.length > 1 &&
        h(
          "select",
          { "aria-label": "Node", onchange: (/** @type {any} */ event) => setUi({ node: event.target.value }) },
          nodes.map((node) =>
            h("option", { key: node.ID, value: node.ID, selected: node.ID === chosen }, hostNameById(node.ID)),
          ),
        ),
    ),
    containersTable(chosen),
  ];
}
