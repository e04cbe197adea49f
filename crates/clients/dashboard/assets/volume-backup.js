/**
 * The backup status of a volume, and dialogs to back up and restore.
 * @module
 */

import { effects } from "./actions.js";
import { invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { dateText, parseTime, shellQuote } from "./format.js";
import { BACKUP_KEEP_LABEL, BACKUP_LABEL, BACKUP_TO_LABEL } from "./label-table.js";
import { enginePath, isActive, tasksOf } from "./live.js";
import { serviceLinks, servicesMounting } from "./objects.js";
import { postWithProgress, progressLine } from "./requests.js";
import { badge, formField, setUi, timeElement, ui } from "./ui.js";
import { isReplicated } from "./volume-replicas.js";

/**
 * `Status.Backup`, or the labels for a volume that has none yet.
 * @param {any} volume
 */
export const backupStatus = ({ Status, Labels }) => ({
  Schedule: Labels?.[BACKUP_LABEL],
  To: Labels?.[BACKUP_TO_LABEL],
  Keep: Labels?.[BACKUP_KEEP_LABEL],
  ...(Status?.Backup && { Schedule: undefined, Keep: undefined, ...Status.Backup }),
});

/** @param {any} volume @param {string} node */
export const backupsHref = (volume, node) =>
  `#/backups/${encodeURIComponent(volume.Name)}/${isReplicated(volume) ? "" : node}`;

/**
 * The age of the last backup, or why there is none.
 * @param {any} volume
 */
export function backupState(volume) {
  const status = backupStatus(volume);
  if (status.RunningSince) return badge("soon", "running");
  if (status.Error) return badge("bad", "failed");
  return status.Last ? badge("good", timeElement(parseTime(status.Last.Time))) : badge("past", "never");
}

/**
 * A manager forwards the request: for a replicated volume to its current primary. It adds what loads a dump.
 * @param {any} volume @param {string} action @param {Record<string, string>} [query]
 */
function send(volume, action, query = {}) {
  const node = !isReplicated(volume) && enginePath(volume.node) ? volume.node : "";
  const path = `/volumes/${encodeURIComponent(volume.Name)}/${action}?${new URLSearchParams({ ...query, node })}`;
  return postWithProgress(path).finally(() => invalidate("/volumes"));
}

/** @param {any} volume with its `node` */
export function openBackup(volume) {
  openDialog({
    title: `Back up ${volume.Name}`,
    verb: "Back up",
    content: () => [
      effects(
        `The backup is stored in ${backupStatus(volume).To ?? "the node's default destination"}.`,
        "The volume stays in use.",
        volume.Driver !== "skep" &&
          !backupStatus(volume).Last?.Load &&
          "There is no snapshot, so without a dump the backup of a running database can be corrupt.",
      ),
      progressLine(),
    ],
    command: () => `skep volume backup ${shellQuote(volume.Name)}`,
    act: async () => {
      await send(volume, "backup");
      return `${volume.Name} backed up.`;
    },
  });
}

/** @param {any} volume with its `node` @param {any} backup */
export function openRestore(volume, backup) {
  setUi({ path: "" });
  const running = () =>
    servicesMounting(volume.Name).filter((service) =>
      tasksOf(service.ID).some((task) => task.node === volume.node && (isActive(task) || task.state === "running")),
    );
  openDialog({
    title: `Restore ${volume.Name}`,
    verb: "Restore",
    kind: "bad",
    isReady: () => !running().length,
    content: () => [
      effects(
        `The data is replaced with the backup of ${dateText(parseTime(backup.Time))} from ${backup.Host}.`,
        "Changes made since then are lost.",
        backup.Incomplete && "This backup is incomplete. The files that it lacks are removed.",
        backup.Inconsistent && "This backup is inconsistent. Its files were written to while it was made.",
      ),
      running().length > 0 &&
        h("p", { class: "error" }, "The volume is in use. Scale ", serviceLinks(running()), " to 0 first."),
      formField("File or folder", "path", { placeholder: "all" }),
      progressLine(),
    ],
    command: () => {
      const words = ["--at", backup.ID.slice(0, 8), ...(ui.path ? ["--path", ui.path] : []), volume.Name];
      return `skep volume restore ${words.map(shellQuote).join(" ")}`;
    },
    act: async () => {
      await send(volume, "restore", { moment: backup.ID, path: ui.path });
      return `${volume.Name} restored.`;
    },
  });
}
