/**
 * One service: its tasks, logs, settings and versions.
 * @module
 */

import { differences } from "./diff.js";
import { h } from "./dom.js";
import { lastFailure } from "./failure.js";
import { problemsOf } from "./problems.js";
import { imageName, plural } from "./format.js";
import { failuresTab } from "./history.js";
import { isActive, swarm, tasksOf } from "./live.js";
import { logSearchView } from "./log-search.js";
import { sourceOfServices } from "./log-source.js";
import { logView } from "./logs.js";
import { serviceCharts } from "./metrics.js";
import { digestNote, newerImage } from "./newer-image.js";
import { removeService, restartService, rollBackService, scaleService, updateImage } from "./service-actions.js";
import { showCommands } from "./service-commands.js";
import { serviceData } from "./service-data.js";
import { serviceDomains } from "./service-domains.js";
import { hasRuns, runsTab } from "./service-runs.js";
import { settingsTab } from "./service-settings.js";
import { canaryState, maintenanceButton } from "./service-traffic.js";
import { publishedPorts, taskCountBadge } from "./services.js";
import { isStopped } from "./stack-switch.js";
import {
  changedAt,
  isUpdating,
  modeOf,
  serviceName,
  STACK_LABEL,
  stateText,
  taskCounts,
  taskName,
  tasksByVersion,
  taskTone,
} from "./swarm.js";
import { tasksTable } from "./tasks.js";
import { card, emptyMessage, link, operatorButton, serviceColour, serviceDot, tabs, timeElement } from "./ui.js";
import { serviceVolumes } from "./volumes.js";

/** @type {[string, string]} */
const RUNS_TAB = ["runs", "Runs"];

/** @param {string} id @param {string} part */
export function serviceView(id, part) {
  const service = swarm.services.get(id) ?? [...swarm.services.values()].find((service) => serviceName(service) === id);
  if (!service)
    return [
      h("header", { class: "title" }, h("h1", null, "Service")),
      emptyMessage("This service no longer exists.", link("#/services", "All services")),
    ];
  const name = serviceName(service);
  const { kind } = modeOf(service);
  const before = !wasStopped(service) && service.PreviousSpec;
  const base = `#/services/${service.ID}`;
  const stack = service.Spec.Labels?.[STACK_LABEL];
  const parts = /** @type {{ [part: string]: () => Child }} */ ({
    "": () => tasksTab(service),
    logs: () => logView(sourceOfServices([service])),
    search: () => logSearchView([service]),
    load: () => serviceCharts([service]),
    runs: () => runsTab(service),
    failures: () => failuresTab(service),
    settings: () => settingsTab(service),
    versions: () => versionsTab(service),
  });
  return [
    h(
      "header",
      { class: "title", style: serviceColour(name) },
      h(
        "div",
        { class: "title-text" },
        h(
          "p",
          { class: "way" },
          link("#/services", "Services"),
          stack && [" / ", link(`#/stacks/${encodeURIComponent(stack)}`, stack)],
        ),
        h("h1", null, serviceDot(name), name, taskCountBadge(service)),
        h(
          "p",
          { class: "quiet" },
          h("code", null, imageName(service.Spec.TaskTemplate.ContainerSpec?.Image)),
          digestNote(service),
          publishedPorts(service) && ` · port ${publishedPorts(service)}`,
        ),
      ),
      h(
        "div",
        { class: "buttons" },
        operatorButton("Update", () => updateImage(service), { kind: "main" }),
        !kind.startsWith("global") && operatorButton("Scale", () => scaleService(service)),
        operatorButton(service.JobStatus ? "Run now" : "Restart", () => restartService(service)),
        before && operatorButton("Roll back", () => rollBackService(service, differences(service.Spec, before))),
        maintenanceButton(service),
        operatorButton("Commands", () => showCommands(service)),
        operatorButton("Remove", () => removeService(service), { kind: "plain bad" }),
      ),
    ),
    updateProgress(service),
    problemsOf(service.ID),
    lastFailure(service),
    newerImage(service),
    serviceDomains(service),
    serviceVolumes(service),
    serviceData(service),
    tabs(base, part, [
      ["", "Tasks"],
      ["logs", "Logs"],
      ["search", "Search logs"],
      ...(hasRuns(service) ? [RUNS_TAB] : []),
      ["failures", "Failures"],
      ["load", "Metrics"],
      ["settings", "Settings"],
      ["versions", "Versions"],
    ]),
    (parts[part] ?? parts[""])(),
  ];
}

/**
 * An update as it rolls.
 * @param {any} service
 */
function updateProgress(service) {
  const status = service.UpdateStatus;
  if (!isUpdating(service) && !/paused/.test(status?.State ?? "")) return null;
  // No task has changed yet.
  if (/pre-deploy hook/.test(status.Message))
    return h(
      "section",
      { key: "progress", class: "progress", "aria-label": "Update" },
      h("pre", { class: "said" }, status.Message),
    );
  const { fresh, old } = tasksByVersion(service);
  const done = fresh.filter((task) => task.state === "running").length;
  const total = Math.max(taskCounts(service).wanted, 1);
  const verb = status.State.startsWith("rollback") ? "rolled back" : "updated";
  const isStopped = /paused/.test(status.State);
  return h(
    "section",
    { key: "progress", class: `progress ${isStopped ? "is-stopped" : ""}`, "aria-label": "Update" },
    h(
      "p",
      null,
      h("b", null, `${Math.min(done, total)} of ${plural(total, "task")} ${verb}`),
      isStopped ? ` · paused: ${status.Message}` : old.length > 0 && ` · ${old.length} on the previous version`,
    ),
    canaryState(service),
    h(
      "div",
      { class: "progress-boxes", style: serviceColour(serviceName(service)) },
      fresh.map((task) =>
        h("i", { key: task.id, class: `box ${taskTone(task)}`, title: `${taskName(task)}: ${stateText(task.state)}` }),
      ),
      old.map((task) => h("i", { key: task.id, class: "box old", title: `${taskName(task)}: previous version` })),
    ),
  );
}

/**
 * The active tasks, and the task history.
 * @param {any} service
 */
function tasksTab(service) {
  const all = tasksOf(service.ID);
  const going = all.filter(isActive);
  const past = all.filter((task) => !isActive(task)).sort((a, b) => b.at - a.at);
  return [
    tasksTable(going, `tasks-${service.ID}`),
    past.length > 0 &&
      h(
        "details",
        { key: "past", class: "past", open: going.length === 0 },
        h("summary", null, `History: ${plural(past.length, "stopped task")}`),
        tasksTable(past, `past-${service.ID}`),
      ),
  ];
}

/**
 * Whether a rollback would only stop the service again.
 * @param {any} service
 */
const wasStopped = (service) => isStopped({ Spec: service.PreviousSpec ?? {} });

/** @param {any} service */
function versionsTab(service) {
  if (wasStopped(service)) {
    const releases = `#/stacks/${encodeURIComponent(service.Spec.Labels?.[STACK_LABEL] ?? "")}/releases`;
    return emptyMessage("The service was stopped before its last update.", link(releases, "Earlier releases"));
  }
  const before = service.PreviousSpec;
  if (!before) return emptyMessage("This is the first version.");
  return card(
    "Changes in the last update",
    differences(before, service.Spec),
    h(
      "p",
      { class: "quiet" },
      "Updated ",
      timeElement(changedAt(service)),
      service.UpdateStatus?.Message && `: ${service.UpdateStatus.Message}`,
    ),
    operatorButton("Roll back", () => rollBackService(service, differences(service.Spec, before))),
  );
}
