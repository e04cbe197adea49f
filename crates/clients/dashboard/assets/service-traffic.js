/**
 * What decides who answers a service's requests: its canary, and its maintenance page.
 * @module
 */

import { effects } from "./actions.js";
import { post, remove } from "./api.js";
import { invalidate } from "./cache.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { capitalize, shellQuote } from "./format.js";
import { withCode } from "./problems.js";
import { domainsOf } from "./service-domains.js";
import { serviceName } from "./swarm.js";
import { formField, operatorButton, ui } from "./ui.js";

/**
 * The state of an update's canary, if it has one.
 * @param {any} service
 */
export function canaryState(service) {
  const message = service.UpdateStatus?.Message ?? "";
  if (!message.startsWith("canary: ")) return null;
  const promote = () => attempt(() => post(`/services/${service.ID}/promote`), "The update continues.");
  const isRunning = /^canary: (comparing|waiting)/.test(message);
  return h(
    "p",
    null,
    withCode(capitalize(message)),
    " ",
    isRunning && operatorButton("Promote", promote, { kind: "small" }),
  );
}

/** @param {any} service */
export function maintenanceButton(service) {
  const domains = domainsOf(service);
  if (!domains?.Places.length) return null;
  const path = `/services/${service.ID}/maintenance`;
  const name = serviceName(service);
  const end = () => attempt(() => remove(path).then(() => invalidate()), `${name} gets its requests again.`);
  if (domains.Maintenance) return operatorButton("End maintenance", end);
  return operatorButton("Maintenance", () =>
    openDialog({
      title: `Maintenance of ${name}`,
      verb: "Begin",
      content: () => [
        formField("Message", "maintenance", { placeholder: "This service is down for maintenance." }),
        effects("Its domains answer with 503 and this text, until you end it.", "Its tasks keep running."),
      ],
      command: () => `skep service maintenance ${shellQuote(name)} ${shellQuote(ui.maintenance ?? "")}`,
      act: async () => {
        await post(path, { Message: ui.maintenance ?? "" });
        invalidate();
        return `${name} is under maintenance.`;
      },
    }),
  );
}
