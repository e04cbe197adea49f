/**
 * Finds everything that has a page, by its name.
 * @module
 */

import { closeDialog, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { swarm } from "./live.js";
import { VIEWS } from "./route.js";
import { hostName, serviceName, servicesByStack, taskName } from "./swarm.js";
import { serviceDot, setUi, ui } from "./ui.js";

/**
 * Everything that has a page, by its name.
 * @returns {{ name: string, kind: string, to: string }[]}
 */
function searchTargets() {
  const all = [...VIEWS.map(([place, name]) => ({ name, kind: "", to: `#/${place}` }))];
  for (const service of swarm.services.values())
    all.push({ name: serviceName(service), kind: "service", to: `#/services/${service.ID}` });
  for (const node of swarm.nodes.values()) all.push({ name: hostName(node), kind: "node", to: `#/nodes/${node.ID}` });
  for (const name of servicesByStack().keys())
    all.push({ name, kind: "stack", to: `#/stacks/${encodeURIComponent(name)}` });
  if (ui.query?.length > 1)
    for (const task of swarm.tasks.values())
      if (task.state === "running" && task.container)
        all.push({ name: taskName(task), kind: "task", to: `#/containers/${task.node}/${task.container}` });
  return all;
}

export function openSearch() {
  setUi({ query: "", at: 0 });
  const found = () => {
    const words = (ui.query ?? "").toLowerCase().split(/\s+/).filter(Boolean);
    const fits = searchTargets().filter((target) =>
      words.every((/** @type {string} */ word) => `${target.name} ${target.kind}`.toLowerCase().includes(word)),
    );
    return fits
      .sort(
        (a, b) =>
          Number(b.name.toLowerCase().startsWith(words[0] ?? "")) -
          Number(a.name.toLowerCase().startsWith(words[0] ?? "")),
      )
      .slice(0, 12);
  };
  const move = (/** @type {KeyboardEvent} */ event) => {
    const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
    if (!step) return;
    event.preventDefault();
    const count = found().length || 1;
    setUi({ at: (ui.at + step + count) % count });
  };
  openDialog({
    title: "Go to",
    verb: "Go",
    content: () => [
      h("input", {
        type: "search",
        autofocus: true,
        "aria-label": "Name of a service, node, stack or task",
        placeholder: "Service, node, stack, task …",
        role: "combobox",
        "aria-expanded": "true",
        "aria-controls": "search-results",
        "aria-activedescendant": `search-result-${ui.at}`,
        value: ui.query ?? "",
        oninput: (/** @type {any} */ event) => setUi({ query: event.target.value, at: 0 }),
        onkeydown: move,
      }),
      h(
        "ul",
        { id: "search-results", class: "search-results", role: "listbox" },
        found().map((item, i) =>
          h(
            "li",
            { key: item.to, role: "none" },
            h(
              "a",
              {
                id: `search-result-${i}`,
                role: "option",
                "aria-selected": String(i === ui.at),
                href: item.to,
                tabindex: -1,
                onclick: closeDialog,
              },
              item.kind === "service" && serviceDot(item.name),
              item.name,
              h("span", { class: "quiet" }, item.kind),
            ),
          ),
        ),
      ),
    ],
    act: async () => {
      const target = found()[ui.at];
      if (target) location.hash = target.to;
    },
  });
}
