/**
 * The file browser of a container: lists, downloads and uploads files, and edits small text files.
 * @module
 */

import { request } from "./api.js";
import { attempt, notify } from "./dialog.js";
import { h } from "./dom.js";
import { archiveUrl, listFolder, openArchive } from "./file-listing.js";
import { openFile } from "./file-text.js";
import { byteSize } from "./format.js";
import { saveFile } from "./logs.js";
import { redraw } from "./redraw.js";
import { table } from "./table.js";
import { readFirstEntry, tarOfFile } from "./tar.js";
import { button, emptyMessage, setUi, ui } from "./ui.js";

/** @typedef {import("./file-listing.js").FileEntry} FileEntry */
/** @typedef {import("./file-listing.js").Container} Container */

/**
 * The folder that was listed last.
 * @type {{ key: string, entries: FileEntry[] | null, error: string }}
 */
let listing = { key: "", entries: null, error: "" };

/** @returns {string} */
const shownFolder = () => ui.folder ?? "/";
/** @param {string} name */
const pathInFolder = (name) => `${shownFolder().replace(/\/$/, "")}/${name}`;
/** @param {string} path */
const openFolder = (path) => () => setUi({ folder: path, path });

/**
 * Lists the folder that is shown, unless that is done.
 * @param {Container} container
 */
function loadListing(container) {
  const key = `${container.id}${container.runs}${shownFolder()}${ui.uploads ?? 0}`;
  if (listing.key === key) return;
  /** @type {typeof listing} */
  const next = { key, entries: null, error: "" };
  // What was listed stays until the same folder is read again.
  if (listing.key.startsWith(`${container.id}${container.runs}${shownFolder()}`)) next.entries = listing.entries;
  listing = next;
  listFolder(container, shownFolder()).then(
    (entries) => ((next.entries = entries), redraw()),
    (error) => ((next.error = error.message), redraw()),
  );
}

/**
 * Saves a file as it is, and a folder as an archive.
 * @param {Container} container @param {string} path
 */
const download = (container, path) => () =>
  attempt(async () => {
    const name = path.split("/").pop() || "root";
    const { answer, isFolder } = await openArchive(container, path);
    if (isFolder) return saveFile(await answer.blob(), `${name}.tar`);
    const onProgress = (/** @type {number} */ bytes) => setUi({ loading: `${name}: ${byteSize(bytes)} downloaded …` });
    const stream = /** @type {ReadableStream<Uint8Array>} */ (answer.body);
    const entry = await readFirstEntry(stream, Infinity, onProgress).finally(() => setUi({ loading: "" }));
    if (!entry) throw new Error(`${path} no longer exists.`);
    saveFile(new Blob([/** @type {BlobPart} */ (entry.content)]), name);
  }, "");

/** @param {Container} container @param {FileList | null | undefined} files */
const upload = (container, files) =>
  attempt(async () => {
    for (const file of files ?? []) {
      const archive = tarOfFile(file.name, new Uint8Array(await file.arrayBuffer()));
      await request("PUT", archiveUrl(container, shownFolder()), archive, { "content-type": "application/x-tar" });
    }
    setUi({ uploads: (ui.uploads ?? 0) + 1 });
  }, "Files uploaded.");

/** @param {string} engine @param {string} node @param {string} id @param {boolean} runs */
export function fileBrowser(engine, node, id, runs) {
  const container = { engine, node, id, runs };
  loadListing(container);
  const bar = folderBar(container);
  if (listing.error) return h("div", null, bar, pathForm(container, listing.error));
  if (!listing.entries) return h("div", null, bar, emptyMessage("…"));
  const drop = {
    ondragover: (/** @type {DragEvent} */ event) => event.preventDefault(),
    ondrop: (/** @type {DragEvent} */ event) => {
      event.preventDefault();
      upload(container, event.dataTransfer?.files);
    },
  };
  return h("div", drop, bar, filesTable(container, listing.entries));
}

/**
 * The folders above, and what can be done with the one that is shown.
 * @param {Container} container
 */
function folderBar(container) {
  const parts = shownFolder().split("/").filter(Boolean);
  const folderButton = (/** @type {string} */ path, /** @type {Child[]} */ ...text) =>
    h("button", { key: path, type: "button", class: "link", onclick: openFolder(path) }, text);
  const uploadField = h("input", {
    type: "file",
    multiple: true,
    class: "only-read",
    onchange: (/** @type {any} */ event) => upload(container, event.target.files),
  });
  return h(
    "div",
    { class: "bar" },
    h(
      "p",
      { class: "way folders" },
      folderButton("/", "/"),
      parts.map((part, i) => folderButton("/" + parts.slice(0, i + 1).join("/"), part, "/")),
    ),
    ui.loading && h("span", { class: "quiet", role: "status" }, ui.loading),
    h("label", { class: "button small" }, "Upload files", uploadField),
    button("Download folder", download(container, shownFolder()), { kind: "small" }),
  );
}

/**
 * Asks for a path, where nothing can be listed.
 * @param {Container} container @param {string} why
 */
function pathForm(container, why) {
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    download(container, ui.path)();
  };
  const field = h("input", {
    "aria-label": "Path",
    placeholder: "/etc/hosts",
    required: true,
    value: ui.path ?? "",
    oninput: (/** @type {any} */ event) => setUi({ path: event.target.value }),
  });
  return emptyMessage(
    `Failed to list this folder: ${why}`,
    h("form", { class: "bar", onsubmit }, field, h("button", { class: "button" }, "Download")),
  );
}

/** @param {Container} container @param {FileEntry[]} rows */
function filesTable(container, rows) {
  const open = (/** @type {FileEntry} */ entry) => {
    const path = pathInFolder(entry.name);
    if (entry.kind === "d") return openFolder(path);
    if (!/[-l]/.test(entry.kind)) return () => notify(`${entry.name} is not a regular file.`);
    return () => openFile(container, entry.to || path, openFolder);
  };
  return table({
    name: `files-${container.id}-${shownFolder()}`,
    rows,
    id: (row) => row.name,
    none: emptyMessage("This folder is empty."),
    columns: [
      {
        name: "Name",
        width: "3fr",
        by: (row) => (row.kind === "d" ? " " : "") + row.name,
        cell: (row) =>
          h(
            "button",
            { type: "button", class: "link", onclick: open(row) },
            row.name,
            row.kind === "d" && "/",
            row.to && h("span", { class: "quiet" }, ` → ${row.to}`),
          ),
      },
      {
        name: "Size",
        width: "6rem",
        by: (row) => row.size,
        cell: (row) => (row.kind === "-" ? byteSize(row.size) : ""),
      },
      { name: "Permissions", width: "7rem", wide: true, cell: (row) => h("code", null, row.mode) },
      {
        name: "",
        width: "7rem",
        cell: (row) =>
          button("Download", download(container, row.to || pathInFolder(row.name)), { kind: "small plain" }),
      },
    ],
  });
}
