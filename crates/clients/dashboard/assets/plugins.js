/**
 * The plugins of all nodes. Only admins see them, because their settings can hold credentials.
 * @module
 */

import { effects, removeObject } from "./actions.js";
import { post, registryHeaders, request } from "./api.js";
import { invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { nonEmptyLines } from "./form-values.js";
import { shellQuote } from "./format.js";
import { enginePath, reachableNodes } from "./live.js";
import { pageTitle } from "./objects.js";
import { emptyText, fromNodes, nodeName, onNodes, postWithProgress, progressLine } from "./requests.js";
import { table } from "./table.js";
import { badge, button, emptyMessage, formField, isAllowed, matchesSearch, refusal, setUi, ui } from "./ui.js";

const POLL_SECONDS = 10;

/** @param {string} engine @param {string} name */
const pluginPath = (engine, name) => `${engine}/plugins/${encodeURIComponent(name)}`;
/** @param {any} plugin */
const capabilities = (plugin) => (plugin.Config.Interface.Types ?? []).join(", ").replace(/docker\.|\/[\d.]+/g, "");
const settingsField = () => formField("Settings", "settings", { tag: "textarea", rows: 3 }, "One KEY=VALUE per line");

export function pluginsView() {
  if (!isAllowed("administers")) return [h("h1", null, "Plugins"), refusal("plugins", "administers")];
  const answers = fromNodes("/plugins", POLL_SECONDS);
  const plugins = answers.flatMap(({ node, data }) => (data ?? []).map((/** @type {any} */ it) => ({ ...it, node })));
  return [
    pageTitle("Plugins", "plugins", button("Install plugin", openInstall, { kind: "main" })),
    table({
      name: "plugins",
      rows: plugins.filter((row) => matchesSearch(row.Name, nodeName(row.node), capabilities(row))),
      id: (row) => `${row.node} ${row.Id}`,
      none: emptyMessage(emptyText(answers, "No plugins. They add drivers for volumes, logs, networks and secrets.")),
      columns: [
        { name: "Plugin", width: "2fr", by: (row) => row.Name, cell: (row) => h("code", null, row.Name) },
        { name: "Node", by: (row) => nodeName(row.node), cell: (row) => nodeName(row.node) },
        {
          name: "State",
          width: "6rem",
          cell: (row) => (row.Enabled ? badge("good", "enabled") : badge("past", "disabled")),
        },
        { name: "Type", wide: true, by: capabilities, cell: capabilities },
        { name: "Description", width: "2fr", wide: true, cell: (row) => row.Config.Description },
        { name: "", width: "10rem", cell: pluginButtons },
      ],
    }),
  ];
}

/** @param {any} plugin */
function pluginButtons(plugin) {
  const path = pluginPath(enginePath(plugin.node), plugin.Name);
  const name = `${plugin.Name} on ${nodeName(plugin.node)}`;
  const verb = plugin.Enabled ? "Disable" : "Enable";
  const before = plugin.Settings.Env ?? [];
  const changed = () => nonEmptyLines(ui.settings).filter((line) => !before.includes(line));
  const toggle = () => {
    setUi({ settings: before.join("\n") });
    openDialog({
      title: `${verb} ${name}`,
      verb,
      content: () => (plugin.Enabled ? effects("The plugin stops, unless it is in use.") : settingsField()),
      command: () => `skep plugin ${verb.toLowerCase()} ${shellQuote(plugin.Name)}`,
      act: async () => {
        await (plugin.Enabled ? post(`${path}/disable`) : enable(path, changed())).finally(() =>
          invalidate("/plugins"),
        );
        return `${name} ${verb.toLowerCase()}d.`;
      },
    });
  };
  const remove = () => removeObject("plugin", name, path, "", "Its data is deleted too.");
  return [
    button(verb, toggle, { kind: "small plain" }),
    !plugin.Enabled && button("Remove", remove, { kind: "small plain" }),
  ];
}

/** @param {string} path @param {string[]} settings */
async function enable(path, settings) {
  if (settings.length) await post(`${path}/set`, settings);
  await post(`${path}/enable?timeout=0`);
}

function openInstall() {
  setUi({ image: "", alias: "", settings: "", node: "all" });
  const options = [["all", "All nodes"], ...reachableNodes().map((node) => [node, nodeName(node)])];
  openDialog({
    title: "Install plugin",
    verb: "Review privileges",
    content: () => [
      formField("Image", "image", { required: true, placeholder: "vieux/sshfs" }),
      formField("Alias", "alias", { placeholder: "none" }),
      formField("Node", "node", { tag: "select", options }),
      settingsField(),
    ],
    act: async () => {
      const remote = ui.image.trim();
      const path = `/api/plugins/privileges?${new URLSearchParams({ remote })}`;
      const answer = await request("GET", path, undefined, registryHeaders(remote));
      confirmInstall(remote, (await answer.json()) ?? []);
    },
  });
}

/** @param {string} remote @param {{ Name: string, Value: string[] }[]} privileges */
function confirmInstall(remote, privileges) {
  const [name, settings] = [ui.alias.trim(), nonEmptyLines(ui.settings)];
  const nodes = ui.node === "all" ? reachableNodes() : [ui.node];
  openDialog({
    title: `Install ${remote}`,
    verb: "Grant and install",
    kind: "bad",
    content: () => [
      h(
        "p",
        null,
        `It runs on ${nodes.map(nodeName).join(", ")} with ${privileges.length ? "these privileges:" : "no extra privileges."}`,
      ),
      effects(...privileges.map(({ Name, Value }) => `${Name}: ${Value.join(", ")}`)),
      progressLine(),
    ],
    command: () =>
      `skep plugin install ${[...(name ? ["--alias", name] : []), remote, ...settings].map(shellQuote).join(" ")}`,
    act: async () => {
      const query = new URLSearchParams({ remote, name });
      await onNodes(nodes, async (engine) => {
        await postWithProgress(`${engine}/plugins/pull?${query}`, privileges, registryHeaders(remote));
        await enable(pluginPath(engine, name || remote), settings);
      });
      return `${name || remote} installed.`;
    },
  });
}
