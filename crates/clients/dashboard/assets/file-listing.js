/**
 * What is in a folder of a container. skep's engine lists folders of every container; Docker's has none that does,
 * and a program of the container is asked.
 * @module
 */

import { get, request } from "./api.js";
import { shellQuote } from "./format.js";
import { runCommand } from "./terminal.js";

/** @typedef {{ engine: string, node: string, id: string, runs: boolean }} Container */
/** `kind` is a letter as `ls` has it, `to` is where a link leads. */
/** @typedef {{ name: string, kind: string, size: number, mode: string, to: string }} FileEntry */

/**
 * Bits of Go's `os.FileMode`, of the kernel's mode, and their letters.
 * @type {[number, number, string][]}
 */
const KINDS = [
  [31, 0o040000, "d"],
  [27, 0o120000, "l"],
  [25, 0o010000, "p"],
  [24, 0o140000, "s"],
  [21, 0o020000, "c"],
  [26, 0o060000, "b"],
];

/** @param {number} mode */
const rightsText = (mode) => Array.from("rwxrwxrwx", (letter, i) => ((mode >> (8 - i)) & 1 ? letter : "-")).join("");

/** @param {any} stat as `docker cp` gets it @returns {FileEntry} */
function entryOfStat({ name, size, mode, linkTarget }) {
  // The highest bit makes numbers of 32 bits negative in JavaScript.
  const kind = KINDS.find(([bit]) => Math.floor(mode / 2 ** bit) % 2)?.[2] ?? "-";
  return { name, kind, size, mode: rightsText(mode & 0o777), to: linkTarget };
}

/**
 * Lines of `stat -c '%f %s %n'`.
 * @param {string} text @param {string} folder with a slash at its end @returns {FileEntry[]}
 */
export function parseStats(text, folder) {
  return [...text.matchAll(/^([0-9a-f]+) (\d+) (.+)$/gm)].map(([, hex, size, path]) => {
    const mode = parseInt(hex, 16);
    const kind = KINDS.find(([, bits]) => (mode & 0o170000) === bits)?.[2] ?? "-";
    return { name: path.slice(folder.length), kind, size: Number(size), mode: rightsText(mode & 0o777), to: "" };
  });
}

/**
 * @param {Container} container @param {string} path @returns {Promise<FileEntry[]>}
 */
export async function listFolder(container, path) {
  const { engine, node, id, runs } = container;
  try {
    const found = await get(`${engine}/containers/${id}/files?path=${encodeURIComponent(path)}`);
    return found.map(entryOfStat);
  } catch (/** @type {any} */ error) {
    // A dockerd does not have this route.
    if (error.status !== 404 || !/page not found/.test(error.message)) throw error;
  }
  if (!runs) throw new Error("Docker cannot list the files of a stopped container.");
  const folder = `${path.replace(/\/$/, "")}/`;
  const command = `find ${shellQuote(folder)} -mindepth 1 -maxdepth 1 -exec stat -c '%f %s %n' {} + 2>&1 | cat`;
  const { text } = await runCommand({ container: id, node: engine ? node : "", command });
  const entries = parseStats(text, folder);
  if (!entries.length && text.trim()) throw new Error(text.trim());
  return entries;
}

/** @param {Container} container @param {string} path */
export const archiveUrl = ({ engine, id }, path) =>
  `/api${engine}/containers/${id}/archive?path=${encodeURIComponent(path)}`;

/**
 * The archive of what is at a path, or where a link there leads.
 * @param {Container} container @param {string} path
 * @returns {Promise<{ answer: Response, path: string, isFolder: boolean }>}
 */
export async function openArchive(container, path) {
  const answer = await request("GET", archiveUrl(container, path));
  const bytes = Uint8Array.from(atob(answer.headers.get("x-docker-container-path-stat") ?? ""), (char) =>
    char.charCodeAt(0),
  );
  const stat = JSON.parse(new TextDecoder().decode(bytes) || "{}");
  if (stat.linkTarget && stat.linkTarget !== path) {
    answer.body?.cancel();
    return openArchive(container, stat.linkTarget);
  }
  return { answer, path, isFolder: entryOfStat(stat).kind === "d" };
}
