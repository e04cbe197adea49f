/**
 * The views, and which one the page's address names.
 * @module
 */

/**
 * Views by the first word of their link, and whether they are the swarm's.
 * @type {[string, string, boolean][]}
 */
export const VIEWS = [
  ["", "Swarm", true],
  ["services", "Services", true],
  ["stacks", "Stacks", true],
  ["nodes", "Nodes", true],
  ["containers", "Containers", false],
  ["networks", "Networks", false],
  ["volumes", "Volumes", false],
  ["images", "Images", false],
  ["secrets", "Secrets", true],
  ["configs", "Configs", true],
  ["events", "Events", false],
];

export const route = () => location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
