/**
 * A service's settings, as facts.
 * @module
 */

import { cachedGet } from "./cache.js";
import { envVariable } from "./diff.js";
import { h } from "./dom.js";
import { byteSize, durationText } from "./format.js";
import { editService } from "./service-forms.js";
import { modeOf } from "./swarm.js";
import { button, card, facts, link, operatorButton, setUi, ui } from "./ui.js";

/** @param {any} mount */
const mountText = (mount) => [
  h("code", null, mount.Target),
  " ← ",
  mount.Type === "volume"
    ? mount.Source
      ? `volume ${mount.Source}`
      : "anonymous volume"
    : `${mount.Type} ${mount.Source ?? ""}`,
  mount.ReadOnly && " (read only)",
];

/** @param {Child[]} items */
const lines = (items) =>
  items.length
    ? h(
        "ul",
        { class: "lines" },
        items.map((item, i) => h("li", { key: i }, item)),
      )
    : null;

/** @param {any} service */
export function settingsTab(service) {
  const { Labels: labels = {}, TaskTemplate: task } = service.Spec;
  const container = task.ContainerSpec ?? {};
  return h(
    "div",
    { class: "cards" },
    containerCard(service, container),
    card(
      "Environment",
      lines((container.Env ?? []).map(envVariable)) ?? h("p", { class: "quiet" }, "None."),
      ui.isShowing && button("Hide values", () => setUi({ isShowing: false }), { kind: "small" }),
    ),
    networkCard(service, task),
    storageCard(container),
    placementCard(service, task),
    Object.keys(labels).length > 0 &&
      card("Labels", lines(Object.entries(labels).map(([name, value]) => envVariable(`${name}=${value}`)))),
  );
}

/** @param {any} service @param {any} container */
function containerCard(service, container) {
  const command = (container.Command ?? []).concat(container.Args ?? []).join(" ");
  return card(
    "Container",
    operatorButton("Edit settings", () => editService(service), { kind: "small" }),
    facts([
      ["Image", h("code", null, container.Image)],
      ["Command", command && h("code", null, command)],
      ["Working directory", container.Dir],
      ["User", container.User],
      ["Health check", container.Healthcheck?.Test && h("code", null, container.Healthcheck.Test.slice(1).join(" "))],
    ]),
  );
}

/** @param {any} service @param {any} task */
function networkCard(service, task) {
  const known = cachedGet("/networks", ["network"]).data ?? [];
  const networkLink = (/** @type {any} */ { Target: target }) => {
    const found = known.find((/** @type {any} */ network) => network.Id === target || network.Name === target);
    return link(`#/networks/${found?.Id ?? target}`, found?.Name ?? target.slice(0, 12));
  };
  const portText = (/** @type {any} */ port) => {
    const where = port.PublishMode === "host" ? " on the task's node" : "";
    return `${port.PublishedPort ?? "not published"} → ${port.TargetPort}/${port.Protocol}${where}`;
  };
  const endpoint = service.Endpoint ?? {};
  return card(
    "Networks and ports",
    facts([
      ["Networks", lines((task.Networks ?? []).map(networkLink)) ?? "none"],
      ["Ports", lines((endpoint.Ports ?? []).map(portText))],
      ["Virtual IPs", lines((endpoint.VirtualIPs ?? []).map((/** @type {any} */ ip) => h("code", null, ip.Addr)))],
    ]),
  );
}

/** @param {any} container */
function storageCard(container) {
  const secretText = (/** @type {any} */ secret) => [
    link(`#/secrets/${secret.SecretID}`, secret.SecretName),
    secret.File?.Name.startsWith("secret://")
      ? " as a variable"
      : secret.File && h("code", null, ` /run/secrets/${secret.File.Name}`),
  ];
  const configText = (/** @type {any} */ config) => [
    link(`#/configs/${config.ConfigID}`, config.ConfigName),
    config.File && h("code", null, ` ${config.File.Name}`),
  ];
  return card(
    "Storage",
    lines((container.Mounts ?? []).map(mountText)) ??
      h("p", { class: "quiet" }, "No mounts: data is lost when the container is removed."),
    facts([
      ["Secrets", lines((container.Secrets ?? []).map(secretText))],
      ["Configs", lines((container.Configs ?? []).map(configText))],
    ]),
  );
}

/** @param {any} service @param {any} task */
function placementCard(service, task) {
  const constraints = task.Placement?.Constraints ?? [];
  const resourcesText = (/** @type {any} */ { NanoCPUs: cpus, MemoryBytes: memory } = {}) =>
    [cpus && `${cpus / 1e9} CPU`, memory && byteSize(memory)].filter(Boolean).join(", ");
  const update = service.Spec.UpdateConfig ?? {};
  const restarts = task.RestartPolicy ?? {};
  const updateTexts = [
    `${update.Parallelism === 0 ? "all" : (update.Parallelism ?? 1)} at a time`,
    update.Delay && `${durationText(update.Delay / 1e9)} apart`,
    update.Order ?? "stop-first",
  ];
  return card(
    "Placement and limits",
    facts([
      ["Mode", modeOf(service).kind],
      ["Constraints", lines(constraints.map((/** @type {string} */ constraint) => h("code", null, constraint)))],
      ["Reservations", resourcesText(task.Resources?.Reservations)],
      ["Limits", resourcesText(task.Resources?.Limits)],
      [
        "Restarts",
        `${restarts.Condition ?? "any"}${restarts.MaxAttempts ? `, at most ${restarts.MaxAttempts} attempts` : ""}`,
      ],
      ["Updates", updateTexts.filter(Boolean).join(", ")],
    ]),
  );
}
