/**
 * The swarm-wide settings of the reverse proxy.
 * @module
 */

import { PROXY_SETTINGS } from "./label-table.js";
import { effects } from "./actions.js";
import { get, post } from "./api.js";
import { attempt, openDialog } from "./dialog.js";
import { shellQuote } from "./format.js";
import { formField, setUi, ui } from "./ui.js";

/** The labels by their fields, which are named after their flags. */
const LABELS = Object.fromEntries(PROXY_SETTINGS.map(({ flag, label }) => [flag, label]));
const FIELDS = Object.keys(LABELS);

/** @type {{ [flag: string]: string | undefined }} */
const TITLES = {
  "acme-email": "ACME email",
  "acme-server": "ACME server",
  "acme-dns": "DNS-01 provider or hook",
  "acme-profile": "Certificate profile",
  "http-labels": "Other proxies' labels",
  "http-log": "Access log",
  "http-trust": "Trusted proxies",
  "http-proxy-protocol": "PROXY protocol",
  "http-page": "Error page",
  "http-connections": "Connection limit",
};

/**
 * The choices of the settings that have few.
 * @type {{ [flag: string]: string[][] | undefined }}
 */
const OPTIONS = {
  "http-labels": [
    ["", "none"],
    ["traefik", "Traefik"],
    ["caddy", "Caddy"],
    ["traefik,caddy", "Traefik and Caddy"],
    ["traefik,containers", "Traefik, on containers too"],
    ["caddy,containers", "Caddy, on containers too"],
    ["traefik,caddy,containers", "both, on containers too"],
  ],
  "http-log": [
    ["", "off"],
    ["combined", "combined (nginx, Apache)"],
    ["json", "JSON"],
  ],
  "http-proxy-protocol": [
    ["", "false"],
    ["true", "true"],
  ],
};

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
        PROXY_SETTINGS.map(({ label, flag, help }) =>
          formField(TITLES[flag] ?? label, flag, OPTIONS[flag] ? { tag: "select", options: OPTIONS[flag] } : {}, help),
        ),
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
