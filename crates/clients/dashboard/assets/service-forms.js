/**
 * Forms of services: a new one, and the settings of one.
 * @module
 */

import { attempt, openDialog } from "./dialog.js";
import { differences } from "./diff.js";
import { h } from "./dom.js";
import { entriesOf, entryList } from "./entry-rows.js";
import { splitShellWords } from "./form-values.js";
import { shellQuote } from "./format.js";
import { LOST_AFTER_LABEL } from "./label-table.js";
import { pinImage, readService, registryNote, sendService, updateService } from "./service-actions.js";
import { applyChanges, changesIn, formValues, LISTS, withChanges } from "./service-changes.js";
import { waitsForItsNode } from "./service-data.js";
import { CONFIGS, FLAGS, LABELS, MOUNTS, NETWORKS, PORTS, SECRETS, VARIABLES } from "./service-lists.js";
import { plannedEffects } from "./service-plan.js";
import { serviceName } from "./swarm.js";
import { formField, setUi, ui } from "./ui.js";

/** The fields for ports, networks, secrets, configs and mounts. */
const attachmentFields = () => [
  entryList("Ports", "ports", PORTS),
  entryList("Networks", "networks", NETWORKS),
  entryList("Secrets", "secrets", SECRETS),
  entryList("Configs", "configs", CONFIGS),
  entryList("Mounts", "mounts", MOUNTS),
];

/** The domains that the reverse proxy routes to the service. */
const domainsField = () => formField("Domains", "names", { placeholder: "shop.example.com" });

/** The spec that the form describes, but for the digest of its image. */
function newSpec() {
  const args = splitShellWords(ui.command ?? "");
  const spec = {
    Name: ui.name.trim(),
    TaskTemplate: { ContainerSpec: { Image: ui.image.trim(), ...(args.length && { Args: args }) } },
    Mode: ui.isGlobal ? { Global: {} } : { Replicated: { Replicas: Number(ui.replicas) } },
  };
  const lists = Object.fromEntries(Object.keys(LISTS).map((name) => [name, ui[name]]));
  return withChanges(spec, changesIn(spec, { ...lists, names: ui.names }));
}

/** Flags for the entries of all lists. What is not whole yet has none. */
const listFlags = () =>
  Object.entries(LISTS).flatMap(([name, { kind }]) =>
    /** @type {any[]} */ (ui[name] ?? []).flatMap((row) => {
      try {
        return entriesOf(kind, [row]).map(FLAGS[name]);
      } catch {
        return [];
      }
    }),
  );

export function createService() {
  setUi({
    ...{ name: "", image: "", replicas: "1", command: "", isGlobal: false, names: "" },
    ...Object.fromEntries(Object.keys(LISTS).map((name) => [name, []])),
  });
  openDialog({
    title: "New service",
    verb: "Create",
    wide: true,
    content: () => [
      h(
        "div",
        { class: "fields" },
        formField("Image", "image", { autofocus: true, required: true, placeholder: "nginx:1.29" }),
        formField("Name", "name", { placeholder: "web" }),
        !ui.isGlobal && formField("Replicas", "replicas", { type: "number", min: 0 }),
        formField("Global (one task per node)", "isGlobal", { type: "checkbox" }),
      ),
      formField("Command", "command", { placeholder: "image default" }),
      domainsField(),
      entryList("Environment", "env", VARIABLES, "Use secrets for passwords."),
      attachmentFields(),
      registryNote(),
    ],
    command: () =>
      [
        "skep service create",
        ui.name && `--name ${shellQuote(ui.name)}`,
        ui.isGlobal ? "--mode global" : ui.replicas !== "1" && `--replicas ${ui.replicas}`,
        ui.names?.trim() && `--http ${shellQuote(ui.names.trim())}`,
        ...listFlags(),
        shellQuote(ui.image || "IMAGE"),
        ui.command,
      ]
        .filter(Boolean)
        .join(" "),
    isReady: () => Boolean(ui.image?.trim()),
    act: async () => {
      const spec = newSpec();
      if (await waitsForItsNode(spec)) spec.Labels = { [LOST_AFTER_LABEL]: "never", ...spec.Labels };
      spec.TaskTemplate.ContainerSpec.Image = await pinImage(ui.image.trim());
      const made = await sendService("/services/create", spec, true, ui.image);
      location.hash = `#/services/${made.ID}`;
      return `${ui.name || "The service"} created.`;
    },
  });
}

/**
 * Settings of a service, with what changes shown before it does.
 * @param {any} service
 */
export const editService = (service) => attempt(async () => openSettings(await readService(service.ID)), "");

/** @param {any} service with all digits of its numbers */
function openSettings(service) {
  const spec = service.Spec;
  setUi(formValues(spec));
  const effectsOf = plannedEffects(service);
  const happens = () => {
    try {
      const changes = changesIn(spec, ui);
      if (!changes.length) return h("p", { class: "quiet" }, "No changes.");
      return [differences(spec, withChanges(spec, changes)), effectsOf(changes)];
    } catch (error) {
      return h("p", { class: "error" }, /** @type {Error} */ (error).message);
    }
  };
  openDialog({
    title: `Settings of ${serviceName(service)}`,
    verb: "Save",
    wide: true,
    content: () => [
      entryList("Environment", "env", VARIABLES),
      domainsField(),
      limitsAndUpdates(),
      attachmentFields(),
      formField("Placement", "constraints", { tag: "textarea", rows: 2, placeholder: "node.labels.disk==ssd" }),
      entryList("Labels", "labels", LABELS),
      h("section", { class: "happens" }, h("h3", null, "Changes"), happens()),
    ],
    act: async () => {
      const changes = changesIn(spec, ui);
      if (!changes.length) return "No changes.";
      await updateService(service, (now) => applyChanges(now, spec, changes));
      return `${serviceName(service)} updated.`;
    },
  });
}

const limitsAndUpdates = () =>
  h(
    "div",
    { class: "fields" },
    formField("Memory limit", "memory", { placeholder: "512M" }),
    formField("CPU limit", "cpus", { placeholder: "0.5" }),
    formField("Update parallelism", "parallelism", { type: "number", min: 0 }),
    formField("Update order", "order", {
      tag: "select",
      options: [
        ["stop-first", "old tasks stop first"],
        ["start-first", "new tasks start first"],
      ],
    }),
    formField("On update failure", "failure", {
      tag: "select",
      options: [
        ["pause", "pause"],
        ["rollback", "roll back"],
        ["continue", "continue"],
      ],
    }),
  );
