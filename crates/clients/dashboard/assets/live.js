/**
 * What the page knows of the swarm. Views read it, and `watch.js` keeps it up to date.
 * @module
 */

import { hashCode } from "./format.js";

/** States of tasks that have not come to an end. */
const ACTIVE_STATES = new Set(["new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running"]);

export const swarm = {
  /** @type {any} */
  info: null,
  /** @type {Map<string, any>} */
  services: new Map(),
  /** @type {Map<string, any>} */
  nodes: new Map(),
  /** @type {Map<string, Task>} */
  tasks: new Map(),
  /** @type {Map<string, Set<Task>>} */
  tasksByService: new Map(),
  /** @type {Map<string, Set<Task>>} */
  tasksByNode: new Map(),
  /**
   * The last events, the newest first.
   * @type {any[]}
   */
  events: [],
  /**
   * The latest metrics of each node that reports them, by ID.
   * @type {Map<string, any>}
   */
  loads: new Map(),
  /**
   * What is wrong, the worst first; nothing until that is known.
   * @type {Problem[] | null}
   */
  problems: null,
  /** Whether other nodes' engines are reachable through this one. */
  canReachOthers: false,
  /** Whether the managers stream task changes and send alerts, which means that they run skep. */
  hasTaskStream: false,
  isReady: false,
  /** Why the connection is down, or empty. */
  connectionError: "",
};

/**
 * What was found out about each service, until a task of it changes.
 * @type {Map<string, Map<string, any>>}
 */
const foundByService = new Map();

/**
 * Finds something out about a service once for each change.
 * @template T
 * @param {string} service @param {string} what @param {() => T} find @returns {T}
 */
export function findOnce(service, what, find) {
  let cached = foundByService.get(service);
  if (!cached) foundByService.set(service, (cached = new Map()));
  if (!cached.has(what)) cached.set(what, find());
  return cached.get(what);
}

/** Whether this engine is a manager. */
export const isManager = () => Boolean(swarm.info?.Swarm?.ControlAvailable);
/**
 * The node that the dashboard is connected to.
 * @returns {string}
 */
export const ownNodeId = () => swarm.info?.Swarm?.NodeID ?? "";

/**
 * Paths of a node's own engine begin so.
 * @param {string} node
 */
export function enginePath(node) {
  return !node || node === ownNodeId() ? "" : `/nodes/${node}/engine`;
}

/**
 * Whether a node's containers can be reached from here.
 * @param {string} node
 */
export const canReach = (node) => enginePath(node) === "" || swarm.canReachOthers;

/** @returns {string[]} The IDs of the nodes whose engines can be asked, this one first. */
export function reachableNodes() {
  const ready = [...swarm.nodes.values()].filter((node) => node.Status.State === "ready" && canReach(node.ID));
  ready.sort((a, b) => a.Description?.Hostname?.localeCompare(b.Description?.Hostname));
  return [...new Set([ownNodeId(), ...ready.map((node) => node.ID)])];
}

/** @param {Task} task */
export const isActive = (task) => ACTIVE_STATES.has(task.state) && task.desired !== "remove";
/**
 * Whether the task is meant to be there.
 * @param {Task} task
 */
export const isWanted = (task) => task.desired === "running" || task.desired === "ready" || task.desired === "complete";

/** @type {Map<string, number>} */
let hues = new Map();

/**
 * The hue of a service. Those that follow each other lie far apart, and none is the red of failures.
 * @param {string} name
 */
export function hue(name) {
  if (!hues.has(name) && hues.size !== swarm.services.size) {
    const all = [...swarm.services.values()].sort(
      (a, b) => a.CreatedAt.localeCompare(b.CreatedAt) || a.ID.localeCompare(b.ID),
    );
    hues = new Map(all.map((service, i) => [service.Spec.Name, i]));
  }
  const at = hues.get(name) ?? hashCode(name) % 1000;
  return Math.round(50 + ((at * 0.618034 + 0.1) % 1) * 310);
}

/**
 * Drops the cached values of a service.
 * @param {string} service
 */
export const forgetFound = (service) => foundByService.delete(service);

/** @param {Map<string, Set<Task>>} index @param {string} key @param {Task} task */
function addToIndex(index, key, task) {
  const held = index.get(key);
  if (held) held.add(task);
  else index.set(key, new Set([task]));
}

/** @param {Task} task */
export function setTask(task) {
  dropTask(task.id);
  forgetFound(task.service);
  swarm.tasks.set(task.id, task);
  addToIndex(swarm.tasksByService, task.service, task);
  addToIndex(swarm.tasksByNode, task.node, task);
}

/** @param {string} id */
export function dropTask(id) {
  const old = swarm.tasks.get(id);
  if (!old) return;
  swarm.tasks.delete(id);
  forgetFound(old.service);
  swarm.tasksByService.get(old.service)?.delete(old);
  swarm.tasksByNode.get(old.node)?.delete(old);
}

/** @param {string} service */
export const tasksOf = (service) => [...(swarm.tasksByService.get(service) ?? [])];
