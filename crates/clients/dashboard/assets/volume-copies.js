/**
 * Copies of a volume: on which nodes they are, and how old.
 * @module
 */

import { h } from "./dom.js";

/** @param {any} volume */
export const hasCopies = (volume) => volume.Driver === "skep" && volume.Scope === "global";

/** @param {any} copy */
function copyBadge(copy) {
  const isGood = ["writes", "can take over", "up to date"].includes(copy.State);
  const kind = copy.Problem ? "bad" : isGood ? "good" : "soon";
  const age = copy.AgeSeconds === undefined ? copy.State : `${copy.AgeSeconds} s old`;
  const aside = copy.SetAside && `has set aside ${copy.SetAside.join(", ")}`;
  const title = [copy.State, copy.Problem, aside].filter(Boolean).join("; ");
  return [h("span", { class: `badge ${kind}`, title }, `${copy.Node}: ${age}`), " "];
}

/**
 * The nodes that have a volume, the one that writes first.
 * @param {any} volume
 */
export function copiesState(volume) {
  if (!hasCopies(volume)) return "";
  /** @type {any[]} */
  const copies = [...(volume.Status?.Copies ?? [])];
  if (!copies.length) return h("span", { class: "quiet" }, "made with its first task");
  copies.sort((a, b) => Number(b.State === "writes") - Number(a.State === "writes"));
  const problem = volume.Status.Problem;
  return [problem && [h("span", { class: "badge bad", title: problem }, "at risk"), " "], copies.map(copyBadge)];
}
