/**
 * The images of all nodes.
 * @module
 */

import { effects } from "./actions.js";
import { remove } from "./api.js";
import { invalidate, recentGet } from "./cache.js";
import { imagesTable } from "./containers.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { byteSize, shortId } from "./format.js";
import { canReach, enginePath, ownNodeId, swarm } from "./live.js";
import { pageTitle } from "./objects.js";
import { hostNameById } from "./swarm.js";
import { table } from "./table.js";
import { emptyMessage, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";

/**
 * An image by one of its names. Without a tag its name would mean another image: then it has an `id`.
 * @typedef {{ key: string, name: string, id: string, size: number, created: number, nodes: string[] }} SharedImage
 */

/** The minimum refresh interval of a node. With many nodes, one is refreshed per second. */
const MIN_AGE_SECONDS = 10;

/**
 * A row for each name; where a name means several images, one for each of them.
 * @param {string[]} nodes
 */
function sharedImages(nodes) {
  /** @type {Map<string, SharedImage>} */
  const images = new Map();
  const silent = [];
  for (const node of nodes) {
    const age = Math.max(MIN_AGE_SECONDS, nodes.length);
    const { data, error } = recentGet("/images/json", enginePath(node), age);
    if (error) silent.push(`${hostNameById(node)}: ${error}`);
    for (const image of data ?? []) {
      const names = image.RepoTags?.length
        ? image.RepoTags
        : [image.RepoDigests?.[0]?.split("@")[0] ?? shortId(image.Id)];
      for (const name of names) {
        const key = `${name} ${image.Id}`;
        /** @type {SharedImage} */
        const known = images.get(key) ?? {
          key,
          name,
          id: image.RepoTags?.length ? "" : image.Id,
          size: image.Size,
          created: image.Created,
          nodes: [],
        };
        known.nodes.push(node);
        images.set(key, known);
      }
    }
  }
  return { images: [...images.values()], silent };
}

/** @param {SharedImage} image */
function removeEverywhere(image) {
  const target = image.id || image.name;
  const path = `/images/${encodeURIComponent(target)}`;
  openDialog({
    title: `Remove image ${image.name}`,
    verb: "Remove",
    kind: "bad",
    content: () =>
      effects(
        `The image is removed from ${image.nodes.map(hostNameById).join(", ")}.`,
        "Nodes where a container uses it keep it and report an error.",
      ),
    command: () => `skep image rm --swarm ${target}`,
    act: async () => {
      const removed = await Promise.allSettled(image.nodes.map((node) => remove(enginePath(node) + path)));
      invalidate("/images/json");
      const refused = removed.flatMap((result, i) =>
        result.status === "rejected" ? [`${hostNameById(image.nodes[i])}: ${result.reason.message}`] : [],
      );
      if (refused.length) throw new Error(refused.join("\n"));
      return `${image.name} removed.`;
    },
  });
}

/** @param {string[]} nodes @param {string} chosen */
const placeSelect = (nodes, chosen) =>
  h(
    "select",
    { "aria-label": "Node", onchange: (/** @type {any} */ event) => setUi({ node: event.target.value }) },
    h("option", { key: "", value: "", selected: !chosen }, "All nodes"),
    nodes.map((node) => h("option", { key: node, value: node, selected: node === chosen }, hostNameById(node))),
  );

export function imagesView() {
  const ready = [...swarm.nodes.values()].filter((node) => canReach(node.ID) && node.Status.State === "ready");
  const nodes = ready.map((node) => node.ID);
  const chosen = ui.node ?? "";
  if (nodes.length < 2) return [pageTitle("Images", "images"), imagesTable(ownNodeId())];
  const title = pageTitle("Images", "images", placeSelect(nodes, chosen));
  if (chosen) return [title, imagesTable(chosen)];
  const { images, silent } = sharedImages(nodes);
  return [
    title,
    silent.map((text) => h("p", { key: text, class: "quiet" }, text)),
    table({
      name: "images",
      rows: images.filter((image) => matchesSearch(image.name, ...image.nodes.map(hostNameById))),
      id: (row) => row.key,
      none: emptyMessage("No images."),
      columns: [
        { name: "Image", width: "minmax(9rem, 3fr)", by: (row) => row.name, cell: (row) => h("code", null, row.name) },
        { name: "Size", width: "6rem", by: (row) => row.size, cell: (row) => byteSize(row.size) },
        {
          name: "Nodes",
          width: "minmax(8rem, 2fr)",
          by: (row) => row.nodes.length,
          cell: (row) => {
            const names = row.nodes.map(hostNameById).join(", ");
            return h("span", { title: names }, row.nodes.length === nodes.length ? "all" : names);
          },
        },
        {
          name: "Created",
          width: "8rem",
          wide: true,
          by: (row) => row.created,
          cell: (row) => timeElement(row.created * 1000),
        },
        {
          name: "",
          width: "6rem",
          right: true,
          cell: (row) => operatorButton("Remove", () => removeEverywhere(row), { kind: "small plain" }),
        },
      ],
    }),
  ];
}
