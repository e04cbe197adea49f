/**
 * A service's domains and their certificates, at the top of its page.
 * @module
 */

import { get } from "./api.js";
import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { timeElement } from "./ui.js";

/** @typedef {{ Address: string, Certificate: string, Expires: string }} Route */
/** @typedef {{ Places: Route[], Trouble: string }} Domains */

/** Issuing a certificate takes a few seconds, and no event reports it. */
const POLL_INTERVAL = 3000;

/**
 * What is known of each service, and of which version.
 * @type {Map<string, { version: number, asked: number, names: Domains | null }>}
 */
const known = new Map();

/** @param {any} service */
const mayHaveDomains = (service) =>
  Object.keys(service.Spec.Labels ?? {}).some((label) => /^(skep\.(http|tls)|traefik\.|caddy)/i.test(label));

/** @param {Domains | null} names */
const isUnfinished = (names) =>
  !names || Boolean(names.Trouble) || names.Places.some((route) => !route.Certificate && !/^http:/.test(route.Address));

/** @param {any} service @returns {Domains | null} */
function domainsOf(service) {
  const version = service.Version?.Index;
  const before = known.get(service.ID);
  const isOld = !before || before.version !== version;
  if (isOld || (isUnfinished(before.names) && Date.now() - before.asked >= POLL_INTERVAL)) {
    known.set(service.ID, { version, asked: Date.now(), names: before?.names ?? null });
    get(`/services/${service.ID}/names`).then(
      (names) => {
        known.set(service.ID, { version, asked: Date.now(), names });
        redraw();
        if (isUnfinished(names)) setTimeout(redraw, POLL_INTERVAL);
      },
      () => {}, // The engine has no reverse proxy.
    );
  }
  return before?.names ?? null;
}

/** @param {Route} route */
function certificate({ Address, Certificate, Expires }) {
  if (/^http:/.test(Address)) return "no TLS";
  if (!Certificate) return "no certificate yet";
  if (!Expires) return "self-signed certificate: browsers show a warning";
  return [`certificate issued by ${Certificate}, expires `, timeElement(Date.parse(Expires))];
}

/** @param {any} service */
export function serviceDomains(service) {
  const names = mayHaveDomains(service) ? domainsOf(service) : null;
  if (!names || (!names.Places.length && !names.Trouble)) return null;
  return h(
    "section",
    { key: "names", class: "names", "aria-label": "Domains" },
    names.Places.map((route) =>
      h(
        "p",
        { key: route.Address },
        /^https?:[^*]*$/.test(route.Address)
          ? h("a", { href: route.Address, target: "_blank", rel: "noreferrer" }, route.Address)
          : h("b", null, route.Address),
        h("span", { class: "quiet" }, " · ", certificate(route)),
      ),
    ),
    names.Trouble && h("p", { class: "error" }, names.Trouble),
  );
}
