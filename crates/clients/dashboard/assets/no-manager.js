/**
 * What is said where the swarm cannot be shown: on a worker, on a host without a swarm, and while a manager does
 * not answer.
 * @module
 */

import { h } from "./dom.js";
import { ownNodeId, swarm } from "./live.js";
import { initSwarm } from "./swarm-forms.js";
import { hostName } from "./swarm.js";
import { adminButton, emptyMessage, link } from "./ui.js";

/**
 * In place of a view of the swarm.
 * @param {string} name the view's
 */
export function noManagerView(name) {
  const own = swarm.info?.Swarm ?? {};
  const title = h("header", { class: "title" }, h("h1", null, name));
  if (own.LocalNodeState !== "active") {
    return [
      title,
      emptyMessage(
        `${swarm.info?.Name ?? "This host"} is in no swarm.`,
        own.LocalNodeState === "inactive" && adminButton("Make a swarm", initSwarm, { kind: "main" }),
        link("#/", "This host"),
      ),
    ];
  }
  const managers = (own.RemoteManagers ?? []).map((/** @type {any} */ manager) => hostOf(manager.Addr));
  return [
    title,
    emptyMessage(
      "This node is a worker. The swarm is shown by its managers.",
      managers.length > 0 && h("p", null, h("code", null, `skep -H ssh://${managers[0]} dashboard`)),
      link("#/", "This host"),
    ),
  ];
}

/**
 * Who does not answer, and who else may.
 * @param {boolean} isTeam whether managers serve this page themselves
 */
export function lostMessage(isTeam) {
  const name = swarm.info?.Name;
  if (!isTeam || !name) {
    const who = name && !/^skep dashboard/.test(swarm.connectionError) ? `${name} does not answer.` : "";
    return h("p", { key: "lost", class: "lost", role: "alert" }, `${who || swarm.connectionError} Trying again …`);
  }
  const others = [...swarm.nodes.values()].filter((node) => node.ManagerStatus?.Addr && node.ID !== ownNodeId());
  const port = location.port ? `:${location.port}` : "";
  return h(
    "p",
    { key: "lost", class: "lost", role: "alert" },
    `The manager ${name} does not answer. Trying again … `,
    others.length > 0 && "The page is also at ",
    others.map((node, i) => [
      i > 0 && ", ",
      h(
        "a",
        { href: `${location.protocol}//${hostOf(node.ManagerStatus.Addr)}${port}/${location.hash}` },
        hostName(node),
      ),
    ]),
  );
}

/** @param {string} address with a port */
const hostOf = (address) => address.replace(/:\d+$/, "");
