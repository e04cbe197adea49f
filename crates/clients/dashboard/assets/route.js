/**
 * The views, and which one the page's address names.
 * @module
 */

import { cachedGet } from "./cache.js";

/**
 * Views by the first word of their link, and whether they are the swarm's.
 * @type {[string, string, boolean][]}
 */
export const VIEWS = [
  ["", "Overview", true],
  ["services", "Services", true],
  ["stacks", "Stacks", true],
  ["domains", "Domains", true],
  ["nodes", "Nodes", true],
  ["containers", "Containers", false],
  ["networks", "Networks", false],
  ["volumes", "Volumes", false],
  ["backups", "Backups", false],
  ["images", "Images", false],
  ["secrets", "Secrets", true],
  ["configs", "Configs", true],
  ["alerts", "Alerts", true],
  ["events", "Events", false],
  ["plugins", "Plugins", false],
];

/**
 * The groups of the menu, with their views. The first has no title.
 * @type {[string, string[]][]}
 */
export const MENU = [
  ["", [""]],
  ["Applications", ["stacks", "services", "domains"]],
  ["Data", ["volumes", "backups", "secrets", "configs"]],
  ["Infrastructure", ["nodes", "containers", "networks", "images", "registries", "plugins"]],
  ["Operations", ["alerts", "events", "people"]],
];

/**
 * Whether a view needs skep, and the engine is a dockerd.
 * @param {string} view
 */
export function isUnsupported(view) {
  const { data } = cachedGet("/version");
  return Boolean(data) && data.Platform?.Name !== "skep" && ["domains", "backups", "alerts"].includes(view);
}

export const route = () => location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
