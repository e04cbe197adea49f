/**
 * A stack at a glance: its addresses, health, release, traffic and backups.
 * @module
 */

import { allVolumes } from "./backups.js";
import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { parseTime, plural } from "./format.js";
import { isActive, reachableNodes, swarm, tasksOf } from "./live.js";
import { addressLink } from "./service-domains.js";
import { releaseState } from "./stack-releases.js";
import { isStopped } from "./stack-switch.js";
import { taskCounts } from "./swarm.js";
import { releaseLink, releaseOrigin, timelineOf } from "./timeline.js";
import { badge, facts, link, timeElement } from "./ui.js";
import { backupStatus } from "./volume-backup.js";

/** Nodes report this often, and the rest changes more rarely. */
const POLL_SECONDS = 30;
const MAX_ADDRESSES = 4;

/** @param {any[]} services */
export function stackState(services) {
  const short = services.filter((service) => !taskCounts(service).isEnough).length;
  if (!services.length) return badge("bad", "no services");
  if (services.every(isStopped)) return badge("past", "stopped");
  if (short) return badge("bad", `${short} degraded`);
  const own = (swarm.problems ?? []).filter(({ about }) =>
    about.some(({ id }) => services.some(({ ID }) => ID === id)),
  );
  const bad = own.filter((problem) => problem.level === "bad").length;
  if (bad) return badge("bad", plural(bad, "problem"));
  return own.some((problem) => problem.source === "maintenance")
    ? badge("soon", "maintenance")
    : badge("good", "running");
}

/** @param {string} name @param {any[]} services */
export const applicationCard = (name, services) =>
  h(
    "article",
    { key: name, class: "card application" },
    h("h3", null, link(`#/stacks/${encodeURIComponent(name)}`, name), stackState(services)),
    stackFacts(name, services),
  );

/** @param {string} name @param {any[]} services */
export function stackFacts(name, services) {
  const [release] = timelineOf(name);
  const addresses = addressesOf(services);
  const more = addresses.length - MAX_ADDRESSES;
  return facts([
    [
      "Addresses",
      addresses.length > 0 && [
        addresses.slice(0, MAX_ADDRESSES).map((address) => h("p", { key: address }, addressLink(address))),
        more > 0 && link("#/domains", `and ${more} more`),
      ],
    ],
    [
      "Tasks",
      `${services.reduce((sum, service) => sum + taskCounts(service).running, 0)} running, of ${plural(services.length, "service")}`,
    ],
    [
      "Release",
      release && [
        releaseLink(name, release),
        " ",
        release.State !== "succeeded" && [releaseState(release), " "],
        releaseOrigin(release),
      ],
    ],
    ["Traffic", addresses.length > 0 && trafficOf(services)],
    ["Backup", backupsOf(services)],
  ]);
}

/** @param {any[]} services @returns {string[]} */
function addressesOf(services) {
  /** @type {{ ServiceID: string, Address: string }[]} */
  const routes = recentGet("/routes", "", POLL_SECONDS).data ?? [];
  const own = routes.filter((route) => route.Address && services.some(({ ID }) => ID === route.ServiceID));
  return [...new Set(own.map((route) => route.Address))];
}

/** @param {any[]} services @returns {Child} */
function trafficOf(services) {
  const { data } = recentGet("/traffic", "", POLL_SECONDS);
  if (!data) return null;
  const sum = (/** @type {string} */ name) => services.reduce((all, { ID }) => all + (data[ID]?.[name] ?? 0), 0);
  const requests = Math.round(sum("Requests"));
  const errors = Math.round(sum("Errors"));
  const share = errors ? badge(errors * 100 >= requests ? "bad" : "soon", plural(errors, "error")) : "no errors";
  return [plural(requests, "recent request"), requests > 0 && [", ", share]];
}

/**
 * A line for each volume that the services write to. Only their nodes are asked.
 * @param {any[]} services @returns {Child}
 */
function backupsOf(services) {
  const isWritten = (/** @type {any} */ mount) => mount.Type === "volume" && mount.Source && !mount.ReadOnly;
  const mountsOf = (/** @type {any} */ service) =>
    (service.Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).filter(isWritten);
  const writers = services.filter((service) => mountsOf(service).length);
  const used = new Set(
    writers.flatMap((service) =>
      tasksOf(service.ID)
        .filter(isActive)
        .map((task) => task.node),
    ),
  );
  const names = new Set(writers.flatMap(mountsOf).map((mount) => mount.Source));
  const nodes = reachableNodes().filter((node) => used.has(node));
  const volumes = allVolumes(POLL_SECONDS, nodes).volumes.filter((volume) => names.has(volume.Name));
  const backedUp = volumes.filter((volume) => backupStatus(volume).Schedule || backupStatus(volume).Last);
  if (!backedUp.length) return volumes.length > 0 && link("#/backups", "none");
  return backedUp.map((volume) =>
    h("p", { key: volume.href }, link(volume.href, volume.Name), ": ", testedState(backupStatus(volume))),
  );
}

/** @param {any} status @returns {Child} */
function testedState({ Error, Last, LastTest }) {
  if (Error) return badge("bad", "failed");
  if (LastTest?.Error) return badge("bad", "did not pass its test");
  if (LastTest) return ["tested ", timeElement(parseTime(LastTest.Time))];
  return Last ? ["made ", timeElement(parseTime(Last.Time)), ", never tested"] : "none yet";
}
