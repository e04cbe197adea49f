/**
 * What the views of networks, volumes, secrets and configs have in common.
 * @module
 */

import { h } from "./dom.js";
import { swarm } from "./live.js";
import { serviceName } from "./swarm.js";
import { link, searchField } from "./ui.js";

/**
 * Who uses a secret, a config or a network.
 * @param {(template: any) => any[]} pick @param {(reference: any) => boolean} is
 */
export function servicesUsing(pick, is) {
  return [...swarm.services.values()].filter((service) => (pick(service.Spec.TaskTemplate) ?? []).some(is));
}

/** @param {string} volume */
export const servicesMounting = (volume) =>
  servicesUsing(
    (template) => template.ContainerSpec?.Mounts,
    (mount) => mount.Source === volume,
  );

/** @param {string} title @param {string} what @param {...Child} more */
export const pageTitle = (title, what, ...more) =>
  h("header", { class: "title" }, h("h1", null, title), searchField(what), more);

/** @param {any[]} services */
export const serviceLinks = (services) =>
  services.map((service, i) => [i > 0 && ", ", link(`#/services/${service.ID}`, serviceName(service))]);
