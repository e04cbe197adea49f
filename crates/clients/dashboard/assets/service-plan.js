/**
 * The manager's answer to what a changed spec does to a service's tasks and data.
 * @module
 */

import { effects } from "./actions.js";
import { post } from "./api.js";
import { h } from "./dom.js";
import { exactText } from "./exact-json.js";
import { redraw } from "./redraw.js";
import { rolloutEffects } from "./service-actions.js";
import { areOfTasks, withChanges } from "./service-changes.js";

/** @typedef {{ text: string, plan?: { Restarts: string[], Data: string[] }, error?: import("./api.js").Refusal }} PlanRequest */

const TYPING_PAUSE_MS = 300;

/**
 * Returns a view of the effects of changes. It asks the manager whenever they differ from the last ones.
 * @param {any} service @returns {(changes: import("./service-changes.js").Change[]) => Child}
 */
export function plannedEffects(service) {
  /** @type {PlanRequest} */
  let latest = { text: "" };
  const send = async (/** @type {PlanRequest} */ request) => {
    if (request !== latest) return;
    try {
      request.plan = await post("/services/plan", new Blob([request.text], { type: "application/json" }));
    } catch (/** @type {any} */ error) {
      request.error = error;
    }
    redraw();
  };
  return (changes) => {
    const spec = withChanges(service.Spec, changes);
    if (service.JobStatus) return effects("The job's next run has these settings. Without a schedule, it starts now.");
    const text = exactText(spec);
    if (text !== latest.text) setTimeout(send, TYPING_PAUSE_MS, (latest = { text }));
    const { plan, error } = latest;
    // dockerd and earlier releases have no such route.
    if (error && [404, 405, 501].includes(error.status))
      return areOfTasks(changes)
        ? rolloutEffects(service, spec.UpdateConfig)
        : h("p", { class: "quiet" }, "Tasks are restarted only if the service gets its first domain.");
    if (error) return h("p", { class: "error" }, `The effects could not be checked: ${error.message}`);
    if (!plan) return h("p", { class: "quiet" }, "Checking the effects…");
    return [
      plan.Restarts.length > 0 && rolloutEffects(service, spec.UpdateConfig, plan.Restarts.length),
      plan.Data.length > 0 && effects(...plan.Data),
      plan.Restarts.length + plan.Data.length === 0 && h("p", { class: "quiet" }, "No tasks will be restarted."),
    ];
  };
}
