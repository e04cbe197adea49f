/**
 * Backups of a volume: the time of the last one, and dialogs to back up and restore.
 * @module
 */

import { get, request, splitJsonLines } from "./api.js";
import { invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { dateText, parseTime, shellQuote } from "./format.js";
import { formField, operatorButton, setUi, timeElement, ui } from "./ui.js";

/** @param {any} volume */
const statusOf = (volume) => volume.Status?.Backup;

/** @param {any} volume */
export const lastBackup = (volume) => statusOf(volume)?.Last?.Time ?? "";

/**
 * The age of the last backup, or why there is none.
 * @param {any} volume
 */
export function backupState(volume) {
  const status = statusOf(volume);
  const last = lastBackup(volume);
  if (status?.Error) return h("span", { class: "badge bad", title: status.Error }, "failed");
  return last ? timeElement(parseTime(last)) : h("span", { class: "quiet" }, status ? "none yet" : "none");
}

/**
 * Sends a request whose answer comes in lines, and shows how far it is.
 * @param {string} path
 */
async function follow(path) {
  const answer = await request("POST", `/api${path}`);
  let failed = "";
  const onBytes = splitJsonLines((line) => {
    if (line.error) failed = line.error;
    if (line.status) setUi({ progress: [line.status, line.progress].filter(Boolean).join(" ") });
  });
  const reader = answer.body?.getReader();
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) onBytes(part.value);
  invalidate("/volumes");
  if (failed) throw new Error(failed);
}

const progress = () => ui.progress && h("p", { class: "quiet", role: "status" }, ui.progress);

/** @param {any} volume @param {string} engine */
function openBackup(volume, engine) {
  setUi({ progress: "" });
  openDialog({
    title: `Back up ${volume.Name}`,
    verb: "Back up",
    content: () => [h("p", {}, `The backup is stored in ${statusOf(volume).To}. The volume stays in use.`), progress()],
    command: () => `skep volume backup ${volume.Name}`,
    act: async () => {
      await follow(`${engine}/volumes/${encodeURIComponent(volume.Name)}/backup`);
      return `${volume.Name} backed up.`;
    },
  });
}

/** @param {any} volume @param {string} engine */
async function openRestore(volume, engine) {
  const repository = encodeURIComponent(statusOf(volume).To);
  /** @type {any[]} */
  const all = await get(`${engine}/backups?from=${repository}`);
  const own = all.filter((backup) => backup.Volume === volume.Name).reverse();
  const options = own.map((backup) => [backup.ID, `${dateText(parseTime(backup.Time))} on ${backup.Host}`]);
  setUi({ progress: "", path: "", moment: own[0]?.ID ?? "" });
  const query = () => `from=${repository}&moment=${ui.moment}&path=${encodeURIComponent(ui.path)}`;
  openDialog({
    title: `Restore ${volume.Name}`,
    verb: "Restore",
    kind: "bad",
    isReady: () => Boolean(ui.moment),
    content: () => [
      h("p", {}, "The data is replaced with the backup. Changes made since then are lost."),
      formField("Backup", "moment", { tag: "select", options }),
      formField("File or folder", "path", { placeholder: "all" }),
      progress(),
    ],
    command: () => {
      const part = ui.path ? ` --path ${shellQuote(ui.path)}` : "";
      return `skep volume restore --at ${ui.moment.slice(0, 8)}${part} ${volume.Name}`;
    },
    act: async () => {
      await follow(`${engine}/volumes/${encodeURIComponent(volume.Name)}/restore?${query()}`);
      return `${volume.Name} restored.`;
    },
  });
}

/**
 * What can be done if the daemon has a backup destination.
 * @param {any} volume @param {string} engine
 */
export function backupButtons(volume, engine) {
  if (!statusOf(volume)?.To) return "";
  return [
    operatorButton("Back up", () => openBackup(volume, engine), { kind: "small plain" }),
    lastBackup(volume) && operatorButton("Restore", () => openRestore(volume, engine), { kind: "small plain" }),
  ];
}
