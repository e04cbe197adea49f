/**
 * What can be done to a node: its availability, role and labels, and its end in the swarm.
 * @module
 */

import { effects } from "./actions.js";
import { get, post, remove } from "./api.js";
import { openDialog } from "./dialog.js";
import { listText, plural, shellQuote } from "./format.js";
import { isActive, swarm } from "./live.js";
import { hostName, serviceName } from "./swarm.js";
import { formField, setUi, ui } from "./ui.js";

/**
 * Changes a node.
 * @param {any} node @param {(spec: any) => void} change
 */
async function updateNode(node, change) {
  const now = await get(`/nodes/${node.ID}`);
  const spec = structuredClone(now.Spec);
  change(spec);
  await post(`/nodes/${node.ID}/update?version=${now.Version.Index}`, spec);
}

/** @param {any} node @param {"active" | "pause" | "drain"} availability */
function availabilityEffects(node, availability) {
  const moves = [...(swarm.tasksByNode.get(node.ID) ?? [])].filter(isActive);
  const services = [...new Set(moves.map((task) => task.service))].map((id) => swarm.services.get(id)).filter(Boolean);
  const stays = services.filter((service) =>
    (service.Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).some((/** @type {any} */ mount) => mount.Type !== "tmpfs"),
  );
  const lines = {
    drain: [
      moves.length
        ? `${plural(moves.length, "task")} of ${listText(services.map(serviceName))} will stop here and start elsewhere.`
        : "No tasks are running on this node.",
      "No new tasks are scheduled here until the node is active again. Standalone containers keep running.",
      stays.length > 0 && `Volume data of ${listText(stays.map(serviceName))} stays on this node.`,
    ],
    pause: ["Running tasks continue. No new tasks are scheduled here."],
    active: ["New tasks can be scheduled here. Tasks on other nodes are not moved."],
  }[availability];
  return effects(...lines);
}

/** @param {any} node @param {"active" | "pause" | "drain"} availability */
export function setAvailability(node, availability) {
  const host = hostName(node);
  const verb = { drain: "Drain", pause: "Pause", active: "Activate" }[availability];
  openDialog({
    title: `${verb} ${host}`,
    verb,
    content: () => availabilityEffects(node, availability),
    command: () => `skep node update --availability ${availability} ${shellQuote(host)}`,
    act: async () => {
      await updateNode(node, (spec) => (spec.Availability = availability));
      return { drain: `${host} is being drained.`, pause: `${host} is paused.`, active: `${host} is active.` }[
        availability
      ];
    },
  });
}

/** @param {any} node */
export function changeRole(node) {
  const host = hostName(node);
  const isManager = node.Spec.Role === "manager";
  const others = () => [...swarm.nodes.values()].filter((one) => one.Spec.Role === "manager" && one.ID !== node.ID);
  const count = () => others().length + (isManager ? 0 : 1);
  const spare = () => Math.floor((count() - 1) / 2);
  openDialog({
    title: isManager ? `Demote ${host} to worker` : `Promote ${host} to manager`,
    verb: isManager ? "Demote" : "Promote",
    kind: isManager && spare() === 0 ? "bad" : "",
    content: () =>
      effects(
        `There will be ${plural(count(), "manager")}.`,
        spare() === 0
          ? "If one fails, the swarm loses quorum and cannot be changed until it is back."
          : `${spare() === 1 ? "One" : spare()} of them can fail without loss of quorum.`,
        count() % 2 === 0 && "An even number of managers tolerates no more failures than one fewer.",
      ),
    command: () => `skep node ${isManager ? "demote" : "promote"} ${shellQuote(host)}`,
    act: async () => {
      await updateNode(node, (spec) => (spec.Role = isManager ? "worker" : "manager"));
      return `${host} is becoming a ${isManager ? "worker" : "manager"}.`;
    },
  });
}

/** @param {any} node */
export function editLabels(node) {
  const host = hostName(node);
  const before = Object.entries(node.Spec.Labels ?? {});
  setUi({ labels: before.map(([name, value]) => (value ? `${name}=${value}` : name)).join("\n") });
  openDialog({
    title: `Labels of ${host}`,
    verb: "Save",
    content: () =>
      formField(
        "One per line",
        "labels",
        { tag: "textarea", rows: 6, placeholder: "disk=ssd" },
        "Use them in placement constraints: --constraint node.labels.disk==ssd",
      ),
    act: async () => {
      const lines = ui.labels
        .split("\n")
        .map((/** @type {string} */ line) => line.trim())
        .filter(Boolean);
      const labels = Object.fromEntries(
        lines.map((/** @type {string} */ line) => [line.split("=")[0], line.split("=").slice(1).join("=")]),
      );
      await updateNode(node, (spec) => (spec.Labels = labels));
      return `Labels of ${host} updated.`;
    },
  });
}

/** @param {any} node */
export function removeNode(node) {
  const host = hostName(node);
  openDialog({
    title: `Remove ${host} from the swarm`,
    verb: "Remove",
    kind: "bad",
    content: () => effects("The node is removed from the swarm. To come back, it must join again."),
    command: () => `skep node rm ${node.Status.State === "down" ? "" : "--force "}${shellQuote(host)}`,
    act: async () => {
      await remove(`/nodes/${node.ID}?force=${node.Status.State !== "down"}`);
      location.hash = "#/nodes";
      return `${host} removed.`;
    },
  });
}
