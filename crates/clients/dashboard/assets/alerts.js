/**
 * The current problems, and the webhook that is notified of them.
 * @module
 */

import { cachedGet } from "./cache.js";
import { h } from "./dom.js";
import { ALERT_EMAIL_LABEL, WEBHOOK_LABEL } from "./label-table.js";
import { swarm } from "./live.js";
import { problemLine } from "./problems.js";
import { runDoctor, setWebhook } from "./swarm-forms.js";
import { adminButton, badge, button, card, isAllowed } from "./ui.js";

function webhookState() {
  if (!isAllowed("administers")) return "Only admins can see and change the webhook.";
  const { data, placeholder } = cachedGet("/swarm");
  if (!data) return placeholder;
  const address = data.Spec.Labels?.[WEBHOOK_LABEL];
  const email = data.Spec.Labels?.[ALERT_EMAIL_LABEL];
  if (!address && !email) return [badge("soon", "off"), " No webhook is set, so nobody is notified."];
  // The rest of the URL is a credential.
  const host = /\/\/(?:[^/]*@)?([^/?#]*)/.exec(address ?? "")?.[1];
  return [badge("good", "on"), " Alerts are sent to ", h("code", null, [host, email].filter(Boolean).join(", ")), "."];
}

/** @param {string} title @param {Problem["level"]} level @param {string} meaning */
function problemsCard(title, level, meaning) {
  const problems = swarm.problems?.filter((problem) => problem.level === level);
  return card(
    [title, " ", badge("past", problems?.length ?? "…")],
    h("p", { class: "hint" }, meaning),
    h("div", { class: "wrong" }, problems?.map(problemLine)),
  );
}

export const alertsView = () => [
  h("header", { class: "title" }, h("h1", null, "Alerts"), button("Run diagnostics", runDoctor)),
  problemsCard("Active alerts", "bad", "Problems that need an operator. They are sent to the webhook."),
  problemsCard("Warnings", "odd", "Problems that may resolve themselves. They are not sent."),
  card("Notifications", h("p", null, webhookState()), adminButton("Edit webhook", setWebhook)),
];
