/**
 * Line icons on a grid of 24 by 24.
 * @module
 */

import { h } from "./dom.js";

/**
 * By the name of a view, or the first word of a button.
 * @type {{ [name: string]: string | undefined }}
 */
const PATHS = {
  Overview: "M8 3h8l5 9-5 9H8l-5-9zM10 9h4l2 3-2 3h-4l-2-3z",
  Host: "M3 4h18v12H3zM8 20h8M12 16v4",
  Services: "M12 3l8 4v10l-8 4-8-4V7zM4 7l8 4 8-4M12 11v10",
  Stacks: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  Domains: "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0h18M12 3c-5 5-5 13 0 18 5-5 5-13 0-18",
  Nodes: "M3 4h18v6H3zM3 14h18v6H3zM7 7h1M7 17h1",
  Containers: "M2 6h20v12H2zM7 10v4M12 10v4M17 10v4",
  Networks: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  Volumes: "M4 6a8 3 0 1 0 16 0A8 3 0 1 0 4 6v12a8 3 0 0 0 16 0V6M4 12a8 3 0 0 0 16 0",
  Backups: "M3 4h18v5H3zM5 9v11h14V9M10 13h4",
  Images: "M8 8h13v13H8zM16 4H4v12",
  Secrets: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4M12 15v2",
  Configs: "M5 3h9l5 5v13H5zM9 12h6M9 16h6",
  Alerts: "M4 17l2-3V9a6 6 0 0 1 12 0v5l2 3zM10 21h4",
  Events: "M2 12h4l3-8 6 16 3-8h4",
  Plugins: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  Registries: "M7 19a5 5 0 0 1-1-10 6 6 0 0 1 12 2 4 4 0 0 1 0 8z",
  Users: "M8 7a4 4 0 1 0 8 0 4 4 0 1 0-8 0M4 21a8 6 0 0 1 16 0",
  New: "M12 5v14M5 12h14",
  Edit: "M4 20l1-5L16 4l4 4L9 19zM13 7l4 4",
  Scale: "M8 9l4-5 4 5M8 15l4 5 4-5",
  Update: "M12 20V5M6 10l6-6 6 6",
  Restart: "M20 14a8 8 0 1 1-1-6M20 3v6h-6",
  Roll: "M9 4L4 9l5 5M4 9h11a5 5 0 0 1 0 10h-4",
  Remove: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  Run: "M7 4l13 8-13 8z",
  Download: "M12 4v11M7 11l5 5 5-5M5 20h14",
  Import: "M12 16V5M7 9l5-5 5 5M5 20h14",
};

/** @param {string} text The label beside the icon. */
export function iconFor(text) {
  const d = PATHS[text.split(" ")[0]];
  return d && h("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d }));
}
