/**
 * Shows the differences between two versions of a spec. Values that look like secrets are not shown.
 * @module
 */

import { h } from "./dom.js";
import { exactText } from "./exact-json.js";
import { memoryText } from "./form-values.js";
import { networkName } from "./service-lists.js";
import { setUi, ui } from "./ui.js";

const SECRET = /pass|secret|token|key|credential|auth/i;

/**
 * A variable whose value is shown only when asked for.
 * @param {string} entry
 */
export function envVariable(entry) {
  const at = entry.indexOf("=");
  if (at < 0) return h("code", null, entry);
  const [name, value] = [entry.slice(0, at), entry.slice(at + 1)];
  const isSecret = SECRET.test(name) && value !== "" && !ui.isShowing;
  return h(
    "span",
    { class: "variable" },
    h("code", null, name),
    isSecret
      ? h(
          "button",
          {
            type: "button",
            class: "hidden-value",
            onclick: () => setUi({ isShowing: true }),
            title: "Show values that may be secret",
          },
          "••••••",
        )
      : h("code", { class: "value" }, value),
  );
}

/** Separates the path of a list from the identity of an entry. */
const OF_LIST = "\0";

/**
 * Parts of a spec by their path.
 * @param {any} value @param {string} path @param {Map<string, string>} into
 */
function flatten(value, path, into) {
  if (Array.isArray(value)) {
    // Lists of words and variables are compared by what is in them.
    for (const item of value) {
      if (typeof item === "object" && item) into.set(path + OF_LIST + exactText(item), entryText(path, item));
      else if (typeof item === "string" && /\.Env$/.test(path))
        into.set(`${path}.${item.split("=")[0]}`, item.split("=").slice(1).join("="));
      else into.set(path + OF_LIST + item, String(item));
    }
  } else if (value && typeof value === "object") {
    for (const key in value) flatten(value[key], path ? `${path}.${key}` : key, into);
  } else if (value !== undefined && value !== null && value !== "") {
    into.set(path, String(value));
  }
  return into;
}

/**
 * Short descriptions of list entries.
 * @type {[RegExp, (item: any) => (string | false | undefined)[]][]}
 */
const ENTRY_TEXTS = [
  [
    /Ports$/,
    (port) => [
      `${port.PublishedPort || "any port"} → ${port.TargetPort}`,
      port.Protocol !== "tcp" && `/${port.Protocol}`,
      port.PublishMode === "host" && " (host mode)",
    ],
  ],
  [
    /Mounts$/,
    (mount) => [
      `${mount.Source ?? mount.Type} → ${mount.Target}`,
      mount.ReadOnly && ", read only",
      ...["BindOptions", "VolumeOptions", "TmpfsOptions"].map((name) => mount[name] && `, ${exactText(mount[name])}`),
    ],
  ],
  [/(Secrets|Configs)$/, (item) => [`${item.SecretName ?? item.ConfigName}`, item.File && ` → ${fileText(item.File)}`]],
  [
    /Networks$/,
    (network) => [networkName(network.Target), network.Aliases?.length > 0 && ` as ${network.Aliases.join(", ")}`],
  ],
];

/** @param {any} file */
const fileText = ({ Name: name, UID: user, GID: group, Mode: mode }) =>
  [name, (user !== "0" || group !== "0") && ` owner ${user}:${group}`, mode !== 0o444 && ` 0${mode.toString(8)}`]
    .filter(Boolean)
    .join("");

/** @param {string} path @param {any} item */
function entryText(path, item) {
  const text = ENTRY_TEXTS.find(([pattern]) => pattern.test(path))?.[1];
  if (text) return text(item).filter(Boolean).join("");
  return Object.entries(item)
    .filter(([, value]) => value !== "" && value !== null)
    .map(([key, value]) => `${key}: ${typeof value === "object" ? exactText(value) : value}`)
    .join(", ");
}

/**
 * Display names of spec paths.
 * @type {[RegExp, string][]}
 */
const SETTING_NAMES = [
  [/^TaskTemplate\.ContainerSpec\.Env\./, "Variable "],
  [/^Labels\./, "Label "],
  [/^TaskTemplate\.ContainerSpec\./, ""],
  [/^TaskTemplate\.ForceUpdate$/, "Restarts"],
  [/^TaskTemplate\.Resources\.Limits\.MemoryBytes$/, "Memory limit"],
  [/^TaskTemplate\.Resources\.Limits\.NanoCPUs$/, "CPU limit"],
  [/^TaskTemplate\.Placement\.Constraints$/, "Placement"],
  [/^TaskTemplate\./, ""],
  [/^Mode\.Replicated\.Replicas$/, "Replicas"],
  [/^UpdateConfig\.Parallelism$/, "Update parallelism"],
  [/^UpdateConfig\.Order$/, "Update order"],
  [/^UpdateConfig\.FailureAction$/, "On update failure"],
  [/^EndpointSpec\./, ""],
];

/** @param {string} path */
function settingName(path) {
  const name = path.split(OF_LIST)[0];
  for (const [pattern, text] of SETTING_NAMES) if (pattern.test(name)) return name.replace(pattern, text);
  return name;
}

/**
 * The managers' defaults for unset fields. All other fields default to empty, zero or `false`.
 * @type {[RegExp, string][]}
 */
const DEFAULTS = [
  [/^(Update|Rollback)Config\.Parallelism$/, "1"],
  [/^(Update|Rollback)Config\.FailureAction$/, "pause"],
  [/^(Update|Rollback)Config\.Order$/, "stop-first"],
  [/^(Update|Rollback)Config\.Monitor$/, "5000000000"],
  [/^Mode\.Replicated\.Replicas$/, "1"],
  [/^EndpointSpec\.Mode$/, "vip"],
  [/\.RestartPolicy\.Condition$/, "any"],
  [/\.RestartPolicy\.Delay$/, "5000000000"],
  [/\.StopGracePeriod$/, "10000000000"],
  [/\.Isolation$/, "default"],
  [/^TaskTemplate\.Runtime$/, "container"],
  [/\.(Env|Labels)\.|^Labels\.|Swappiness$/, ""],
];

/** @param {string} path */
const defaultOf = (path) => DEFAULTS.find(([pattern]) => pattern.test(path))?.[1];

/**
 * A number with its unit.
 * @param {string} path @param {string} value
 */
function valueText(path, value) {
  if (!/^\d+$/.test(value) || path.includes(OF_LIST) || defaultOf(path) === "") return value;
  if (/Bytes$/.test(path)) return memoryText(Number(value));
  if (/NanoCPUs$/.test(path)) return String(Number(value) / 1e9);
  if (/(Delay|Monitor|Window|Interval|Timeout|Period)$/.test(path)) return `${Number(value) / 1e9} s`;
  return value;
}

/** @param {any} before @param {any} after @returns {{ name: string, old: string, now: string }[]} */
export function compareSpecs(before, after) {
  const [old, now] = [flatten(before, "", new Map()), flatten(after, "", new Map())];
  const rows = [];
  for (const path of new Set([...old.keys(), ...now.keys()])) {
    const usual = defaultOf(path);
    const [was, is] = [old, now].map((all) => all.get(path) ?? usual ?? "");
    const isNothing = (/** @type {string} */ value) => usual === undefined && /^(0|false|)$/.test(value);
    if ((was !== is && !(isNothing(was) && isNothing(is))) || (usual === "" && old.has(path) !== now.has(path)))
      rows.push({ name: settingName(path), old: valueText(path, was), now: valueText(path, is) });
  }
  return rows;
}

/** @param {any} before @param {any} after */
export function differences(before, after) {
  /** @type {Map<string, [string[], string[]]>} */
  const rows = new Map();
  for (const { name, old, now } of compareSpecs(before, after)) {
    const [olds, nows] = rows.get(name) ?? [[], []];
    rows.set(name, [olds.concat(old || []), nows.concat(now || [])]);
  }
  if (!rows.size) return h("p", { class: "quiet" }, "No differences.");
  const shown = (/** @type {string} */ name, /** @type {string} */ value) =>
    SECRET.test(name) && !ui.isShowing ? "••••••" : value.replace(/@sha256:([0-9a-f]{12})[0-9a-f]+/, " ($1…)");
  return h(
    "div",
    { class: "differences" },
    [...rows].map(([name, [olds, nows]]) =>
      h(
        "div",
        { key: name, class: "difference" },
        h("b", null, name),
        olds.map((value, i) => h("del", { key: `del${i}` }, shown(name, value))),
        nows.map((value, i) => h("ins", { key: `ins${i}` }, shown(name, value))),
      ),
    ),
  );
}
