/**
 * Networks: the list, and one network with its attached containers.
 * @module
 */

import { removeObject } from "./actions.js";
import { filtersQuery, post } from "./api.js";
import { cachedGet, invalidate } from "./cache.js";
import { containerName } from "./containers.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { shortId } from "./format.js";
import { isManager, ownNodeId, swarm } from "./live.js";
import { pageTitle, serviceLinks, servicesUsing } from "./objects.js";
import { hostNameById, taskName } from "./swarm.js";
import { table } from "./table.js";
import { badge, card, emptyMessage, facts, formField, link, matchesSearch, operatorButton, setUi, ui } from "./ui.js";

export function networksView() {
  const { data, placeholder } = cachedGet("/networks", ["network"]);
  if (!data) return [pageTitle("Networks", "networks"), emptyMessage(placeholder)];
  const rows = data.filter((/** @type {any} */ item) => matchesSearch(item.Name, item.Driver));
  return [
    pageTitle("Networks", "networks", operatorButton("New network", createNetwork, { kind: "main" })),
    table({
      name: "networks",
      rows,
      id: (row) => row.Id,
      open: (row) => `#/networks/${row.Id}`,
      none: emptyMessage("No matching networks."),
      columns: [
        {
          name: "Name",
          width: "2fr",
          by: (row) => row.Name,
          cell: (row) => link(`#/networks/${row.Id}`, row.Name),
        },
        { name: "Driver", width: "6rem", by: (row) => row.Driver, cell: (row) => row.Driver },
        {
          name: "Scope",
          width: "7rem",
          wide: true,
          by: (row) => row.Scope,
          cell: (row) => (row.Scope === "swarm" ? "all nodes" : "this host"),
        },
        {
          name: "Subnets",
          width: "1fr",
          wide: true,
          cell: subnetsText,
        },
      ],
    }),
  ];
}

function createNetwork() {
  setUi({ name: "", driver: isManager() ? "overlay" : "bridge", attachable: true, encrypted: false });
  openDialog({
    title: "New network",
    verb: "Create",
    content: () => [
      formField("Name", "name", { autofocus: true, required: true }),
      formField("Scope", "driver", {
        tag: "select",
        options: [...(isManager() ? [["overlay", "all nodes (overlay)"]] : []), ["bridge", "this host only (bridge)"]],
      }),
      ui.driver === "overlay" && formField("Attachable by standalone containers", "attachable", { type: "checkbox" }),
      ui.driver === "overlay" && formField("Encrypted between nodes", "encrypted", { type: "checkbox" }),
    ],
    command: () => {
      const isWide = ui.driver === "overlay";
      const options = [isWide && ui.attachable && "--attachable", isWide && ui.encrypted && "--opt encrypted"];
      return ["skep network create -d", ui.driver, ...options, ui.name || "NAME"].filter(Boolean).join(" ");
    },
    isReady: () => Boolean(ui.name?.trim()),
    act: async () => {
      const isWide = ui.driver === "overlay";
      await post("/networks/create", {
        Name: ui.name.trim(),
        Driver: ui.driver,
        Attachable: isWide && ui.attachable,
        Options: isWide && ui.encrypted ? { encrypted: "" } : {},
      });
      invalidate("/networks");
      return `${ui.name} created.`;
    },
  });
}

/**
 * Tasks of all nodes on a network of the swarm. Their addresses are in the managers' records.
 * @param {any} network
 */
function tasksOn(network) {
  const tasks = cachedGet("/tasks?" + filtersQuery({ "desired-state": ["running"] }), ["service"]).data ?? [];
  return tasks.flatMap((/** @type {any} */ task) => {
    const known = swarm.tasks.get(task.ID);
    const attachments = (task.NetworksAttachments ?? []).filter(
      (/** @type {any} */ attachment) => attachment.Network?.ID === network.Id,
    );
    return attachments.map((/** @type {any} */ attachment) => ({
      id: task.ID,
      name: known ? taskName(known) : shortId(task.ID),
      node: task.NodeID,
      addresses: attachment.Addresses ?? [],
      link: `#/services/${task.ServiceID}`,
    }));
  });
}

/**
 * Containers of this host on a network.
 * @param {any} network
 */
const containersOn = (network) =>
  Object.entries(network.Containers ?? {}).map(([id, /** @type {any} */ endpoint]) => ({
    id,
    name: containerName({ Id: id, Name: endpoint.Name }),
    node: ownNodeId(),
    addresses: [endpoint.IPv4Address, endpoint.IPv6Address].filter(Boolean),
    link: id.length === 64 ? `#/containers/-/${id}` : "",
  }));

/** @param {string} id */
export function networkView(id) {
  const { data: network, placeholder } = cachedGet(`/networks/${id}`, ["network"]);
  const back = link("#/networks", "Networks");
  if (!network) return [h("header", { class: "title" }, h("h1", null, "Network")), emptyMessage(placeholder, back)];
  const isOfSwarm = network.Scope === "swarm";
  const isFixed = ["bridge", "host", "none"].includes(network.Name) || network.Ingress;
  const remove = () => removeObject("network", network.Name, `/networks/${network.Id}`, "#/networks");
  return [
    h(
      "header",
      { class: "title" },
      h(
        "div",
        { class: "title-text" },
        h("p", { class: "way" }, back),
        h("h1", null, network.Name, network.Ingress && badge("past", "ingress")),
        h("p", { class: "quiet" }, `${network.Driver} · ${isOfSwarm ? "all nodes" : "this host"}`),
      ),
      h("div", { class: "buttons" }, !isFixed && operatorButton("Remove", remove, { kind: "plain bad" })),
    ),
    h("div", { class: "cards" }, networkFacts(network)),
    h("h2", null, "Attached containers"),
    endpointsTable(network, isManager() && isOfSwarm ? tasksOn(network) : []),
  ];
}

/** @param {any} network */
const subnetsText = (network) =>
  h("code", null, (network.IPAM?.Config ?? []).map((/** @type {any} */ config) => config.Subnet).join(", "));

/** @param {any} network */
function networkFacts(network) {
  const services = servicesUsing(
    (template) => template.Networks,
    (item) => item.Target === network.Id || item.Target === network.Name,
  );
  return card(
    "",
    facts([
      ["Subnets", subnetsText(network)],
      ["Services", services.length > 0 && serviceLinks(services)],
      ["Encrypted", network.Options?.encrypted !== undefined && "yes"],
      ["Internal", network.Internal && "yes: no external access"],
    ]),
  );
}

/** @param {any} network @param {any[]} tasks */
const endpointsTable = (network, tasks) =>
  table({
    name: `on-${network.Id}`,
    rows: tasks.length ? tasks : containersOn(network),
    id: (row) => row.id,
    none: emptyMessage("No containers."),
    columns: [
      {
        name: "Name",
        width: "2fr",
        by: (row) => row.name,
        cell: (row) => (row.link ? link(row.link, row.name) : row.name),
      },
      { name: "Address", width: "1fr", cell: (row) => h("code", null, row.addresses.join(", ")) },
      {
        name: "Node",
        width: "1fr",
        wide: true,
        by: (row) => hostNameById(row.node),
        cell: (row) => hostNameById(row.node),
      },
    ],
  });
