/**
 * Actions common to all object kinds. Each shows its effects and the equivalent command before it runs.
 * @module
 */

import { filtersQuery, post, remove } from "./api.js";
import { invalidate } from "./cache.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { byteSize } from "./format.js";

/**
 * What will happen, as a list.
 * @param {...Child} lines
 */
export const effects = (...lines) =>
  h(
    "ul",
    { class: "effects" },
    lines.filter(Boolean).map((line, i) => h("li", { key: i }, line)),
  );

/**
 * Starts, stops, restarts, pauses a container.
 * @param {string} engine @param {string} id @param {string} verb @param {string} name
 */
export const changeContainer = (engine, id, verb, name) =>
  attempt(() => post(`${engine}/containers/${id}/${verb}`), `${name}: ${verb} done.`);

/**
 * Removes an object after confirmation.
 * @param {string} kind @param {string} name @param {string} path @param {string} back @param {string} [what]
 */
export function removeObject(kind, name, path, back, what) {
  openDialog({
    title: `Remove ${kind} ${name}`,
    verb: "Remove",
    kind: "bad",
    content: () => effects(what ?? "This cannot be undone."),
    act: async () => {
      await remove(path);
      invalidate();
      if (back) location.hash = back;
      return `${name} removed.`;
    },
  });
}

/**
 * Removes images that no container uses, or containers that have ended.
 * @param {string} engine @param {"images" | "containers"} what
 */
export function prune(engine, what) {
  const filters = what === "images" ? "?" + filtersQuery({ dangling: ["false"] }) : "";
  openDialog({
    title: what === "images" ? "Remove unused images" : "Remove stopped containers",
    verb: "Remove",
    kind: "bad",
    content: () =>
      what === "images"
        ? effects(
            "Images used by running or stopped containers are kept.",
            "Other images are pulled again when they are needed.",
          )
        : effects("Data they wrote outside volumes is deleted."),
    command: () => (what === "images" ? "skep image prune -a" : "skep container prune"),
    act: async () => {
      const done = await post(`${engine}/${what}/prune${filters}`);
      invalidate();
      return `${byteSize(done.SpaceReclaimed ?? 0)} reclaimed.`;
    },
  });
}
