/**
 * Stacks: the list, and what runs of each.
 * @module
 */

import { requestJson } from "./api.js";
import { stackFacts, stackState } from "./applications.js";
import { cachedGet, invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { plural, shellQuote } from "./format.js";
import { iconFor } from "./icons.js";
import { logSearchView } from "./log-search.js";
import { sourceOfServices } from "./log-source.js";
import { logView } from "./logs.js";
import { serviceCharts } from "./metrics.js";
import { servicesTable } from "./services.js";
import { stackEditor } from "./stack-editor.js";
import { automationCard, fromGitButton, gitStacks } from "./stack-git.js";
import { releasesTab, rollBackButton } from "./stack-releases.js";
import { stackSwitch } from "./stack-switch.js";
import { servicesByStack, STACK_LABEL, taskCounts } from "./swarm.js";
import { table } from "./table.js";
import {
  card,
  emptyMessage,
  isAllowed,
  link,
  matchesSearch,
  operatorButton,
  searchField,
  serviceDot,
  tabs,
} from "./ui.js";

/**
 * Stacks by name, also those that have no service: a deployment may have failed on its way.
 * @returns {Map<string, any[]>}
 */
function allStacks() {
  const stacks = new Map(servicesByStack());
  for (const kind of ["network", "secret", "config"])
    for (const item of cachedGet(`/${kind}s`, [kind]).data ?? []) {
      const name = (item.Labels ?? item.Spec?.Labels)?.[STACK_LABEL];
      if (name && !stacks.has(name)) stacks.set(name, []);
    }
  for (const name of gitStacks()) if (!stacks.has(name)) stacks.set(name, []);
  return new Map([...stacks].sort());
}

const newStack = () =>
  isAllowed("operates") && h("a", { class: "button main", href: "#/stacks/-/file" }, "New stack", iconFor("New"));

export function stacksView() {
  const rows = [...allStacks()]
    .map(([name, services]) => ({ name, services }))
    .filter((item) => matchesSearch(item.name));
  const incompleteServices = (/** @type {any} */ item) =>
    item.services.filter((/** @type {any} */ service) => !taskCounts(service).isEnough).length;
  return [
    h("header", { class: "title" }, h("h1", null, "Stacks"), searchField("stacks"), fromGitButton(), newStack()),
    table({
      name: "stacks",
      rows,
      id: (row) => row.name,
      open: (row) => `#/stacks/${encodeURIComponent(row.name)}`,
      none: emptyMessage("No stacks yet. A stack is a set of services defined in one Compose file.", newStack()),
      columns: [
        {
          name: "Name",
          width: "1fr",
          by: (row) => row.name,
          cell: (row) => link(`#/stacks/${encodeURIComponent(row.name)}`, row.name),
        },
        {
          name: "State",
          width: "9rem",
          by: incompleteServices,
          cell: (row) => stackState(row.services),
        },
        {
          name: "Services",
          width: "3fr",
          wide: true,
          by: (row) => row.services.length,
          cell: (row) =>
            row.services.map((/** @type {any} */ service) =>
              h(
                "span",
                { key: service.ID, class: "chip" },
                serviceDot(service.Spec.Name),
                service.Spec.Name.replace(`${row.name}_`, ""),
              ),
            ),
        },
      ],
    }),
  ];
}

/** @param {string} name @param {string} part @param {string} release */
export function stackView(name, part, release) {
  const isNew = name === "-";
  const known = allStacks().get(name);
  const services = known ?? [];
  const change = stackSwitch(name);
  const base = `#/stacks/${encodeURIComponent(name)}`;
  const content = () => {
    if (isNew || part === "file") return stackEditor(isNew ? "" : name);
    if (part === "releases") return releasesTab(name, release);
    if (part === "logs" && services.length) return logView(sourceOfServices(services));
    if (part === "search" && services.length) return logSearchView(services);
    if (part === "metrics" && services.length) return serviceCharts(services);
    return [
      services.length > 0 && card(null, stackFacts(name, services)),
      automationCard(name),
      servicesTable(services, `stack-${name}`, emptyMessage("This stack has no services.")),
    ];
  };
  return [
    h(
      "header",
      { class: "title" },
      h(
        "div",
        { class: "title-text" },
        h("p", { class: "way" }, link("#/stacks", "Stacks")),
        h("h1", null, isNew ? "New stack" : name, known && stackState(services)),
      ),
      known &&
        h(
          "div",
          { class: "buttons" },
          rollBackButton(name),
          change && operatorButton(change.verb, change.open),
          operatorButton("Remove", () => removeStack(name), { kind: "plain bad" }),
        ),
    ),
    !isNew &&
      tabs(base, part, [
        ["", "Services"],
        ["metrics", "Metrics"],
        ["releases", "Releases"],
        ["logs", "Logs"],
        ["search", "Search logs"],
        ["file", "File"],
      ]),
    content(),
  ];
}

/** @param {string} name */
function removeStack(name) {
  const count = () => servicesByStack().get(name)?.length ?? 0;
  openDialog({
    title: `Remove stack ${name}`,
    verb: "Remove",
    kind: "bad",
    content: () =>
      h(
        "ul",
        { class: "effects" },
        h(
          "li",
          null,
          count()
            ? `${plural(count(), "service")} will stop and be removed, along with the stack's networks, secrets and configs.`
            : "Its remaining networks, secrets and configs will be removed.",
        ),
        h("li", null, "Its volumes are kept."),
      ),
    command: () => `skep stack rm ${shellQuote(name)}`,
    act: async () => {
      await requestJson("POST", "/stack/remove", { name, text: "" });
      invalidate();
      location.hash = "#/stacks";
      return `${name} removed.`;
    },
  });
}
