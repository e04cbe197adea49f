/**
 * Services: the list, and what others show of a service.
 * @module
 */

import { h } from "./dom.js";
import { imageName } from "./format.js";
import { swarm } from "./live.js";
import { loadColumns, serviceLoad } from "./metrics.js";
import { hasNewerImage } from "./newer-image.js";
import { createService } from "./service-forms.js";
import { changedAt, isUpdating, serviceName, taskCounts } from "./swarm.js";
import { table } from "./table.js";
import {
  badge,
  emptyMessage,
  link,
  matchesSearch,
  operatorButton,
  searchField,
  serviceDot,
  timeElement,
} from "./ui.js";

/** @param {any} service */
export function taskCountBadge(service) {
  const { running, done, wanted, isJob, isEnough } = taskCounts(service);
  const text = isJob ? `${done} of ${wanted} done` : `${running}/${wanted}`;
  return badge(isEnough ? "good" : isUpdating(service) ? "soon" : running ? "soon" : "bad", text);
}

/** @param {any} port */
function portText(port) {
  const target = port.PublishedPort === port.TargetPort ? "" : `→${port.TargetPort}`;
  return `${port.PublishedPort}${target}${port.Protocol === "tcp" ? "" : `/${port.Protocol}`}`;
}

/** @param {any} service */
export const publishedPorts = (service) =>
  (service.Endpoint?.Ports ?? service.Spec.EndpointSpec?.Ports ?? [])
    .filter((/** @type {any} */ port) => port.PublishedPort)
    .map(portText)
    .join(", ");

/** @param {any[]} rows @param {string} name @param {Child} [none] */
export function servicesTable(rows, name, none) {
  return table({
    name,
    rows,
    id: (service) => service.ID,
    open: (service) => `#/services/${service.ID}`,
    none,
    columns: [
      {
        name: "Name",
        width: "2fr",
        by: serviceName,
        cell: (service) => [serviceDot(serviceName(service)), link(`#/services/${service.ID}`, serviceName(service))],
      },
      { name: "Tasks", width: "7.5rem", by: (service) => taskCounts(service).running, cell: taskCountBadge },
      {
        name: "Image",
        width: "3fr",
        wide: true,
        by: (service) => imageName(service.Spec.TaskTemplate.ContainerSpec?.Image),
        cell: (service) => [
          hasNewerImage(service) && [badge("soon", "newer"), " "],
          h("code", null, imageName(service.Spec.TaskTemplate.ContainerSpec?.Image)),
        ],
      },
      ...loadColumns(serviceLoad),
      { name: "Ports", width: "1fr", wide: true, cell: publishedPorts },
      { name: "Updated", width: "8rem", wide: true, by: changedAt, cell: (service) => timeElement(changedAt(service)) },
    ],
  });
}

export function servicesView() {
  const all = [...swarm.services.values()];
  const rows = all.filter((service) =>
    matchesSearch(serviceName(service), imageName(service.Spec.TaskTemplate.ContainerSpec?.Image)),
  );
  const none = all.length
    ? emptyMessage("No matching services.")
    : emptyMessage("No services yet.", operatorButton("New service", createService, { kind: "main" }));
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "Services"),
      searchField("services"),
      operatorButton("New service", createService, { kind: "main" }),
    ),
    servicesTable(rows, "services", none),
  ];
}
