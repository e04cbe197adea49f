/**
 * The swarm-wide settings of the reverse proxy.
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
      title: "Domains and HTTPS",
      verb: "Save",
      content: () => [
        effects("The reverse proxy on every node routes HTTPS requests to services by domain."),
        formField("ACME account email", "acme-email", { type: "email" }),
        formField("ACME server", "acme-server", { placeholder: "Let's Encrypt" }, "The CA's directory URL, or off."),
        formField(
          "DNS-01 challenge provider",
          "acme-dns",
          { placeholder: "none" },
          "A URL, or the path of a program on the managers. Required for wildcard domains such as *.example.com.",
        ),
        formField("Also route by the labels of", "http-labels", {
          tag: "select",
          options: [
            ["", "none"],
            ["traefik", "Traefik"],
            ["caddy", "Caddy"],
            ["traefik,caddy", "Traefik and Caddy"],
          ],
        }),
        formField("Access log on each node", "http-log", {
          tag: "select",
          options: [
            ["", "none"],
            ["combined", "combined (nginx, Apache)"],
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
        return "Domain settings saved.";
      },
    });
  }, "");
