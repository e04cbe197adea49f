/**
 * Whether the registry has a newer image than a service runs.
 * @module
 */

import { requestJson } from "./api.js";
import { notify } from "./dialog.js";
import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { updateImage } from "./service-actions.js";
import { operatorButton } from "./ui.js";

/**
 * For each deployed `name@digest`, the digest that the name had at its registry afterwards; nothing until that is known.
 * The server caches lookups.
 * @type {Map<string, string | null>}
 */
const digests = new Map();
/** Lookups run one at a time: a slow registry must not hold up the page. */
let lastRequest = Promise.resolve();

/** @param {any} service */
export function hasNewerImage(service) {
  const [name, digest = service.ImageDigest] = (service.Spec.TaskTemplate.ContainerSpec?.Image ?? "").split("@");
  if (!digest || !name) return false;
  const deployed = `${name}@${digest}`;
  if (!digests.has(deployed)) {
    digests.set(deployed, null);
    lastRequest = lastRequest.then(async () => {
      const answer = await requestJson("GET", `/newest/${name}`).catch((error) =>
        notify(`Could not check ${name} for updates: ${error.message}`, "bad"),
      );
      digests.set(deployed, answer?.digest ?? null);
      if (answer?.digest) redraw();
    });
  }
  const newest = digests.get(deployed);
  return Boolean(newest) && newest !== digest;
}

/** @param {any} service */
export function newerImage(service) {
  if (!hasNewerImage(service)) return null;
  return h(
    "p",
    { key: "newer", class: "newer" },
    "A newer image is available.",
    operatorButton("Update", () => updateImage(service), { kind: "small" }),
  );
}

/**
 * The digest that a service's tasks run.
 * @param {any} service
 */
export function digestNote(service) {
  const digest = service.ImageDigest ?? service.Spec.TaskTemplate.ContainerSpec?.Image?.split("@")[1];
  return digest ? h("span", { title: digest }, ` · ${digest.slice(0, 19)}`) : null;
}
