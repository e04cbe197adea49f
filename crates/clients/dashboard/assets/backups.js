/**
 * The backups of all volumes in the swarm, and the history of one.
 * @module
 */

import { cachedGet } from "./cache.js";
import { h } from "./dom.js";
import { byteSize, dateText, parseTime } from "./format.js";
import { enginePath, reachableNodes } from "./live.js";
import { pageTitle, serviceLinks, servicesMounting } from "./objects.js";
import { emptyText, fromNodes, nodeName } from "./requests.js";
import { table } from "./table.js";
import {
  badge,
  card,
  emptyMessage,
  errorLines,
  facts,
  isAllowed,
  link,
  matchesSearch,
  operatorButton,
  refusal,
  timeElement,
} from "./ui.js";
import { backupsHref, backupState, backupStatus, openBackup, openRestore } from "./volume-backup.js";
import { openSchedule } from "./volume-form.js";
import { isReplicated, primaryOf } from "./volume-replicas.js";

const POLL_SECONDS = 5;

/** Every volume once, with its `node`. For a replicated one that is the primary, which alone knows its backups. */
export function allVolumes(seconds = POLL_SECONDS, nodes = reachableNodes()) {
  const answers = fromNodes("/volumes", seconds, nodes);
  /** @type {Map<string, any>} */
  const volumes = new Map();
  const listed = answers.flatMap(({ node, data }) =>
    (data?.Volumes ?? []).map((/** @type {any} */ it) => ({ ...it, node })),
  );
  const primaries = new Map(listed.filter(primaryOf).map((volume) => [volume.Name, primaryOf(volume)]));
  for (const volume of listed) {
    const href = backupsHref(volume, volume.node);
    if (!volumes.has(href) || primaries.get(volume.Name) === volume.node) volumes.set(href, { ...volume, href });
  }
  return { answers, volumes: [...volumes.values()] };
}

/** @param {any} volume */
export const placeOf = (volume) => (isReplicated(volume) ? "replicated" : nodeName(volume.node));
/** @param {any} volume @param {string} kind */
const backupButton = (volume, kind) => operatorButton("Back up", () => openBackup(volume), { kind });

/**
 * The result of a restore test, and how long it took.
 * @param {any} test
 */
function testState(test) {
  if (!test) return h("span", { class: "quiet" }, "none");
  const result = test.Error ? badge("bad", "did not pass") : badge("good", `passed in ${test.Seconds}s`);
  return h("span", { title: dateText(parseTime(test.Time)) }, result);
}

export function backupsView() {
  const { answers, volumes } = allVolumes();
  const isAnonymous = (/** @type {any} */ volume) => /^[\da-f]{64}$/.test(volume.Name) && !volume.Status?.Backup;
  const rows = volumes.filter((row) => !isAnonymous(row) && matchesSearch(row.Name, placeOf(row)));
  return [
    pageTitle("Backups", "volumes"),
    errorLines(rows.map((row) => [row.Name, backupStatus(row).Error])),
    table({
      name: "backups",
      rows,
      id: (row) => row.href,
      open: (row) => row.href,
      none: emptyMessage(emptyText(answers, "No volumes.")),
      columns: [
        { name: "Volume", width: "1.5fr", by: (row) => row.Name, cell: (row) => link(row.href, row.Name) },
        { name: "Node", wide: true, by: placeOf, cell: placeOf },
        {
          name: "Schedule",
          width: "8rem",
          cell: (row) => backupStatus(row).Schedule ?? h("span", { class: "quiet" }, "none"),
        },
        { name: "Destination", width: "2fr", wide: true, cell: (row) => backupStatus(row).To },
        { name: "Last backup", width: "9rem", by: (row) => parseTime(backupStatus(row).Last?.Time), cell: backupState },
        { name: "Restore test", width: "9rem", wide: true, cell: (row) => testState(backupStatus(row).LastTest) },
        { name: "Next", width: "7rem", wide: true, cell: (row) => timeElement(parseTime(backupStatus(row).Next)) },
        { name: "", width: "5.5rem", cell: (row) => backupButton(row, "small plain") },
      ],
    }),
  ];
}

/** @param {string} name @param {string} node Empty for a replicated volume. */
export function volumeBackupsView(name, node) {
  const { answers, volumes } = allVolumes();
  const volume = volumes.find((it) => it.Name === name && (isReplicated(it) ? "" : it.node) === node);
  const title = h(
    "div",
    { class: "title-text" },
    h("p", { class: "way" }, link("#/backups", "Backups")),
    h("h1", null, name),
  );
  if (!volume) return [title, emptyMessage(emptyText(answers, "No reachable node has this volume."))];
  const [status, services] = [backupStatus(volume), servicesMounting(name)];
  return [
    h(
      "header",
      { class: "title" },
      title,
      services.length > 0 && operatorButton("Edit schedule", () => openSchedule(volume)),
      backupButton(volume, "main"),
    ),
    errorLines([[name, status.Error]]),
    card(
      "",
      facts([
        ["Node", placeOf(volume)],
        ["Used by", services.length > 0 && serviceLinks(services)],
        ["Schedule", status.Schedule ?? "none"],
        ["Destination", status.To],
        ["Retention", status.Keep ?? "keep all"],
        ["Last backup", backupState(volume)],
        ["Last restore test", testState(status.LastTest)],
        ["Next backup", timeElement(parseTime(status.Next))],
        ["Last check", timeElement(parseTime(status.LastCheck))],
      ]),
    ),
    h("h2", null, "History"),
    isAllowed("operates") ? history(volume) : refusal("the backup history", "operates"),
  ];
}

/** @param {any} volume */
function history(volume) {
  const { To, Last } = backupStatus(volume);
  if (!To) return emptyMessage("No backups yet.");
  // Reading a repository is expensive, so it is not polled. The fragment is not sent: it reloads after a new backup.
  const path = `/backups?volume=${encodeURIComponent(volume.Name)}#${Last?.ID}`;
  const { data, placeholder } = cachedGet(path, [], enginePath(volume.node));
  if (!data) return emptyMessage(placeholder);
  const state = (/** @type {any} */ row) => {
    if (row.Damaged) return badge("bad", "damaged");
    if (row.Incomplete) return badge("soon", "incomplete");
    return row.Inconsistent ? badge("soon", "inconsistent") : badge("good", "complete");
  };
  return table({
    name: "backup-history",
    rows: /** @type {any[]} */ (data).filter((row) => row.Volume === volume.Name || row.Damaged),
    id: (row) => row.ID,
    down: true,
    none: emptyMessage("No backups yet."),
    columns: [
      {
        name: "Created",
        width: "2fr",
        by: (row) => parseTime(row.Time),
        cell: (row) => (row.Damaged ? "unknown" : dateText(parseTime(row.Time))),
      },
      { name: "ID", width: "6rem", wide: true, cell: (row) => h("code", null, row.ID.slice(0, 8)) },
      { name: "Host", by: (row) => row.Host, cell: (row) => row.Host },
      { name: "Size", width: "6rem", wide: true, cell: (row) => byteSize(row.Size) },
      { name: "Added", width: "6rem", wide: true, cell: (row) => byteSize(row.Added) },
      { name: "Status", width: "7rem", cell: state },
      {
        name: "",
        width: "5.5rem",
        cell: (row) =>
          !row.Damaged && operatorButton("Restore", () => openRestore(volume, row), { kind: "small plain" }),
      },
    ],
  });
}
