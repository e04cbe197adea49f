/**
 * Stops all services of a stack, and starts them again with as many tasks as before. What they had is in a label of
 * each service meanwhile, so that any user can start them.
 * @module
 */

import { DASHBOARD_STOPPED_LABEL as STOPPED_LABEL } from "./label-table.js";
import { effects } from "./actions.js";
import { openDialog } from "./dialog.js";
import { plural, shellQuote } from "./format.js";
import { updateService } from "./service-actions.js";
import { modeOf, serviceName, servicesByStack } from "./swarm.js";

/** No node has this id, so services that run on every node run on none. */
const NO_NODE = "node.id==none";

/** @param {any} service */
export const isStopped = (service) => Boolean(service.Spec.Labels?.[STOPPED_LABEL]);

/**
 * Jobs come to their end by themselves.
 * @param {any} service
 */
const canStop = (service) => !isStopped(service) && !modeOf(service).kind.endsWith("job");

/** @param {any} spec */
function stop(spec) {
  const labels = (spec.Labels ??= {});
  if (spec.Mode.Global) {
    const placement = (spec.TaskTemplate.Placement ??= {});
    placement.Constraints = [...(placement.Constraints ?? []), NO_NODE];
    labels[STOPPED_LABEL] = "{}";
    return;
  }
  // The autoscaler would start tasks again.
  const scaling = Object.entries(labels).filter(([name]) => name.startsWith("skep.autoscale."));
  for (const [name] of scaling) delete labels[name];
  const replicas = spec.Mode.Replicated?.Replicas ?? 1;
  labels[STOPPED_LABEL] = JSON.stringify({ replicas, labels: Object.fromEntries(scaling) });
  spec.Mode.Replicated = { Replicas: 0 };
}

/** @param {any} spec */
function start(spec) {
  const { replicas = 1, labels = {} } = JSON.parse(spec.Labels[STOPPED_LABEL]);
  delete spec.Labels[STOPPED_LABEL];
  Object.assign(spec.Labels, labels);
  const placement = spec.TaskTemplate.Placement;
  if (spec.Mode.Global)
    placement.Constraints = placement.Constraints.filter((/** @type {string} */ one) => one !== NO_NODE);
  // It may have been scaled since.
  else if (!spec.Mode.Replicated?.Replicas) spec.Mode.Replicated = { Replicas: replicas };
}

/** @param {any} service */
function tasksText(service) {
  const { kind, replicas } = modeOf(service);
  const kept = isStopped(service) ? JSON.parse(service.Spec.Labels[STOPPED_LABEL]).replicas : replicas;
  return `${serviceName(service)}: ${kind === "global" ? "one task per node" : plural(kept ?? 1, "task")}`;
}

/**
 * What stops or starts a stack; nothing where there is nothing to stop or start.
 * @param {string} name
 * @returns {{ verb: "Stop" | "Start", open: () => void } | null}
 */
export function stackSwitch(name) {
  /** @type {() => any[]} */
  const services = () => servicesByStack().get(name) ?? [];
  const isStart = services().some(isStopped);
  const meant = () => services().filter(isStart ? isStopped : canStop);
  if (!meant().length) return null;
  const verb = isStart ? "Start" : "Stop";
  const scale = (/** @type {any} */ service) => {
    const count = isStart ? JSON.parse(service.Spec.Labels[STOPPED_LABEL]).replicas : 0;
    return `${shellQuote(serviceName(service))}=${count}`;
  };
  const replicated = () => meant().filter((service) => modeOf(service).kind === "replicated");
  const open = () =>
    openDialog({
      title: `${verb} ${name}`,
      verb,
      kind: isStart ? "" : "bad",
      content: () => [
        effects(...meant().map(tasksText)),
        effects(
          isStart
            ? "They start on nodes with enough resources."
            : "These tasks stop. Start restores the replica counts. Networks, volumes, secrets and configs are kept.",
        ),
      ],
      command: () => (replicated().length ? `skep service scale ${replicated().map(scale).join(" ")}` : ""),
      act: async () => {
        await Promise.all(meant().map((service) => updateService(service, isStart ? start : stop)));
        return `${name} is ${isStart ? "starting" : "stopping"}.`;
      },
    });
  return { verb, open };
}
