/**
 * The local data of a service: where it is, and moving it to another node.
 * @module
 */

import { effects } from "./actions.js";
import { post } from "./api.js";
import { invalidate, recentGet } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { shellQuote } from "./format.js";
import { iconFor } from "./icons.js";
import { LOST_AFTER_LABEL } from "./label-table.js";
import { swarm } from "./live.js";
import { hostNameById, serviceName } from "./swarm.js";
import { formField, operatorButton, setUi, ui } from "./ui.js";

/**
 * @typedef {{ Slot: number, Source: string, NodeID: string, Hostname: string, LeftOn: string[],
 *   MoveStatus: string, MoveFailed: boolean }} SlotData
 * @typedef {{ Target: string, Source: string, Kind: string, Hostnames: string[] }} MountPlace
 */

/** No event reports the progress of a move. */
const POLL_SECONDS = 3;

/** @param {any} spec @returns {any[]} */
const mountsOf = (spec) => spec.TaskTemplate.ContainerSpec?.Mounts ?? [];

/**
 * Whether a new service is to get `skep.lost-after=never`, as that of a Compose project would.
 * @param {any} spec
 */
export async function waitsForItsNode(spec) {
  if (!mountsOf(spec).length) return false;
  const answer = await post("/services/data-labels", { Services: [spec] });
  return LOST_AFTER_LABEL in answer.Labels[0];
}

/** @param {any} service */
function mountKinds(service) {
  /** @type {MountPlace[]} */
  const places = recentGet(`/services/${service.ID}/mounts`, "", POLL_SECONDS).data ?? [];
  return places.map((place) => {
    const hosts = place.Hostnames.length ? ` on ${place.Hostnames.join(", ")}` : "";
    return h("p", { class: "hint" }, `${place.Target}: ${place.Kind}${hosts}`);
  });
}

/** @param {any} service */
export function serviceData(service) {
  if (!mountsOf(service.Spec).length) return null;
  /** @type {SlotData[]} */
  const all = recentGet(`/services/${service.ID}/data`, "", POLL_SECONDS).data ?? [];
  const hasSlots = all.some((data) => data.Slot !== all[0].Slot);
  const lines = all.map((data) => [
    h(
      "p",
      null,
      iconFor("Volumes"),
      `${data.Source}${hasSlots ? ` of slot ${data.Slot}` : ""} is on ${data.Hostname} `,
      operatorButton("Move", () => openMove(service, data), { kind: "small plain" }),
    ),
    data.MoveStatus && h("p", { class: data.MoveFailed ? "error" : "hint" }, data.MoveStatus),
    data.LeftOn.length > 0 && h("p", { class: "error" }, `Started without the data on ${data.LeftOn.join(", ")}.`),
  ]);
  const kinds = mountKinds(service);
  if (!kinds.length && !lines.length) return null;
  return h("section", { key: "data", class: "names", "aria-label": "Local data" }, kinds, lines);
}

/** @param {any} service @param {SlotData} data */
function openMove(service, data) {
  const name = `${serviceName(service)}.${data.Slot}`;
  const options = [...swarm.nodes.values()]
    .filter((node) => node.ID === data.NodeID || (node.Status.State === "ready" && node.Spec.Availability === "active"))
    .map((node) => [node.ID, hostNameById(node.ID)]);
  setUi({ target: "", noCopy: false });
  const happens = () => {
    if (ui.noCopy)
      return effects(`The task uses whatever data ${hostNameById(ui.target)} has, and starts empty if there is none.`);
    if (ui.target === data.NodeID) return effects("The data is already there. A move in progress is cancelled.");
    return effects(
      "The volumes are copied while the task runs. It then stops for the rest of the copy, and starts on the new node.",
      "Services that share these volumes move too. Host directories are never copied.",
      `The old volumes stay on ${data.Hostname} under new names.`,
    );
  };
  openDialog({
    title: `Move ${name}`,
    verb: "Move",
    content: () => [
      formField("Node", "target", { tag: "select", options: [["", "Choose a node"], ...options] }),
      formField("Do not copy the data", "noCopy", { type: "checkbox" }),
      ui.target && happens(),
    ],
    command: () =>
      `skep service move ${ui.noCopy ? "--no-copy " : ""}${name} ${ui.target ? shellQuote(hostNameById(ui.target)) : "NODE"}`,
    isReady: () => Boolean(ui.target),
    act: async () => {
      await post(`/services/${service.ID}/move`, { Node: ui.target, Slot: data.Slot, NoCopy: ui.noCopy });
      invalidate(`/services/${service.ID}/data`);
      return `Move of ${name} requested.`;
    },
  });
}
