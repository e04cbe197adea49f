/**
 * A service's schedule, and its last scheduled runs and pre-deploy hooks.
 * @module
 */

import { recentGet } from "./cache.js";
import { attempt } from "./dialog.js";
import { h } from "./dom.js";
import { dateText, durationText } from "./format.js";
import { SCHEDULE_PAUSED_LABEL } from "./label-table.js";
import { updateService } from "./service-actions.js";
import { table } from "./table.js";
import { badge, card, emptyMessage, facts, operatorButton } from "./ui.js";

/**
 * Times are seconds since 1970.
 * @typedef {{ Trigger: string, Result: string, Due: number, Started: number | null, Finished: number | null,
 *   Message: string }} Run
 */
/**
 * @typedef {{ Schedule: string, TimeZone: string, Overlap: string, NextRun: number | null, Paused?: boolean,
 *   Runs: Run[] }} Runs
 */

/** No event reports a skipped tick, or the end of a run. */
const POLL_SECONDS = 3;

/** @type {{ [result: string]: string }} */
const TONES = { waiting: "soon", running: "soon", succeeded: "good", failed: "bad" };

/** @param {any} service */
export const hasRuns = (service) =>
  Object.keys(service.Spec.Labels ?? {}).some((label) => /^(skep\.(schedule|pre-deploy)|swarm\.cronjob\.)/.test(label));

/** @param {Run} run */
const duration = ({ Started, Finished }) => (Started && Finished ? durationText(Finished - Started) : "");

/** @param {any} service @param {boolean} isPaused */
function pauseButton(service, isPaused) {
  const change = (/** @type {any} */ spec) => {
    if (isPaused) delete spec.Labels[SCHEDULE_PAUSED_LABEL];
    else spec.Labels[SCHEDULE_PAUSED_LABEL] = "true";
  };
  const act = () => attempt(() => updateService(service, change), isPaused ? "Resumed." : "Paused.");
  return operatorButton(isPaused ? "Resume schedule" : "Pause schedule", act);
}

/** @param {any} service */
export function runsTab(service) {
  const { data, placeholder } = recentGet(`/services/${service.ID}/runs`, "", POLL_SECONDS);
  if (!data) return emptyMessage(placeholder);
  const found = /** @type {Runs} */ (data);
  const hook = found.Runs.find((run) => run.Trigger === "pre-deploy");
  const output = hook?.Message.split("\n").slice(1).join("\n");
  return [
    found.Schedule &&
      facts([
        ["Schedule", `${found.Schedule} (${found.TimeZone})`],
        ["Overlap", found.Overlap],
        ["Next run", found.NextRun ? dateText(found.NextRun * 1000) : found.Paused ? "paused" : "none"],
      ]),
    found.Schedule && h("p", null, pauseButton(service, Boolean(found.Paused))),
    table({
      name: `runs-${service.ID}`,
      rows: found.Runs,
      id: (run) => String(found.Runs.indexOf(run)),
      down: true,
      none: "No runs yet.",
      columns: [
        { name: "Due", cell: (run) => dateText(run.Due * 1000), by: (run) => run.Due },
        { name: "Trigger", cell: (run) => run.Trigger },
        { name: "Duration", cell: duration },
        { name: "Result", cell: (run) => badge(TONES[run.Result] ?? "past", run.Result) },
        { name: "Message", cell: (run) => run.Message.split("\n")[0] },
      ],
    }),
    output && card("Last lines of the last pre-deploy hook", h("pre", { class: "said" }, output)),
  ];
}
