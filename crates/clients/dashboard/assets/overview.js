/**
 * The swarm at a glance: problems, applications, the nodes side by side, and tasks in them as boxes.
 * @module
 */

import { applicationCard } from "./applications.js";
import { h } from "./dom.js";
import { byteSize, listText, plural } from "./format.js";
import { isActive, swarm } from "./live.js";
import { problemList } from "./problems.js";
import { redraw } from "./redraw.js";
import { unreservedResources } from "./service-actions.js";
import { runDoctor } from "./swarm-forms.js";
import {
  hostName,
  isUpdating,
  nodesInOrder,
  serviceName,
  servicesByStack,
  stateText,
  taskCounts,
  taskName,
  taskReason,
  taskTone,
} from "./swarm.js";
import { button, emptyMessage, isAllowed, link, meter, serviceColour, serviceDot } from "./ui.js";

/** The service that the pointer is on. */
let highlighted = "";
/**
 * Nodes whose cards are on the screen: boxes of others are not drawn.
 * @type {Set<string>}
 */
const visibleNodes = new Set();

const visibilityObserver = new IntersectionObserver(
  (entries) => {
    for (const { target, isIntersecting } of entries) {
      const id = /** @type {HTMLElement} */ (target).dataset.node ?? "";
      if (isIntersecting) visibleNodes.add(id);
      else visibleNodes.delete(id);
    }
    redraw();
  },
  { rootMargin: "400px" },
);

/** @param {string} id */
const observeVisibility = (id) => (/** @type {HTMLElement} */ element) => {
  element.dataset.node = id;
  visibilityObserver.observe(element);
  return {
    end: () => {
      visibilityObserver.unobserve(element);
      visibleNodes.delete(id);
    },
  };
};

export function overview() {
  const nodes = nodesInOrder();
  const services = [...swarm.services.values()].sort((a, b) => serviceName(a).localeCompare(serviceName(b)));
  const running = services.reduce((all, service) => all + taskCounts(service).running, 0);
  const ready = nodes.filter((node) => node.Status.State === "ready").length;
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "Overview"),
      h(
        "p",
        { class: "quiet" },
        listText([
          ready === nodes.length ? plural(ready, "node") : `${ready} of ${plural(nodes.length, "node")}`,
          plural(services.length, "service"),
          plural(running, "running task"),
        ]),
      ),
      button("Run diagnostics", runDoctor),
    ),
    h(
      "section",
      { class: "wrong", "aria-label": "Problems" },
      swarm.problems?.length
        ? problemList()
        : swarm.problems &&
            h(
              "p",
              { key: "well", class: "well" },
              h("span", { "aria-hidden": "true" }, "✓"),
              services.length ? "No problems detected." : "The swarm is ready.",
            ),
    ),
    applications(),
    h("h2", { key: "nodes" }, "Nodes"),
    services.length
      ? h("ul", { class: "legend", "aria-label": "Services" }, services.slice(0, 60).map(legendItem))
      : emptyMessage(
          "No services yet.",
          isAllowed("operates") && h("a", { class: "button main", href: "#/services/new" }, "New service"),
        ),
    waitingTasks(),
    h("section", { class: `map ${highlighted ? "is-pointed" : ""}`, "aria-label": "Nodes" }, nodes.map(nodeCard)),
  ];
}

/** Each card makes requests of its own. */
const MAX_APPLICATIONS = 24;

function applications() {
  const stacks = [...servicesByStack()];
  if (!stacks.length) return null;
  const cards = stacks.slice(0, MAX_APPLICATIONS).map(([name, services]) => applicationCard(name, services));
  return [
    h("h2", { key: "applications" }, "Applications"),
    h("div", { key: "cards", class: "cards applications" }, cards),
    stacks.length > MAX_APPLICATIONS && link("#/stacks", `All ${plural(stacks.length, "stack")}`),
  ];
}

/** @param {string} service */
const highlightHandlers = (service) => ({
  onpointerenter: () => highlight(service),
  onpointerleave: () => highlight(""),
});

/** @param {string} service */
function highlight(service) {
  if (highlighted === service) return;
  highlighted = service;
  redraw();
}

/** @param {any} service */
function legendItem(service) {
  const name = serviceName(service);
  const { running, wanted, isEnough, isJob, done } = taskCounts(service);
  return h(
    "li",
    { key: service.ID, ...highlightHandlers(service.ID) },
    h(
      "a",
      { href: `#/services/${service.ID}`, class: isEnough ? "" : "is-short" },
      serviceDot(name),
      name,
      h(
        "span",
        { class: "count" },
        isJob ? `${done}/${wanted}` : running === wanted ? running : `${running}/${wanted}`,
      ),
      isUpdating(service) && h("span", { class: "turning", title: "is being updated" }, "↻"),
    ),
  );
}

/** Boxes that are shown of pending tasks. */
const MAX_WAITING_SHOWN = 200;

/** Tasks that are not scheduled yet. */
function waitingTasks() {
  const tasks = [...(swarm.tasksByNode.get("") ?? [])].filter(isActive);
  if (!tasks.length) return null;
  return h(
    "section",
    { key: "waiting", class: "waiting" },
    h("h2", null, "Pending tasks"),
    taskBoxes(tasks.slice(0, MAX_WAITING_SHOWN)),
    tasks.length > MAX_WAITING_SHOWN &&
      h("p", { class: "quiet" }, `and ${plural(tasks.length - MAX_WAITING_SHOWN, "more task")}`),
  );
}

/** @param {Task[]} tasks */
function taskBoxes(tasks) {
  const name = (/** @type {Task} */ task) => serviceName(swarm.services.get(task.service));
  const order = (/** @type {string} */ one, /** @type {string} */ other) => (one < other ? -1 : one > other ? 1 : 0);
  const sorted = tasks.sort((a, b) => order(name(a), name(b)) || a.slot - b.slot || a.created - b.created);
  return h(
    "div",
    { class: "boxes", "aria-hidden": "true" },
    sorted.map((task) => {
      const why = taskReason(task);
      const isNew = Date.now() - task.created < 15000;
      const isHighlighted = highlighted !== "" && highlighted === task.service;
      return h("a", {
        key: task.id,
        class: `box ${taskTone(task)} ${isNew ? "is-new" : ""} ${isHighlighted ? "is-meant" : ""}`,
        style: serviceColour(name(task)),
        href: task.container ? `#/containers/${task.node}/${task.container}` : `#/services/${task.service}`,
        title: `${taskName(task)}: ${stateText(task.state)}${why ? `, ${why}` : ""}`,
        tabindex: -1,
        ...highlightHandlers(task.service),
      });
    }),
  );
}

/**
 * Whether a task has a box: it is active, or has just failed.
 * @param {Task} task
 */
const hasBox = (task) => isActive(task) || (taskTone(task) === "bad" && Date.now() - task.at < 15000);

/** @param {any} node */
function nodeCard(node) {
  const tasks = [...(swarm.tasksByNode.get(node.ID) ?? [])].filter(hasBox);
  const host = hostName(node);
  const state =
    node.Status.State !== "ready"
      ? node.Status.State
      : node.Spec.Availability === "active"
        ? ""
        : { drain: "drained", pause: "paused" }[/** @type {"drain" | "pause"} */ (node.Spec.Availability)];
  const role = node.ManagerStatus?.Leader ? "leader" : node.ManagerStatus ? "manager" : "";
  const isSeen = visibleNodes.has(node.ID);
  const names = isSeen ? [...new Set(tasks.map((task) => serviceName(swarm.services.get(task.service))))] : [];
  const services = names.length ? ` of ${listText(names.slice(0, 12))}` : "";
  return h(
    "article",
    {
      key: node.ID,
      class: `node ${node.Status.State === "ready" ? "" : "is-down"} ${state ? "is-out" : ""}`,
      attach: observeVisibility(node.ID),
    },
    h(
      "a",
      {
        class: "node-head",
        href: `#/nodes/${node.ID}`,
        "aria-label": `${[host, role, state].filter(Boolean).join(", ")}: ${plural(tasks.length, "task")}${services}`,
      },
      h("h2", null, host),
      role && h("span", { class: "role" }, role),
      state && h("span", { class: "state" }, state),
      h("span", { class: "count" }, tasks.length),
    ),
    h(
      "div",
      { class: "node-boxes", style: { "--rows": Math.ceil(tasks.length / 10) }, key: "boxes" },
      isSeen ? (tasks.length ? taskBoxes(tasks) : h("p", { class: "quiet" }, state ? "No tasks" : "Idle")) : null,
    ),
    isSeen && node.Status.State === "ready" && nodeLoad(node),
  );
}

/**
 * A node's load: its reported metrics, or else the reservations of its tasks.
 * @param {any} node
 */
export function nodeLoad(node) {
  const told = swarm.loads.get(node.ID);
  const { cpus, memory, has } = unreservedResources(node);
  if (!has.MemoryBytes) return null;
  if (told?.memory) {
    return h(
      "div",
      { class: "load" },
      meter(told.cpu / (has.NanoCPUs / 1e9), "CPU", `${told.cpu.toFixed(1)} of ${has.NanoCPUs / 1e9} CPUs`, true),
      meter(told.memory / has.MemoryBytes, "Memory", `${byteSize(told.memory)} of ${byteSize(has.MemoryBytes)}`),
      told.disk > 0 && meter(told.diskUsed / told.disk, "Disk", `${byteSize(told.diskUsed)} of ${byteSize(told.disk)}`),
    );
  }
  return h(
    "div",
    { class: "load" },
    meter(1 - cpus / has.NanoCPUs, "CPU reserved"),
    meter(1 - memory / has.MemoryBytes, "Memory reserved"),
  );
}
