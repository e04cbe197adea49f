/**
 * Runs a container on one host.
 * @module
 */

import { post, registryHeaders } from "./api.js";
import { invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { entriesOf, entryList } from "./entry-rows.js";
import { nonEmptyLines, parsePorts, splitShellWords } from "./form-values.js";
import { shellQuote } from "./format.js";
import { postWithProgress } from "./requests.js";
import { FLAGS, VARIABLES } from "./service-lists.js";
import { formField, setUi, ui } from "./ui.js";

/**
 * Runs a container on a host, and gets its image where it is not there.
 * @param {string} engine @param {string} place
 */
export function runContainer(engine, place) {
  setUi({ image: "", name: "", ports: "", env: [], command: "", volumes: "", restart: "unless-stopped", progress: "" });
  const volumes = () => nonEmptyLines(ui.volumes);
  openDialog({
    title: "Run a container",
    verb: "Run",
    wide: true,
    content: () => [
      h(
        "div",
        { class: "fields" },
        formField("Image", "image", { autofocus: true, required: true, placeholder: "nginx:1.29" }),
        formField("Name", "name", { placeholder: "web" }),
        formField("Ports", "ports", { placeholder: "8080:80" }),
        formField("Restart policy", "restart", {
          tag: "select",
          options: [
            ["unless-stopped", "restart unless stopped"],
            ["no", "do not restart"],
          ],
        }),
      ),
      entryList("Environment", "env", VARIABLES),
      formField(
        "Volumes",
        "volumes",
        { tag: "textarea", rows: 2, placeholder: "data:/var/lib/data" },
        "A volume name or host path, then the path in the container.",
      ),
      formField("Command", "command", { placeholder: "image default" }),
      ui.progress && h("p", { class: "quiet", role: "status" }, ui.progress),
    ],
    command: () =>
      [
        "skep run -d",
        ui.name && `--name ${shellQuote(ui.name)}`,
        ui.restart !== "no" && `--restart ${ui.restart}`,
        ...(ui.ports ?? "")
          .split(/[\s,]+/)
          .filter(Boolean)
          .map((/** @type {string} */ port) => `-p ${port}`),
        ...ui.env
          .filter((/** @type {any} */ row) => row.now[0])
          .flatMap((/** @type {any} */ row) => entriesOf(VARIABLES, [row]).map(FLAGS.env)),
        ...volumes().map((line) => `-v ${shellQuote(line)}`),
        shellQuote(ui.image || "IMAGE"),
        ui.command,
      ]
        .filter(Boolean)
        .join(" "),
    isReady: () => Boolean(ui.image?.trim()),
    act: async () => {
      const ports = parsePorts(ui.ports ?? "");
      const name = (/** @type {any} */ port) => `${port.TargetPort}/${port.Protocol}`;
      const words = splitShellWords(ui.command ?? "");
      const body = {
        Image: ui.image.trim(),
        Env: entriesOf(VARIABLES, ui.env),
        ...(words.length && { Cmd: words }),
        ExposedPorts: Object.fromEntries(ports.map((port) => [name(port), {}])),
        HostConfig: {
          Binds: volumes(),
          RestartPolicy: { Name: ui.restart },
          PortBindings: Object.fromEntries(
            ports.map((port) => [name(port), [{ HostPort: String(port.PublishedPort ?? "") }]]),
          ),
        },
      };
      const path = `${engine}/containers/create${ui.name?.trim() ? `?name=${encodeURIComponent(ui.name.trim())}` : ""}`;
      const made = await post(path, body).catch(async (error) => {
        if (error.status !== 404) throw error;
        await pullImage(engine, body.Image);
        return post(path, body);
      });
      await post(`${engine}/containers/${made.Id}/start`);
      invalidate("/containers");
      location.hash = `#/containers/${place || "-"}/${made.Id}`;
      return "Container started.";
    },
  });
}

/** @param {string} engine @param {string} image */
export async function pullImage(engine, image) {
  const [name, digest] = image.split("@");
  const at = name.lastIndexOf(":") > name.lastIndexOf("/") ? name.lastIndexOf(":") : name.length;
  const tag = digest ?? (name.slice(at + 1) || "latest");
  await postWithProgress(
    `${engine}/images/create?fromImage=${encodeURIComponent(name.slice(0, at))}&tag=${encodeURIComponent(tag)}`,
    undefined,
    registryHeaders(image),
  );
}
