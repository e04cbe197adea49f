/**
 * The replicas of a volume: their nodes and their age.
 * @module
 */

import { h } from "./dom.js";

/** @param {any} volume */
export const isReplicated = (volume) => volume.Driver === "skep" && volume.Scope === "global";

/** @param {any} volume @returns {string | undefined} */
export const primaryOf = (volume) =>
  volume.Status?.Copies?.find((/** @type {any} */ it) => it.State === "writes")?.NodeID;

/** @type {{ [state: string]: string }} */
const STATE_TEXTS = { writes: "primary", "can take over": "ready for failover" };

/** @param {any} replica */
function replicaBadge(replica) {
  const isGood = ["writes", "can take over", "up to date"].includes(replica.State);
  const kind = replica.Problem ? "bad" : isGood ? "good" : "soon";
  const state = STATE_TEXTS[replica.State] ?? replica.State;
  const age = replica.AgeSeconds === undefined ? state : `${replica.AgeSeconds} s old`;
  const aside = replica.SetAside && `has set aside ${replica.SetAside.join(", ")}`;
  const title = [state, replica.Problem, aside].filter(Boolean).join("; ");
  return [h("span", { class: `badge ${kind}`, title }, `${replica.Node}: ${age}`), " "];
}

/**
 * The replicas of a volume, the primary first.
 * @param {any} volume
 */
export function replicasState(volume) {
  if (!isReplicated(volume)) return "";
  /** @type {any[]} */
  const replicas = [...(volume.Status?.Copies ?? [])];
  if (!replicas.length) return h("span", { class: "quiet" }, "created with its first task");
  replicas.sort((a, b) => Number(b.State === "writes") - Number(a.State === "writes"));
  const problem = volume.Status.Problem;
  return [problem && [h("span", { class: "badge bad", title: problem }, "at risk"), " "], replicas.map(replicaBadge)];
}
