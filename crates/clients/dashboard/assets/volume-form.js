/**
 * The form for a new volume, with its replication and its backups, and the form that changes its backups.
 * @module
 */

import { effects } from "./actions.js";
import { get, post } from "./api.js";
import { cachedGet, invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { listText, shellQuote } from "./format.js";
import * as names from "./label-table.js";
import { isManager } from "./live.js";
import { servicesMounting } from "./objects.js";
import { updateService } from "./service-actions.js";
import { serviceName, STACK_LABEL } from "./swarm.js";
import { formField, setUi, ui } from "./ui.js";

const { BACKUP_LABEL, BACKUP_SETTINGS } = names;
const COPIES = [
  ["", "none"],
  ["2", "on 2 nodes"],
  ["3", "on 3 nodes"],
];
const SCHEDULES = ["@hourly", "@every 6h", "@daily", "@weekly", "@monthly"];
const LABELS = BACKUP_SETTINGS.map(({ label }) => label);
/** @type {{ [label: string]: string | undefined }} */
const TITLES = {
  [names.BACKUP_LABEL]: "Backup schedule",
  [names.BACKUP_TO_LABEL]: "Backup destination",
  [names.BACKUP_SECRET_LABEL]: "Credentials",
  [names.BACKUP_KEEP_LABEL]: "Retention",
  [names.BACKUP_BEFORE_LABEL]: "Before hook",
  [names.BACKUP_AFTER_LABEL]: "After hook",
};
const FIELDS = ["name", "copies", "every", "size", ...LABELS];

/** @param {string[]} fields @returns {[string, string][]} */
const filled = (fields) => fields.filter((field) => ui[field].trim()).map((field) => [field, ui[field].trim()]);

// Fields that are hidden do not count.
const options = () => filled(ui.copies ? ["copies", "every", "size"] : ["size"]);
const hasSchedule = () => Boolean(ui[BACKUP_LABEL].trim());
const labels = () => (hasSchedule() ? filled(LABELS) : []);

const content = () => [
  formField("Name", "name", { autofocus: true }),
  formField("Size limit", "size", { placeholder: "none" }, "Such as 512m or 10g"),
  formField(
    "Replication",
    "copies",
    { tag: "select", options: COPIES },
    "A replicated volume follows its task, and is created where that first runs",
  ),
  ui.copies &&
    formField("Maximum lag", "every", { placeholder: "10s" }, "A failover loses the writes of up to this time"),
  backupFields(),
];

function backupFields() {
  /** @type {any[]} */
  const secrets = (isManager() && cachedGet("/secrets", ["secret"]).data) || [];
  const usable = secrets
    .filter(({ Spec }) => !Spec.Labels?.[names.REGISTRY_LABEL])
    .map(({ Spec }) => Spec.Labels?.[names.VERSION_OF_LABEL] || Spec.Name);
  const choices = [...new Set(["", ...usable, ui[names.BACKUP_SECRET_LABEL]])];
  /** @type {{ [label: string]: object | undefined }} */
  const inputs = {
    [BACKUP_LABEL]: { list: "schedules", placeholder: "none" },
    [names.BACKUP_TO_LABEL]: { placeholder: "s3://BUCKET/PATH" },
    [names.BACKUP_SECRET_LABEL]: { tag: "select", options: choices.map((name) => [name, name || "from daemon.json"]) },
    [names.BACKUP_KEEP_LABEL]: { placeholder: "all, or such as 7d,4w,12m" },
  };
  return [
    BACKUP_SETTINGS.filter(({ label }) => label === BACKUP_LABEL || hasSchedule()).map(({ label, help }) =>
      formField(TITLES[label] ?? label, label, inputs[label], help),
    ),
    h(
      "datalist",
      { id: "schedules" },
      SCHEDULES.map((value) => h("option", { value })),
    ),
  ];
}

/** @param {string} flag @param {[string, string][]} pairs */
const flags = (flag, pairs) => pairs.map((pair) => `${flag} ${shellQuote(pair.join("="))}`);

function command() {
  const driver = options().length > 0 ? ["--driver skep"] : [];
  const words = [...driver, ...flags("--opt", options()), ...flags("--label", labels()), shellQuote(ui.name.trim())];
  return `skep volume create ${words.join(" ")}`;
}

/** @param {string} engine The path of the chosen node's API. */
export function openNewVolume(engine) {
  setUi(Object.fromEntries(FIELDS.map((field) => [field, ""])));
  openDialog({
    title: "New volume",
    verb: "Create",
    wide: true,
    content: () => h("div", { class: "fields in-pairs" }, content()),
    command,
    act: async () => {
      // A replicated volume belongs to the swarm, and the chosen node may be a worker.
      const volumes = `${ui.copies ? "" : engine}/volumes`;
      const { Volumes: known } = await get(volumes);
      // The API would return it unchanged.
      if (known?.some((/** @type {any} */ it) => it.Name === ui.name.trim())) {
        throw new Error(`A volume named ${ui.name.trim()} exists already.`);
      }
      const made = await post(`${volumes}/create`, {
        Name: ui.name.trim(),
        Driver: options().length > 0 ? "skep" : undefined,
        DriverOpts: Object.fromEntries(options()),
        Labels: Object.fromEntries(labels()),
      });
      invalidate("/volumes");
      return `${made.Name} created.`;
    },
  });
}

/**
 * The labels of a volume cannot be changed, but those of its mounts override them.
 * @param {any} volume
 */
export function openSchedule(volume) {
  const services = servicesMounting(volume.Name);
  /** @type {(spec: any) => any[]} */
  const mountsIn = (spec) =>
    spec.TaskTemplate.ContainerSpec.Mounts.filter((/** @type {any} */ it) => it.Source === volume.Name);
  const before = { ...volume.Labels, ...mountsIn(services[0].Spec)[0].VolumeOptions?.Labels };
  setUi(Object.fromEntries(LABELS.map((label) => [label, before[label] ?? ""])));
  const changed = () => LABELS.filter((label) => ui[label].trim() !== (before[label] ?? ""));
  const setLabels = (/** @type {any} */ mount) => {
    const labels = ((mount.VolumeOptions ??= {}).Labels ??= {});
    for (const label of changed()) labels[label] = ui[label].trim() || (label === BACKUP_LABEL ? "none" : "");
  };
  openDialog({
    title: `Backup schedule of ${volume.Name}`,
    verb: "Save",
    wide: true,
    content: () => [
      h("div", { class: "fields in-pairs" }, backupFields()),
      effects(
        `The settings are stored with the mount, so the tasks of ${listText(services.map(serviceName))} restart.`,
        services.some(({ Spec }) => Spec.Labels?.[STACK_LABEL]) &&
          "The next deployment of the stack replaces them with those in its file.",
      ),
    ],
    isReady: () => changed().length > 0,
    act: async () => {
      for (const service of services) await updateService(service, (spec) => mountsIn(spec).forEach(setLabels));
      return "Schedule saved.";
    },
  });
}
