/**
 * The names that a service answers by, with their certificates, on top of its page.
 * @module
 */

import { get } from "./api.js";
import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { timeElement } from "./ui.js";

/** @typedef {{ Address: string, Certificate: string, Expires: string }} Place */
/** @typedef {{ Places: Place[], Trouble: string }} Names */

/** A certificate takes some seconds, and nobody tells when it is there. */
const ASK_AGAIN = 3000;

/**
 * What is known of each service, and of which version.
 * @type {Map<string, { version: number, asked: number, names: Names | null }>}
 */
const known = new Map();

/** @param {any} service */
const mayHaveNames = (service) =>
  Object.keys(service.Spec.Labels ?? {}).some((label) => /^(skep\.(http|tls)|traefik\.|caddy)/i.test(label));

/** @param {Names | null} names */
const isUnfinished = (names) =>
  !names || Boolean(names.Trouble) || names.Places.some((place) => !place.Certificate && !/^http:/.test(place.Address));

/** @param {any} service @returns {Names | null} */
function namesOf(service) {
  const version = service.Version?.Index;
  const before = known.get(service.ID);
  const isOld = !before || before.version !== version;
  if (isOld || (isUnfinished(before.names) && Date.now() - before.asked >= ASK_AGAIN)) {
    known.set(service.ID, { version, asked: Date.now(), names: before?.names ?? null });
    get(`/services/${service.ID}/names`).then(
      (names) => {
        known.set(service.ID, { version, asked: Date.now(), names });
        redraw();
        if (isUnfinished(names)) setTimeout(redraw, ASK_AGAIN);
      },
      () => {}, // An engine that serves no names.
    );
  }
  return before?.names ?? null;
}

/** @param {Place} place */
function certificate({ Address, Certificate, Expires }) {
  if (/^http:/.test(Address)) return "without TLS";
  if (!Certificate) return "no certificate yet";
  if (!Expires) return "certificate made by the swarm: browsers warn of it";
  return [`certificate of ${Certificate}, ends `, timeElement(Date.parse(Expires))];
}

/** @param {any} service */
export function servedNames(service) {
  const names = mayHaveNames(service) ? namesOf(service) : null;
  if (!names || (!names.Places.length && !names.Trouble)) return null;
  return h(
    "section",
    { key: "names", class: "names", "aria-label": "Names" },
    names.Places.map((place) =>
      h(
        "p",
        { key: place.Address },
        /^https?:[^*]*$/.test(place.Address)
          ? h("a", { href: place.Address, target: "_blank", rel: "noreferrer" }, place.Address)
          : h("b", null, place.Address),
        h("span", { class: "quiet" }, " · ", certificate(place)),
      ),
    ),
    names.Trouble && h("p", { class: "error" }, names.Trouble),
  );
}
