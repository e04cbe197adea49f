/**
 * What a form changes in a service's spec: only the edited fields. All else stays as it is, byte for byte.
 * @module
 */

import { HTTP_LABEL } from "./label-table.js";
import { areUntouched, entriesOf, rowsOf } from "./entry-rows.js";
import { exactText } from "./exact-json.js";
import { memoryText, nonEmptyLines, parseBytes } from "./form-values.js";
import { CONFIGS, LABELS, MOUNTS, NETWORKS, PORTS, SECRETS, VARIABLES } from "./service-lists.js";

/** @typedef {{ [name: string]: any }} Values */
/** @typedef {{ path: string, value: any }} Change */

const CONTAINER = "TaskTemplate.ContainerSpec";
const LIMITS = "TaskTemplate.Resources.Limits";

/**
 * Lists, by the name of their field.
 * @type {{ [name: string]: { path: string, kind: import("./entry-rows.js").EntryKind } }}
 */
export const LISTS = {
  env: { path: `${CONTAINER}.Env`, kind: VARIABLES },
  ports: { path: "EndpointSpec.Ports", kind: PORTS },
  networks: { path: "TaskTemplate.Networks", kind: NETWORKS },
  secrets: { path: `${CONTAINER}.Secrets`, kind: SECRETS },
  configs: { path: `${CONTAINER}.Configs`, kind: CONFIGS },
  mounts: { path: `${CONTAINER}.Mounts`, kind: MOUNTS },
  labels: { path: "Labels", kind: LABELS },
};

/** @param {string} text @param {string} what */
function wholeNumber(text, what) {
  if (!/^\d+$/.test(text.trim())) throw new Error(`Invalid number of ${what}: "${text}"`);
  return Number(text);
}

/** @param {string} text */
function processors(text) {
  const count = Number(text || 0);
  if (!Number.isFinite(count) || count < 0) throw new Error(`Invalid number of CPUs: "${text}"`);
  return Math.round(count * 1e9);
}

/**
 * Fields with one value: what they show of a setting, and the setting for what is in them.
 * @type {{ [name: string]: { path: string, show: (value: any) => string, read: (text: string) => any } }}
 */
const SETTINGS = {
  memory: { path: `${LIMITS}.MemoryBytes`, show: memoryText, read: parseBytes },
  cpus: { path: `${LIMITS}.NanoCPUs`, show: (value) => (value ? String(Number(value) / 1e9) : ""), read: processors },
  constraints: {
    path: "TaskTemplate.Placement.Constraints",
    show: (value) => (value ?? []).join("\n"),
    read: nonEmptyLines,
  },
  parallelism: {
    path: "UpdateConfig.Parallelism",
    show: (value) => String(value ?? 1),
    read: (text) => wholeNumber(text, "tasks"),
  },
  order: { path: "UpdateConfig.Order", show: (value) => value || "stop-first", read: (text) => text },
  failure: { path: "UpdateConfig.FailureAction", show: (value) => value || "pause", read: (text) => text },
};

/** @param {any} spec @param {string} path */
const valueAt = (spec, path) => path.split(".").reduce((value, key) => value?.[key], spec);

/** @param {any} spec @param {Change} change */
function setAt(spec, { path, value }) {
  const keys = path.split(".");
  const last = /** @type {string} */ (keys.pop());
  let at = spec;
  for (const key of keys) at = at[key] ??= {};
  at[last] = value;
}

/**
 * What the fields show of a spec.
 * @param {any} spec @returns {Values}
 */
export function formValues(spec) {
  const values = /** @type {Values} */ ({});
  for (const [name, { path, show }] of Object.entries(SETTINGS)) values[name] = show(valueAt(spec, path));
  for (const [name, { path, kind }] of Object.entries(LISTS)) values[name] = rowsOf(kind, entriesAt(spec, path));
  values.names = spec.Labels?.[HTTP_LABEL] ?? "";
  return values;
}

/** The entries of a list. Labels are pairs: the same ones each time, so that they can be compared. */
const pairsOfLabels = new WeakMap();

/** @param {any} spec @param {string} path @returns {any[]} */
function entriesAt(spec, path) {
  const found = valueAt(spec, path) ?? [];
  if (Array.isArray(found)) return found;
  if (!pairsOfLabels.has(found)) pairsOfLabels.set(found, Object.entries(found));
  return pairsOfLabels.get(found);
}

/**
 * What was changed in the fields since they showed the spec.
 * @param {any} spec @param {Values} values @returns {Change[]}
 */
export function changesIn(spec, values) {
  const changes = [];
  for (const [name, { path, show, read }] of Object.entries(SETTINGS))
    if (values[name] !== undefined && values[name] !== show(valueAt(spec, path)))
      changes.push({ path, value: read(values[name]) });
  for (const [name, { path, kind }] of Object.entries(LISTS)) {
    if (areUntouched(kind, values[name] ?? [], entriesAt(spec, path))) continue;
    const entries = entriesOf(kind, values[name]);
    changes.push({ path, value: kind === LABELS ? Object.fromEntries(entries) : entries });
  }
  return withDomains(spec, values, changes);
}

/**
 * The domains are a label with a field of its own.
 * @param {any} spec @param {Values} values @param {Change[]} changes
 */
function withDomains(spec, { names }, changes) {
  if (names === undefined || names.trim() === (spec.Labels?.[HTTP_LABEL] ?? "")) return changes;
  const others = changes.filter(({ path }) => path !== "Labels");
  const { [HTTP_LABEL]: _, ...labels } = changes.find(({ path }) => path === "Labels")?.value ?? spec.Labels ?? {};
  return [...others, { path: "Labels", value: names.trim() ? { ...labels, [HTTP_LABEL]: names.trim() } : labels }];
}

/**
 * The spec with the changes.
 * @param {any} spec @param {Change[]} changes
 */
export function withChanges(spec, changes) {
  const next = structuredClone(spec);
  for (const change of changes) setAt(next, change);
  return next;
}

/**
 * Makes changes to a spec that may be newer than the one they were meant for. What another user has changed meanwhile
 * is not overwritten.
 * @param {any} newest @param {any} meant @param {Change[]} changes
 */
export function applyChanges(newest, meant, changes) {
  for (const change of changes) {
    if (exactText(valueAt(newest, change.path)) !== exactText(valueAt(meant, change.path)))
      throw new Error(
        `${change.path.split(".").pop()} was changed by another user. Reopen the settings to see the change.`,
      );
    setAt(newest, change);
  }
}

/**
 * Whether changes are to the spec of tasks. This is an estimate for managers that have no plan route.
 * @param {Change[]} changes
 */
export const areOfTasks = (changes) => changes.some(({ path }) => !/^(Labels|UpdateConfig)/.test(path));
