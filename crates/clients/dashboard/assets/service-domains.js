/**
 * A service's domains and their certificates, at the top of its page.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { iconFor } from "./icons.js";
import { timeElement } from "./ui.js";

/** @typedef {{ Address: string, Certificate: string, Expires: string }} Route */
/** @typedef {{ Places: Route[], Trouble: string, Maintenance?: string }} Domains */

/** Issuing a certificate takes a few seconds, and no event reports it. */
const POLL_SECONDS = 3;

/** @param {any} service */
const mayHaveDomains = (service) =>
  Object.keys(service.Spec.Labels ?? {}).some((label) => /^(skep\.(http|tls)|traefik\.|caddy)/i.test(label));

/** @param {string} address */
export const addressLink = (address) =>
  /^https?:[^*]*$/.test(address) ? h("a", { href: address, target: "_blank", rel: "noreferrer" }, address) : address;

/** @param {Route} route */
function certificate({ Address, Certificate, Expires }) {
  if (/^http:/.test(Address)) return "no TLS";
  if (!Certificate) return "no certificate yet";
  if (!Expires) return "certificate issued by the swarm";
  return [`certificate issued by ${Certificate}, expires `, timeElement(Date.parse(Expires))];
}

/** @param {any} service @returns {Domains | null} */
export const domainsOf = (service) =>
  mayHaveDomains(service) ? recentGet(`/services/${service.ID}/names`, "", POLL_SECONDS).data : null;

/** @param {any} service */
export function serviceDomains(service) {
  const names = domainsOf(service);
  if (!names || (!names.Places.length && !names.Trouble)) return null;
  return h(
    "section",
    { key: "names", class: "names", "aria-label": "Domains" },
    names.Places.map((route) =>
      h(
        "p",
        { key: route.Address },
        iconFor("Domains"),
        addressLink(route.Address),
        h("span", { class: "quiet" }, " · ", certificate(route)),
      ),
    ),
    names.Trouble && h("p", { class: "error" }, names.Trouble),
  );
}
