/**
 * What a stack's file would change, as a picture.
 * @module
 */

import { h } from "./dom.js";
import { imageName, plural } from "./format.js";
import { serviceColour, serviceDot } from "./ui.js";

/**
 * What would change, but for the file that is kept with the stack.
 * @param {any} plan @returns {Change[]}
 */
export const changesOf = (plan) =>
  (plan?.Changes ?? []).filter((/** @type {Change} */ change) => !change.name.startsWith("skep-stack-file-"));

const CHANGE_MARKS = /** @type {{ [verb: string]: [string, string] }} */ ({
  create: ["+", "new"],
  update: ["↻", "updated"],
  keep: ["=", "unchanged"],
  remove: ["−", "removed"],
});

/**
 * The stack as it would be: networks, and the services on each.
 * @param {any} plan @param {string} stack
 */
export function planPicture(plan, stack) {
  const changes = changesOf(plan);
  const shortName = (/** @type {string} */ name) => name.replace(`${stack}_`, "");
  const of = (/** @type {string} */ kind, /** @type {string} */ name) =>
    changes.find((change) => change.kind === kind && change.name === name);
  const mark = (/** @type {string | undefined} */ verb) =>
    h(
      "span",
      { class: `mark ${verb ?? "keep"}`, title: CHANGE_MARKS[verb ?? "keep"]?.[1] },
      CHANGE_MARKS[verb ?? "keep"]?.[0],
    );
  /** @type {Map<string, any[]>} */
  const networks = new Map();
  for (const service of plan.Services) {
    const on = (service.TaskTemplate.Networks ?? service.Networks ?? []).map(
      (/** @type {any} */ network) => network.Target,
    );
    for (const name of on.length ? on : ["no network"]) networks.set(name, [...(networks.get(name) ?? []), service]);
  }
  const shown = (/** @type {any} */ service) => {
    const change = of("service", service.Name);
    const ports = (service.EndpointSpec?.Ports ?? []).filter((/** @type {any} */ port) => port.PublishedPort);
    const mode = service.Mode ?? {};
    const count = mode.Global || mode.GlobalJob ? "on every node" : plural(mode.Replicated?.Replicas ?? 1, "task");
    return h(
      "div",
      { key: service.Name, class: `planned ${change?.verb ?? "keep"}`, style: serviceColour(service.Name) },
      h(
        "p",
        null,
        mark(change?.verb),
        serviceDot(service.Name),
        h("b", null, shortName(service.Name)),
        ports.map((/** @type {any} */ port) =>
          h("span", { key: port.PublishedPort, class: "chip" }, `port ${port.PublishedPort}`),
        ),
      ),
      h("p", { class: "quiet" }, imageName(service.TaskTemplate.ContainerSpec?.Image), " · ", count),
      change?.why && h("p", { class: "changes" }, change.why),
      change?.effects.map((effect) => h("p", { class: "changes" }, effect)),
    );
  };
  const others = changes.filter((change) => change.kind !== "service" && change.kind !== "network");
  const gone = changes.filter(
    (change) => change.verb === "remove" && change.kind !== "secret" && change.kind !== "config",
  );
  return h(
    "div",
    { class: "picture" },
    [...networks].map(([name, services]) =>
      h(
        "section",
        { key: name, class: "lane" },
        h("h3", null, name !== "no network" && mark(of("network", name)?.verb), shortName(name)),
        h("div", { class: "lane-services" }, services.map(shown)),
      ),
    ),
    others.concat(gone).length > 0 &&
      h(
        "ul",
        { key: "others", class: "lines" },
        others
          .concat(gone)
          .map((change) =>
            h(
              "li",
              { key: change.kind + change.name },
              mark(change.verb),
              `${change.kind} ${shortName(change.name)}`,
              change.why && h("span", { class: "quiet" }, ` ${change.why}`),
            ),
          ),
      ),
  );
}
