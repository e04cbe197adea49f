/**
 * The images of one node or of all, each once, with what uses them.
 * @module
 */

import { effects, prune } from "./actions.js";
import { remove } from "./api.js";
import { containerName } from "./containers.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { byteSize, plural, shellQuote, shortId } from "./format.js";
import { enginePath, reachableNodes, swarm } from "./live.js";
import { pageTitle } from "./objects.js";
import { emptyText, fromNodes, nodeName, onNodes } from "./requests.js";
import { serviceName } from "./swarm.js";
import { table } from "./table.js";
import { emptyMessage, link, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";

/**
 * `tags` are by node. `users` are the names of services and containers, by the link to their page.
 * @typedef {{ id: string, size: number, created: number, tags: Map<string, string[]>, digests: string[],
 *   users: Map<string, string> }} Image
 */

const POLL_SECONDS = 10;

/** @param {Image} image */
const tagsOf = (image) => [...new Set([...image.tags.values()].flat())].sort();
/** @param {Image} image */
const nameOf = (image) => tagsOf(image).join(", ") || `${image.digests[0]?.split("@")[0] ?? ""} (untagged)`.trim();
/** @param {Image} image */
const nodesOf = (image) => [...image.tags.keys()].map(nodeName).sort().join(", ");

/** @param {string[]} nodes */
function imagesOf(nodes) {
  /** @type {Map<string, Image>} */
  const images = new Map();
  const answers = fromNodes("/images/json", POLL_SECONDS, nodes);
  for (const { node, data } of answers) {
    for (const { Id: id, Size: size, Created: created, RepoTags, RepoDigests } of data ?? []) {
      /** @type {Image} */
      const image = images.get(id) ?? { id, size, created, tags: new Map(), digests: [], users: new Map() };
      image.tags.set(
        node,
        (RepoTags ?? []).filter((/** @type {string} */ tag) => tag !== "<none>:<none>"),
      );
      image.digests.push(...(RepoDigests ?? []));
      images.set(id, image);
    }
  }
  addUsers(images, nodes);
  return { answers, images: [...images.values()] };
}

/** @param {Map<string, Image>} images @param {string[]} nodes */
function addUsers(images, nodes) {
  /** @type {(image: Image | undefined, service: any) => unknown} */
  const addService = (image, service) => image?.users.set(`#/services/${service.ID}`, serviceName(service));
  for (const { node, data } of fromNodes("/containers/json?all=1", POLL_SECONDS, nodes)) {
    for (const container of data ?? []) {
      const image = images.get(container.ImageID);
      const service = swarm.services.get(container.Labels?.["com.docker.swarm.service.id"]);
      if (service) addService(image, service);
      else image?.users.set(`#/containers/${node || "-"}/${container.Id}`, containerName(container));
    }
  }
  // A service without containers needs its image too.
  const byReference = new Map();
  for (const image of images.values()) {
    for (const name of [image.id, ...tagsOf(image), ...image.digests]) byReference.set(name.split("@").pop(), image);
  }
  for (const service of swarm.services.values()) {
    const reference = service.ImageDigest || service.Spec.TaskTemplate.ContainerSpec?.Image?.split("@").pop();
    addService(byReference.get(reference), service);
  }
}

/** @param {Image} image */
function removeImage(image) {
  // The engine refuses the ID of an image with several tags.
  const references = (/** @type {string[]} */ tags = []) => (tags.length ? tags : [image.id]);
  openDialog({
    title: `Remove image ${nameOf(image)}`,
    verb: "Remove",
    kind: "bad",
    content: () =>
      effects(
        `The image and its tags are removed from ${nodesOf(image)}.`,
        "Nodes where a container uses it keep it under its last tag, and report an error.",
      ),
    command: () =>
      `skep image rm ${image.tags.size > 1 ? "--swarm " : ""}${references(tagsOf(image)).map(shellQuote).join(" ")}`,
    act: async () => {
      await onNodes([...image.tags.keys()], async (engine, node) => {
        for (const name of references(image.tags.get(node)))
          await remove(`${engine}/images/${encodeURIComponent(name)}`);
      });
      return `${nameOf(image)} removed.`;
    },
  });
}

/** @param {string[]} nodes */
export function imagesTable(nodes) {
  const { answers, images } = imagesOf(nodes);
  const rows = images.filter((row) => matchesSearch(nameOf(row), shortId(row.id), nodesOf(row), ...row.users.values()));
  const total = rows.reduce((sum, row) => sum + row.size, 0);
  const users = (/** @type {Image} */ row) =>
    [...row.users].map(([href, name], i) => [i > 0 && ", ", link(href, name)]);
  const places = (/** @type {Image} */ row) =>
    nodes.length > 1 && row.tags.size === nodes.length ? "all" : nodesOf(row);
  return [
    h(
      "div",
      { key: "bar", class: "bar" },
      h("p", { class: "way" }, `${plural(rows.length, "image")}, ${byteSize(total)}`),
      nodes.length === 1 &&
        operatorButton("Remove unused", () => prune(enginePath(nodes[0]), "images"), { kind: "small" }),
    ),
    table({
      name: "images",
      rows,
      id: (row) => row.id,
      none: emptyMessage(emptyText(answers, "No images.")),
      columns: [
        { name: "Image", width: "3fr", by: nameOf, cell: (row) => h("code", null, nameOf(row)) },
        { name: "ID", width: "6.5rem", wide: true, cell: (row) => h("code", null, shortId(row.id)) },
        { name: "Used by", width: "2.5fr", by: (row) => row.users.size, cell: users },
        { name: "Nodes", width: "1.5fr", wide: true, by: (row) => row.tags.size, cell: places },
        { name: "Size", width: "5rem", by: (row) => row.size, cell: (row) => byteSize(row.size) },
        {
          name: "Created",
          width: "8rem",
          wide: true,
          by: (row) => row.created,
          cell: (row) => timeElement(row.created * 1000),
        },
        {
          name: "",
          width: "5.5rem",
          cell: (row) => operatorButton("Remove", () => removeImage(row), { kind: "small plain" }),
        },
      ],
    }),
  ];
}

export function imagesView() {
  const nodes = reachableNodes();
  const select = h(
    "select",
    { "aria-label": "Node", onchange: (/** @type {any} */ event) => setUi({ node: event.target.value }) },
    h("option", { value: "", selected: !ui.node }, "All nodes"),
    nodes.map((node) => h("option", { key: node, value: node, selected: node === ui.node }, nodeName(node))),
  );
  return [pageTitle("Images", "images", nodes.length > 1 && select), imagesTable(ui.node ? [ui.node] : nodes)];
}
