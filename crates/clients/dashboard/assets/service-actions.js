/**
 * What can be done to a service: scale, update, restart, roll back, remove.
 * @module
 */

import { effects } from "./actions.js";
import { registryHeaders, remove, request } from "./api.js";
import { notify, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { exactText, parseExactly } from "./exact-json.js";
import { durationText, imageName, plural, shellQuote } from "./format.js";
import { isActive, swarm } from "./live.js";
import { modeOf, serviceName, taskCounts } from "./swarm.js";
import { formField, setUi, ui } from "./ui.js";

/**
 * A service as it is, with all digits of its numbers.
 * @param {string} id
 */
export async function readService(id) {
  const answer = await request("GET", `/api/services/${id}`);
  return parseExactly(await answer.text());
}

/**
 * Creates or updates a service. Credentials for the registry of its image go along.
 * @param {string} path @param {any} spec @param {boolean} [isNewImage]
 * @param {string} [typed] The image as the user wrote it, if `pinImage` has looked it up.
 * @param {boolean} [keepsImage] Not even a newer build replaces the digest.
 */
export async function sendService(path, spec, isNewImage = true, typed = "", keepsImage = false) {
  const body = new Blob([exactText(spec)], { type: "application/json" });
  const headers = {
    ...(isNewImage || typed ? registryHeaders(spec.TaskTemplate.ContainerSpec?.Image ?? "") : {}),
    ...(isNewImage ? {} : { "X-Skep-Resolve-Image": "same" }),
    ...(typed ? { "X-Skep-Resolve-Image": String(!typed.includes("@")) } : {}),
    ...(keepsImage ? { "X-Skep-Resolve-Image": "keep" } : {}),
  };
  const answer = await (await request("POST", `/api${path}`, body, headers)).json();
  for (const warning of answer?.Warnings ?? []) notify(warning, "odd");
  return answer;
}

/**
 * Changes the newest spec of a service. All that `change` does not touch stays as it is, also the digest,
 * except in a restart.
 * @param {any} service @param {(spec: any) => void} change @param {string} [more] @param {string} [typed]
 */
export async function updateService(service, change, more = "", typed = "") {
  const now = await readService(service.ID);
  const image = now.Spec.TaskTemplate.ContainerSpec?.Image;
  const restarts = now.Spec.TaskTemplate.ForceUpdate;
  change(now.Spec);
  // Without credentials, the managers keep those that they have.
  const isNewImage = now.Spec.TaskTemplate.ContainerSpec?.Image !== image;
  const keepsImage = !isNewImage && !typed && now.Spec.TaskTemplate.ForceUpdate === restarts;
  const path = `/services/${service.ID}/update?version=${now.Version.Index}${more}`;
  await sendService(path, now.Spec, isNewImage, typed, keepsImage);
}

/**
 * How tasks are replaced, in words.
 * @param {any} service @param {any} config @param {number} [planned] How many, if not all.
 */
export function rolloutEffects(service, config, planned) {
  const { running, wanted } = taskCounts(service);
  const count = planned ?? Math.max(running, wanted);
  const step = config?.Parallelism ?? 1;
  const how = step === 0 || step >= count ? "all at once" : `${step} at a time`;
  const pause = config?.Delay >= 1e9 ? `, with ${durationText(config.Delay / 1e9)} between batches` : "";
  const order =
    config?.Order === "start-first"
      ? "Each new task starts before its old one stops, unless that is the only writer of a local volume or path."
      : "Each old task stops before its new one starts.";
  const failing =
    { rollback: "the service is rolled back", continue: "the update continues" }[
      /** @type {string} */ (config?.FailureAction)
    ] ?? "the update is paused";
  return effects(`${plural(count, "task")} will be replaced, ${how}${pause}.`, order, `If new tasks fail, ${failing}.`);
}

/** @param {any} service */
export function scaleService(service) {
  const name = serviceName(service);
  const { replicas } = modeOf(service);
  setUi({ replicas });
  const wanted = () => Math.max(0, Math.floor(Number(ui.replicas)));
  const step = (/** @type {number} */ by) => () => setUi({ replicas: Math.max(0, wanted() + by) });
  const happens = () => {
    const more = wanted() - replicas;
    if (more === 0) return effects("No changes.");
    if (more > 0)
      return effects(
        `${plural(more, "task")} will start on nodes with enough resources.`,
        capacityWarning(service, more),
      );
    return effects(
      `${plural(-more, "task")} will stop, on the nodes that have most of them.`,
      wanted() === 0 && "The service will stop serving requests.",
    );
  };
  openDialog({
    title: `Scale ${name}`,
    verb: "Scale",
    content: () => [
      h(
        "div",
        { class: "stepper" },
        h("button", { type: "button", class: "button", onclick: step(-1), "aria-label": "Decrease" }, "−"),
        h("input", {
          type: "number",
          min: 0,
          max: 100000,
          name: "replicas",
          "aria-label": "Replicas",
          value: String(ui.replicas ?? ""),
          oninput: (/** @type {any} */ event) => setUi({ replicas: event.target.value }),
        }),
        h("button", { type: "button", class: "button", onclick: step(1), "aria-label": "Increase" }, "+"),
      ),
      happens(),
    ],
    command: () => `skep service scale ${shellQuote(name)}=${wanted()}`,
    isReady: () => String(ui.replicas).trim() !== "" && Number.isFinite(wanted()),
    act: async () => {
      const count = wanted();
      await updateService(service, (spec) => {
        const job = spec.Mode.ReplicatedJob;
        if (job) job.TotalCompletions = job.MaxConcurrent = count;
        else spec.Mode.Replicated = { Replicas: count };
      });
      return `${name} scaled to ${count}.`;
    },
  });
}

/**
 * Whether what the tasks reserve is there.
 * @param {any} service @param {number} more
 */
function capacityWarning(service, more) {
  const wants = service.Spec.TaskTemplate.Resources?.Reservations;
  if (!wants?.MemoryBytes && !wants?.NanoCPUs) return null;
  let fits = 0;
  for (const node of swarm.nodes.values()) {
    if (node.Spec.Availability !== "active" || node.Status.State !== "ready") continue;
    const { cpus, memory } = unreservedResources(node);
    fits += Math.floor(
      Math.min(wants.MemoryBytes ? memory / wants.MemoryBytes : 1e9, wants.NanoCPUs ? cpus / wants.NanoCPUs : 1e9),
    );
  }
  return fits < more ? `Given their resource reservations, only ${fits} of them can be scheduled now.` : null;
}

/**
 * The unreserved resources of a node.
 * @param {any} node
 */
export function unreservedResources(node) {
  const has = node.Description?.Resources ?? {};
  let [cpus, memory] = [has.NanoCPUs ?? 0, has.MemoryBytes ?? 0];
  for (const task of swarm.tasksByNode.get(node.ID) ?? []) {
    if (!isActive(task)) continue;
    const wants = swarm.services.get(task.service)?.Spec.TaskTemplate.Resources?.Reservations;
    cpus -= wants?.NanoCPUs ?? 0;
    memory -= wants?.MemoryBytes ?? 0;
  }
  return { cpus, memory, has };
}

/** Longer than the daemon waits for a registry, so that a slow one still decides the digest. */
const REGISTRY_TIMEOUT_MS = 130_000;

/**
 * The image with the digest that its registry has, so that all nodes run the same. If the registry does not answer,
 * each node asks for itself.
 * @param {string} name
 */
export async function pinImage(name) {
  if (name.includes("@")) return name;
  setUi({ asked: name });
  const late = new Promise((done) => setTimeout(done, REGISTRY_TIMEOUT_MS));
  const path = `/api/distribution/${encodeURIComponent(name)}/json`;
  const found = request("GET", path, undefined, registryHeaders(name)).then((answer) => answer.json());
  const answer = found.catch((error) => void notify(`${name} cannot be resolved: ${error.message}`, "odd"));
  const digest = (await Promise.race([answer, late]))?.Descriptor?.digest;
  setUi({ asked: "" });
  return digest ? `${name}@${digest}` : name;
}

/** The status line during a digest lookup. */
export const registryNote = () =>
  ui.asked && h("p", { class: "quiet", role: "status" }, `Resolving the digest of ${ui.asked} …`);

/** @param {any} service */
export function updateImage(service) {
  const name = serviceName(service);
  const now = imageName(service.Spec.TaskTemplate.ContainerSpec?.Image);
  setUi({ image: now });
  openDialog({
    title: `Update ${name}`,
    verb: "Update",
    content: () => [
      formField("Image", "image", { autofocus: true, required: true }),
      rolloutEffects(service, service.Spec.UpdateConfig),
      registryNote(),
    ],
    command: () => `skep service update --image ${shellQuote(ui.image)} ${shellQuote(name)}`,
    isReady: () => Boolean(ui.image?.trim()),
    act: async () => {
      const wanted = await pinImage(ui.image.trim());
      await updateService(service, (spec) => (spec.TaskTemplate.ContainerSpec.Image = wanted), "", ui.image);
      return `${name} is being updated to ${imageName(wanted)}.`;
    },
  });
}

/** @param {any} service */
export function restartService(service) {
  const name = serviceName(service);
  const verb = service.JobStatus ? "Run" : "Restart";
  openDialog({
    title: `${verb} ${name}`,
    verb,
    content: () => !service.JobStatus && rolloutEffects(service, service.Spec.UpdateConfig),
    command: () => `skep service update --force ${shellQuote(name)}`,
    act: async () => {
      await updateService(
        service,
        (spec) => (spec.TaskTemplate.ForceUpdate = (spec.TaskTemplate.ForceUpdate ?? 0) + 1),
      );
      return service.JobStatus ? `A run of ${name} is requested.` : `${name} is restarting.`;
    },
  });
}

/** @param {any} service @param {Child} differences */
export function rollBackService(service, differences) {
  const name = serviceName(service);
  openDialog({
    title: `Roll back ${name}`,
    verb: "Roll back",
    wide: true,
    content: () => [
      h("p", null, "The previous version will be restored:"),
      differences,
      rolloutEffects(service, service.Spec.RollbackConfig),
    ],
    command: () => `skep service rollback ${shellQuote(name)}`,
    act: async () => {
      await updateService(service, () => {}, "&rollback=previous");
      return `${name} is rolling back.`;
    },
  });
}

/** @param {any} service */
export function removeService(service) {
  const name = serviceName(service);
  const volumes = (service.Spec.TaskTemplate.ContainerSpec?.Mounts ?? []).filter(
    (/** @type {any} */ mount) => mount.Type === "volume" && mount.Source,
  );
  openDialog({
    title: `Remove ${name}`,
    verb: "Remove",
    kind: "bad",
    content: () =>
      effects(
        `${plural(taskCounts(service).running, "task")} will stop, and the service will be removed.`,
        volumes.length > 0 && "Its volumes are kept.",
      ),
    command: () => `skep service rm ${shellQuote(name)}`,
    act: async () => {
      await remove(`/services/${service.ID}`);
      location.hash = "#/services";
      return `${name} removed.`;
    },
  });
}
