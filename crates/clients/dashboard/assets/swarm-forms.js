/**
 * Questions about the whole swarm: its beginning, and its examination.
 * @module
 */

import { effects } from "./actions.js";
import { get, post } from "./api.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { shellQuote } from "./format.js";
import { formField, setUi, ui } from "./ui.js";

/** Makes this host the first of a swarm. */
export function initSwarm() {
  setUi({ address: "" });
  openDialog({
    title: "Make a swarm of this host",
    verb: "Make it",
    content: () => [
      effects(
        "Services can run here, and spread over other hosts that join.",
        "Containers that run go on as they are.",
      ),
      formField("Address that others reach it by", "address", { placeholder: "the only one that it has" }),
    ],
    command: () => `skep swarm init${ui.address ? ` --advertise-addr ${ui.address}` : ""}`,
    act: async () => {
      await post("/swarm/init", { ListenAddr: "0.0.0.0:2377", AdvertiseAddr: ui.address.trim(), Spec: {} });
      location.reload();
    },
  });
}

const WEBHOOK_LABEL = "skep.webhook";

/** Where the swarm tells what is wrong. */
export const setWebhook = () =>
  attempt(async () => {
    const { Spec: spec, Version: version } = await get("/swarm");
    setUi({ webhook: spec.Labels?.[WEBHOOK_LABEL] ?? "" });
    const address = () => ui.webhook.trim();
    openDialog({
      title: "Messages",
      verb: "Save",
      content: () => [
        effects(
          "What this page shows in red is sent there once, and once more when it is over.",
          "Chats take it as it is: Slack, Mattermost, Discord and others.",
        ),
        formField(
          "Address of a webhook",
          "webhook",
          { type: "url", placeholder: "https://" },
          "Only administrators see it. Empty: nothing is sent.",
        ),
      ],
      isReady: () => !address() || /^https?:\/\/./.test(address()),
      command: () => `skep swarm update --webhook ${shellQuote(address()) || "''"}`,
      act: async () => {
        const { [WEBHOOK_LABEL]: _, ...labels } = spec.Labels ?? {};
        if (address()) labels[WEBHOOK_LABEL] = address();
        await post(`/swarm/update?version=${version.Index}`, { ...spec, Labels: labels });
        return address() ? "Messages go there from now on." : "No messages are sent.";
      },
    });
  }, "");

/** Has the managers look at everything that the swarm needs. */
export function runDoctor() {
  setUi({ findings: null, refusal: "" });
  get("/swarm/doctor").then(
    (findings) => setUi({ findings }),
    (error) => setUi({ refusal: error.status === 404 ? "This engine cannot examine its swarm." : error.message }),
  );
  const findingTone = (/** @type {string} */ level) => ({ ok: "good", warning: "soon" })[level] ?? "bad";
  openDialog({
    title: "Examination of the swarm",
    wide: true,
    content: () => {
      if (ui.refusal) return h("p", { class: "error" }, ui.refusal);
      if (!ui.findings) return h("p", { class: "quiet" }, "The nodes test the connections between them …");
      const odd = ui.findings.filter((/** @type {any} */ finding) => finding.Level !== "ok");
      return [
        h(
          "p",
          null,
          odd.length
            ? `${odd.length} of ${ui.findings.length} checks found something.`
            : `All ${ui.findings.length} checks are as they should be.`,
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
