/**
 * Names, counts and state texts of services, nodes and tasks.
 * @module
 */

import { parseTime } from "./format.js";
import { findOnce, isActive, isWanted, swarm, tasksOf } from "./live.js";

/** @param {any} service @returns {string} */
export const serviceName = (service) => service?.Spec?.Name ?? "";

/** @param {any} node @returns {string} */
export const hostName = (node) => node?.Spec?.Name || node?.Description?.Hostname || node?.ID || "";

/** @param {string} id */
export const hostNameById = (id) => (id ? hostName(swarm.nodes.get(id)) || id.slice(0, 12) : "");

/**
 * A task's display name.
 * @param {Task} task
 */
export function taskName(task) {
  const service = serviceName(swarm.services.get(task.service)) || task.service.slice(0, 12) || "container";
  return `${service}.${task.slot || hostNameById(task.node)}`;
}

/**
 * How a service is spread: `replicated`, `global`, or a job of either kind.
 * @param {any} service
 */
export function modeOf(service) {
  const mode = service?.Spec?.Mode ?? {};
  if (mode.Global) return { kind: "global", replicas: 0 };
  if (mode.GlobalJob) return { kind: "global job", replicas: 0 };
  if (mode.ReplicatedJob) {
    const { TotalCompletions: total, MaxConcurrent: most } = mode.ReplicatedJob;
    return { kind: "job", replicas: total ?? most ?? 1 };
  }
  return { kind: "replicated", replicas: mode.Replicated?.Replicas ?? 1 };
}

/**
 * How many tasks run, and how many should.
 * @param {any} service
 */
export const taskCounts = (service) => findOnce(service.ID, "count", () => countTasks(service));

/** @param {any} service */
function countTasks(service) {
  const { kind, replicas } = modeOf(service);
  const isJob = kind.endsWith("job");
  const iteration = service.JobStatus?.JobIteration?.Index ?? 0;
  let [running, done, all] = [0, 0, 0];
  const jobNodes = new Set();
  for (const task of swarm.tasksByService.get(service.ID) ?? []) {
    if (isJob && task.iteration !== iteration) continue;
    // A job's task that has failed for good is no longer wanted, but counts.
    if (isJob && (isWanted(task) || /failed|rejected/.test(task.state))) jobNodes.add(task.node);
    if (!isWanted(task) || swarm.nodes.get(task.node)?.Status.State === "down") continue;
    all++;
    if (task.state === "running") running++;
    if (task.state === "complete") done++;
  }
  const wanted = !kind.startsWith("global") ? replicas : isJob ? jobNodes.size : all;
  return { running, done, wanted, isJob, isEnough: isJob ? done + running >= wanted : running >= wanted };
}

/**
 * Tasks of the newest version of a service, and those of older ones.
 * @param {any} service
 */
export function tasksByVersion(service) {
  const tasks = tasksOf(service.ID).filter((task) => isActive(task));
  const newest = tasks.reduce((last, task) => (task.created > (last?.created ?? -1) ? task : last), tasks[0]);
  const isNew = (/** @type {Task} */ task) => task.version === newest?.version;
  return { fresh: tasks.filter(isNew), old: tasks.filter((task) => !isNew(task)), isNew };
}

/** @param {any} service */
export function isUpdating(service) {
  return /^(updating|rollback_started)$/.test(service?.UpdateStatus?.State ?? "");
}

/**
 * Why a task ended or has not started.
 * @param {Task} task
 */
export function taskReason(task) {
  if (task.state === "pending" && !task.node) return task.why || "pending";
  return task.why;
}

/** @type {{ [state: string]: string }} */
const STATE_TEXTS = {
  new: "new",
  pending: "pending",
  assigned: "assigned",
  accepted: "accepted",
  preparing: "preparing",
  ready: "ready",
  starting: "starting",
  running: "running",
  complete: "complete",
  shutdown: "stopped",
  failed: "failed",
  rejected: "rejected",
  remove: "removing",
  orphaned: "orphaned",
};

/** @param {string} state */
export const stateText = (state) => STATE_TEXTS[state] ?? state;

/**
 * What a state means, for a colour: `good`, `soon`, `bad`, `past`.
 * @param {Task} task
 */
export function taskTone(task) {
  if (/failed|rejected|orphaned/.test(task.state)) return "bad";
  if (task.state === "running" || task.state === "complete") return isWanted(task) ? "good" : "past";
  return isActive(task) ? "soon" : "past";
}

/** Nodes by name, managers first. */
export function nodesInOrder() {
  const rank = (/** @type {any} */ node) => (node.ManagerStatus?.Leader ? 0 : node.ManagerStatus ? 1 : 2);
  return [...swarm.nodes.values()].sort(
    (a, b) => rank(a) - rank(b) || hostName(a).localeCompare(hostName(b), undefined, { numeric: true }),
  );
}

/**
 * When an object was changed last.
 * @param {any} object
 */
export const changedAt = (object) => parseTime(object?.UpdatedAt);

export const STACK_LABEL = "com.docker.stack.namespace";

/**
 * Stacks by name, with their services.
 * @returns {Map<string, any[]>}
 */
export function servicesByStack() {
  const all = new Map();
  for (const service of swarm.services.values()) {
    const name = service.Spec.Labels?.[STACK_LABEL];
    if (name) all.set(name, [...(all.get(name) ?? []), service]);
  }
  return new Map([...all].sort());
}
