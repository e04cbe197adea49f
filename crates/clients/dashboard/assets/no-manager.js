/**
 * Messages for when the swarm cannot be shown: on a worker, on a host without a swarm, and while a manager does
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
        `${swarm.info?.Name ?? "This host"} is not part of a swarm.`,
        own.LocalNodeState === "inactive" && adminButton("Create a swarm", initSwarm, { kind: "main" }),
        link("#/", "This host"),
      ),
    ];
  }
  const managers = (own.RemoteManagers ?? []).map((/** @type {any} */ manager) => hostOf(manager.Addr));
  return [
    title,
    emptyMessage(
      "This node is a worker. Open the dashboard on a manager to see the swarm.",
      managers.length > 0 && h("p", null, h("code", null, `skep -H ssh://${managers[0]} dashboard`)),
      link("#/", "This host"),
    ),
  ];
}

/**
 * Names the unreachable host, and links to the other managers.
 * @param {boolean} isTeam whether managers serve this page themselves
 */
export function lostMessage(isTeam) {
  const name = swarm.info?.Name;
  if (!isTeam || !name) {
    const who = name && !/^skep dashboard/.test(swarm.connectionError) ? `${name} is not responding.` : "";
    return h("p", { key: "lost", class: "lost", role: "alert" }, `${who || swarm.connectionError} Retrying …`);
  }
  const others = [...swarm.nodes.values()].filter((node) => node.ManagerStatus?.Addr && node.ID !== ownNodeId());
  const port = location.port ? `:${location.port}` : "";
  return h(
    "p",
    { key: "lost", class: "lost", role: "alert" },
    `The manager ${name} is not responding. Retrying … `,
    others.length > 0 && "The dashboard is also available at ",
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
