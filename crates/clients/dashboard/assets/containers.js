/**
 * Containers of one node.
 * @module
 */

import { cachedGet } from "./cache.js";
import { runContainer } from "./container-form.js";
import { h } from "./dom.js";
import { imageName, shortId } from "./format.js";
import { canReach, enginePath, swarm } from "./live.js";
import { containerLoad, loadColumns } from "./metrics.js";
import { hostNameById, taskName } from "./swarm.js";
import { table } from "./table.js";
import { badge, emptyMessage, link, matchesSearch, operatorButton, searchField, setUi, ui } from "./ui.js";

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
  const { data, placeholder } = cachedGet("/containers/json?all=1", ["container"], engine);
  if (!data) return emptyMessage(placeholder);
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
        width: "2fr",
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
        width: "2fr",
        wide: true,
        by: (row) => imageName(row.Image),
        cell: (row) => h("code", null, imageName(row.Image)),
      },
      ...loadColumns((/** @type {any} */ row) => containerLoad(engine, row.Id)),
      {
        name: "Status",
        width: "3fr",
        wide: true,
        by: (row) => row.Created,
        cell: (row) => h("span", { class: "quiet" }, row.Status),
      },
    ],
  });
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
