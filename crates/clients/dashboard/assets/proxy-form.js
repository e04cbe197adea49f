/**
 * How services are served by name, for the whole swarm.
 * @module
 */

import { effects } from "./actions.js";
import { get, post } from "./api.js";
import { attempt, openDialog } from "./dialog.js";
import { shellQuote } from "./format.js";
import { formField, setUi, ui } from "./ui.js";

/** Labels of the swarm, by their fields; the flag of each is called as its field. */
const LABELS = {
  "acme-email": "skep.acme.email",
  "acme-server": "skep.acme.server",
  "acme-dns": "skep.acme.dns",
  "http-labels": "skep.http.labels",
  "http-log": "skep.http.log",
};

const FIELDS = /** @type {(keyof typeof LABELS)[]} */ (Object.keys(LABELS));

export const editProxySettings = () =>
  attempt(async () => {
    const { Spec: spec, Version: version } = await get("/swarm");
    const before = Object.fromEntries(FIELDS.map((field) => [field, spec.Labels?.[LABELS[field]] ?? ""]));
    setUi({ ...before });
    const changed = () => FIELDS.filter((field) => ui[field].trim() !== before[field]);
    openDialog({
      title: "Names of services",
      verb: "Save",
      content: () => [
        effects("Every node answers for a service by its names, over HTTPS."),
        formField("Address that the certificate authority writes to", "acme-email", { type: "email" }),
        formField("Certificate authority", "acme-server", { placeholder: "Let's Encrypt" }, "Its directory, or off."),
        formField(
          "Who sets records in the DNS",
          "acme-dns",
          { placeholder: "nobody" },
          "An address, or a program on the managers. Names like *.example.com need it.",
        ),
        formField("Labels that count beside skep's own", "http-labels", {
          tag: "select",
          options: [
            ["", "none"],
            ["traefik", "Traefik's"],
            ["caddy", "Caddy's"],
            ["traefik,caddy", "Traefik's and Caddy's"],
          ],
        }),
        formField("Log of requests, on each node", "http-log", {
          tag: "select",
          options: [
            ["", "none"],
            ["combined", "as nginx and Apache write it"],
            ["json", "JSON"],
          ],
        }),
      ],
      isReady: () => changed().length > 0,
      command: () =>
        `skep swarm update ${changed()
          .map((field) => `--${field} ${shellQuote(ui[field].trim()) || "''"}`)
          .join(" ")}`,
      act: async () => {
        const labels = { ...spec.Labels };
        for (const field of changed()) {
          if (ui[field].trim()) labels[LABELS[field]] = ui[field].trim();
          else delete labels[LABELS[field]];
        }
        await post(`/swarm/update?version=${version.Index}`, { ...spec, Labels: labels });
        return "Names are served so from now on.";
      },
    });
  }, "");
