/**
 * Shows a file of a container as text, and writes it back if the user edits it.
 * @module
 */

import { request } from "./api.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { likeBefore } from "./entry-rows.js";
import { archiveUrl, openArchive } from "./file-listing.js";
import { byteSize } from "./format.js";
import { readFirstEntry, tarOfFile } from "./tar.js";
import { isAllowed, setUi, ui } from "./ui.js";

/** @typedef {import("./file-listing.js").Container} Container */
/** @typedef {import("./tar.js").TarEntry} TarEntry */

/** How much of a file is shown. */
const MAX_SHOWN_BYTES = 512 << 10;

/**
 * The text of bytes, if they are one. The first character may be cut off in its middle where only a part is there.
 * @param {TarEntry} entry
 */
function textOf({ content, size }) {
  if (content.includes(0)) return null;
  try {
    const isWhole = content.length === size;
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(content, { stream: !isWhole });
  } catch {
    return null;
  }
}

/** @param {string} text whether a field of a page can give it back as it is */
const hasOneLineEnd = (text) => !text.includes("\r") || !/(^|[^\r])\n|\r(?!\n)/.test(text);

/**
 * Opens what is at a path: the text of a file, or a folder that a link leads to.
 * @param {Container} container @param {string} path @param {(path: string) => () => void} openFolder
 */
export const openFile = (container, path, openFolder) =>
  attempt(async () => {
    const found = await openArchive(container, path);
    if (found.isFolder) {
      found.answer.body?.cancel();
      return openFolder(found.path)();
    }
    const stream = /** @type {ReadableStream<Uint8Array>} */ (found.answer.body);
    const entry = await readFirstEntry(stream, MAX_SHOWN_BYTES);
    if (!entry) throw new Error(`${path} no longer exists.`);
    showFile(container, found.path, entry);
  }, "");

/** @param {Container} container @param {string} path @param {TarEntry} entry */
function showFile(container, path, entry) {
  const text = textOf(entry);
  const isWhole = entry.content.length === entry.size;
  if (text === null || !isWhole || !hasOneLineEnd(text) || !isAllowed("operates")) {
    const what =
      text === null
        ? `Binary file, ${byteSize(entry.size)}.`
        : !isWhole &&
          `Showing the first ${byteSize(entry.content.length)} of ${byteSize(entry.size)}. Download the file to see all of it.`;
    return openDialog({
      title: path,
      wide: true,
      content: () => [what && h("p", null, what), text !== null && h("pre", { class: "file", tabindex: 0 }, text)],
    });
  }
  setUi({ fileText: text });
  const isChanged = () => likeBefore(ui.fileText, text) !== text;
  openDialog({
    title: path,
    verb: "Save",
    wide: true,
    content: () => [
      h("textarea", {
        name: "file-text",
        class: "file",
        "aria-label": `Content of ${path}`,
        spellcheck: "false",
        rows: Math.min(Math.max(text.split("\n").length, 8), 25),
        value: ui.fileText,
        oninput: (/** @type {any} */ event) => setUi({ fileText: event.target.value }),
      }),
      h(
        "p",
        { class: "hint" },
        isChanged()
          ? "Saving replaces the file in the container. The application may need a reload or restart."
          : "You can edit this file.",
      ),
    ],
    isReady: isChanged,
    act: async () => {
      const at = path.lastIndexOf("/");
      const content = new TextEncoder().encode(likeBefore(ui.fileText, text));
      const archive = tarOfFile(path.slice(at + 1), content, entry);
      const url = archiveUrl(container, path.slice(0, at) || "/");
      await request("PUT", url, archive, { "content-type": "application/x-tar" });
      setUi({ uploads: (ui.uploads ?? 0) + 1 });
      return `${path} saved.`;
    },
  });
}
