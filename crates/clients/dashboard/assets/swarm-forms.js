/**
 * Swarm-wide dialogs: init, alerts and diagnostics.
 * @module
 */

import { WEBHOOK_LABEL } from "./label-table.js";
import { effects } from "./actions.js";
import { get, post } from "./api.js";
import { invalidate } from "./cache.js";
import { attempt, notify, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { shellQuote } from "./format.js";
import { formField, setUi, ui } from "./ui.js";

/** Makes this host the first of a swarm. */
export function initSwarm() {
  setUi({ address: "" });
  openDialog({
    title: "Create a swarm on this host",
    verb: "Create",
    content: () => [
      effects("Services can then run on this host and on hosts that join.", "Running containers are not affected."),
      formField("Advertise address", "address", { placeholder: "detected if the host has only one" }),
    ],
    command: () => `skep swarm init${ui.address ? ` --advertise-addr ${ui.address}` : ""}`,
    act: async () => {
      await post("/swarm/init", { ListenAddr: "0.0.0.0:2377", AdvertiseAddr: ui.address.trim(), Spec: {} });
      location.reload();
    },
  });
}

/** Sets the webhook for alerts. */
export const setWebhook = () =>
  attempt(async () => {
    const { Spec: spec, Version: version } = await get("/swarm");
    setUi({ webhook: spec.Labels?.[WEBHOOK_LABEL] ?? "" });
    const address = () => ui.webhook.trim();
    openDialog({
      title: "Webhook",
      verb: "Save",
      content: () => [
        effects(
          "Each problem shown in red is sent to the webhook once, and again when it is resolved.",
          "The format works with Slack, Mattermost, Discord and others.",
        ),
        formField(
          "Webhook URL",
          "webhook",
          { type: "url", placeholder: "https://" },
          "Visible to admins only. Leave empty to disable alerts.",
        ),
      ],
      isReady: () => !address() || /^https?:\/\/./.test(address()),
      command: () => `skep swarm update --webhook ${shellQuote(address()) || "''"}`,
      act: async () => {
        const { [WEBHOOK_LABEL]: _, ...labels } = spec.Labels ?? {};
        if (address()) labels[WEBHOOK_LABEL] = address();
        const answer = await post(`/swarm/update?version=${version.Index}`, { ...spec, Labels: labels });
        invalidate("/swarm");
        for (const warning of answer?.Warnings ?? []) notify(warning, "bad");
        return address() ? "Alerts enabled." : "Alerts disabled.";
      },
    });
  }, "");

/** Runs `swarm doctor` and shows its findings. */
export function runDoctor() {
  setUi({ findings: null, refusal: "" });
  get("/swarm/doctor").then(
    (findings) => setUi({ findings }),
    (error) => setUi({ refusal: error.status === 404 ? "This engine does not support diagnostics." : error.message }),
  );
  const findingTone = (/** @type {string} */ level) => ({ ok: "good", warning: "soon" })[level] ?? "bad";
  openDialog({
    title: "Swarm diagnostics",
    wide: true,
    content: () => {
      if (ui.refusal) return h("p", { class: "error" }, ui.refusal);
      if (!ui.findings) return h("p", { class: "quiet" }, "Testing the connections between nodes …");
      const odd = ui.findings.filter((/** @type {any} */ finding) => finding.Level !== "ok");
      return [
        h(
          "p",
          null,
          odd.length
            ? `${odd.length} of ${ui.findings.length} checks reported an issue.`
            : `All ${ui.findings.length} checks passed.`,
        ),
        h(
          "ul",
          { class: "findings" },
          odd.map((/** @type {any} */ item, /** @type {number} */ i) =>
            h(
              "li",
              { key: i },
              h("span", { class: `badge ${findingTone(item.Level)}` }, item.Node),
              h("div", null, h("b", null, item.Text), item.Advice && h("p", { class: "quiet" }, item.Advice)),
            ),
          ),
        ),
      ];
    },
    command: () => "skep swarm doctor",
  });
}
