/**
 * Nodes: the list, and one with its tasks, containers and images.
 * @module
 */

import { get } from "./api.js";
import { runContainer } from "./container-form.js";
import { containersTable } from "./containers.js";
import { attempt, copyable, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { byteSize, parseTime, plural } from "./format.js";
import { nodeHistory } from "./history.js";
import { imagesTable } from "./images.js";
import { canReach, enginePath, isActive, isManager, ownNodeId, swarm } from "./live.js";
import { hostCharts } from "./metrics.js";
import { changeRole, editLabels, removeNode, setAvailability } from "./node-actions.js";
import { pathsTab } from "./node-paths.js";
import { nodeLoad } from "./overview.js";
import { problemsOf } from "./problems.js";
import { initSwarm } from "./swarm-forms.js";
import { hostName, nodesInOrder } from "./swarm.js";
import { table } from "./table.js";
import { tasksTable } from "./tasks.js";
import {
  adminButton,
  badge,
  button,
  card,
  emptyMessage,
  facts,
  link,
  matchesSearch,
  operatorButton,
  searchField,
  tabs,
  timeElement,
} from "./ui.js";

/** @param {any} node */
function nodeStateBadge(node) {
  if (node.Status.State !== "ready") return badge("bad", node.Status.State);
  const words = /** @type {{ [availability: string]: string }} */ ({ drain: "drained", pause: "paused" });
  const word = words[node.Spec.Availability];
  return word ? badge("soon", word) : badge("good", "ready");
}

/** @param {any} node */
const nodeRole = (node) => (node.ManagerStatus?.Leader ? "leader" : node.Spec.Role);

export function nodesView() {
  const rows = nodesInOrder().filter((node) => matchesSearch(hostName(node), node.Status.Addr ?? ""));
  const count = (/** @type {any} */ node) => [...(swarm.tasksByNode.get(node.ID) ?? [])].filter(isActive).length;
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "Nodes"),
      searchField("nodes"),
      button("History", () => openDialog({ title: "Outages and elections", wide: true, content: nodeHistory })),
      adminButton("Add a node", showJoinCommands, { kind: "main" }),
    ),
    table({
      name: "nodes",
      rows,
      id: (node) => node.ID,
      open: (node) => `#/nodes/${node.ID}`,
      none: emptyMessage("No matching nodes."),
      columns: [
        {
          name: "Name",
          width: "2fr",
          by: hostName,
          cell: (node) => [
            link(`#/nodes/${node.ID}`, hostName(node)),
            node.ID === ownNodeId() && h("span", { class: "quiet" }, " (this node)"),
          ],
        },
        { name: "State", width: "6.5rem", by: (node) => node.Status.State, cell: nodeStateBadge },
        { name: "Role", width: "6.5rem", by: nodeRole, cell: nodeRole },
        { name: "Tasks", width: "5rem", wide: true, by: count, cell: count },
        {
          name: "Address",
          width: "1fr",
          wide: true,
          by: (node) => node.Status.Addr ?? "",
          cell: (node) => h("code", null, node.Status.Addr),
        },
        {
          name: "Engine",
          width: "1fr",
          wide: true,
          by: (node) => node.Description?.Engine?.EngineVersion ?? "",
          cell: (node) => node.Description?.Engine?.EngineVersion,
        },
      ],
    }),
  ];
}

/** How another host joins. */
async function showJoinCommands() {
  await attempt(async () => {
    const { JoinTokens: tokens } = await get("/swarm");
    const address =
      swarm.info.Swarm.RemoteManagers?.find((/** @type {any} */ manager) => manager.NodeID === ownNodeId())?.Addr ??
      swarm.info.Swarm.NodeAddr;
    const line = (/** @type {string} */ token) => copyable(`skep swarm join --token ${token} ${address}`);
    openDialog({
      title: "Add a node",
      wide: true,
      content: () => [
        h("p", null, "Run this on the new host, with the skep or Docker daemon running. To join as a worker:"),
        line(tokens.Worker),
        h("p", null, "To join as a manager:"),
        line(tokens.Manager),
        h("p", null, "For a server that has only SSH, run this on your own machine. It also installs skep:"),
        copyable("skep node add ssh://root@HOST"),
      ],
    });
  }, "");
}

/** @param {string} id @param {string} part */
export function nodeView(id, part) {
  const node = swarm.nodes.get(id) ?? [...swarm.nodes.values()].find((node) => hostName(node) === id);
  if (!node)
    return [
      h("header", { class: "title" }, h("h1", null, "Node")),
      emptyMessage("This node no longer exists.", link("#/nodes", "All nodes")),
    ];
  const host = hostName(node);
  const availability = node.Spec.Availability;
  const base = `#/nodes/${node.ID}`;
  const unreachable = () =>
    emptyMessage(
      `${host} runs an engine that cannot be reached through this node.`,
      h(
        "p",
        { class: "quiet" },
        "Open a separate dashboard for it: ",
        h("code", null, `skep -H ssh://${host} dashboard`),
      ),
    );
  const parts = /** @type {{ [part: string]: () => Child }} */ ({
    "": () => tasksTable([...(swarm.tasksByNode.get(node.ID) ?? [])].filter(isActive), `node-${node.ID}`, false),
    containers: () => (canReach(node.ID) ? containersTable(node.ID) : unreachable()),
    images: () => (canReach(node.ID) ? imagesTable([node.ID]) : unreachable()),
    paths: () => pathsTab(node.ID),
    host: () => hostDetails(node),
  });
  return [
    h(
      "header",
      { class: "title" },
      h(
        "div",
        { class: "title-text" },
        h("p", { class: "way" }, link("#/nodes", "Nodes")),
        h("h1", null, host, nodeStateBadge(node)),
        h(
          "p",
          { class: "quiet" },
          [nodeRole(node), node.Status.Addr, `engine ${node.Description?.Engine?.EngineVersion ?? "unknown"}`]
            .filter(Boolean)
            .join(" · "),
        ),
      ),
      h(
        "div",
        { class: "buttons" },
        availability === "active"
          ? adminButton("Drain", () => setAvailability(node, "drain"), { kind: "main" })
          : adminButton("Activate", () => setAvailability(node, "active"), { kind: "main" }),
        availability === "active" && adminButton("Pause", () => setAvailability(node, "pause")),
        adminButton(node.Spec.Role === "manager" ? "Demote" : "Promote", () => changeRole(node)),
        adminButton("Labels", () => editLabels(node)),
        node.Spec.Role !== "manager" && adminButton("Remove", () => removeNode(node), { kind: "plain bad" }),
      ),
    ),
    nodeLoad(node),
    problemsOf(node.ID),
    tabs(base, part, [
      ["", "Tasks"],
      ["containers", "Containers"],
      ["images", "Images"],
      ["paths", "Paths"],
      ["host", "Host"],
    ]),
    (parts[part] ?? parts[""])(),
  ];
}

/** @param {any} node */
function hostDetails(node) {
  const { Platform: platform = {}, Resources: has = {}, Engine: engine = {} } = node.Description ?? {};
  return h(
    "div",
    { class: "cards" },
    canReach(node.ID) && hostCharts(enginePath(node.ID)),
    card(
      "Host",
      facts([
        ["Platform", `${platform.OS ?? ""}/${platform.Architecture ?? ""}`],
        ["CPUs", has.NanoCPUs ? has.NanoCPUs / 1e9 : ""],
        ["Memory", has.MemoryBytes ? byteSize(has.MemoryBytes) : ""],
        ["Engine", engine.EngineVersion],
        ["Joined", timeElement(parseTime(node.CreatedAt))],
        ["ID", h("code", null, node.ID)],
      ]),
    ),
    card(
      "Labels",
      Object.keys(node.Spec.Labels ?? {}).length
        ? h(
            "ul",
            { class: "lines" },
            Object.entries(node.Spec.Labels).map(([name, value]) =>
              h("li", { key: name }, h("code", null, value ? `${name}=${value}` : name)),
            ),
          )
        : h("p", { class: "quiet" }, "None."),
      adminButton("Edit", () => editLabels(node), { kind: "small" }),
    ),
  );
}

/** This host, where it belongs to no swarm. */
export function hostView() {
  const info = swarm.info;
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, info.Name),
      h(
        "p",
        { class: "quiet" },
        `${plural(info.ContainersRunning, "container")} running · engine ${info.ServerVersion}`,
      ),
      info.Swarm?.LocalNodeState === "inactive" && adminButton("Create a swarm", initSwarm),
      operatorButton("Run a container", () => runContainer("", ""), { kind: "main" }),
    ),
    !isManager() &&
      info.Swarm?.LocalNodeState === "active" &&
      h("p", { class: "note" }, "This node is a worker. Open the dashboard on a manager to see the swarm."),
    hostCharts(""),
    containersTable(""),
  ];
}
