/**
 * A stack's releases: their history, the differences between two of them, and rollback.
 * @module
 */

import { effects } from "./actions.js";
import { post } from "./api.js";
import { cachedGet, invalidate, recentGet } from "./cache.js";
import { openDialog } from "./dialog.js";
import { compareSpecs, differences } from "./diff.js";
import { h } from "./dom.js";
import { durationText, shellQuote } from "./format.js";
import { table } from "./table.js";
import { releaseOrigin, TIMELINE_POLL_SECONDS, timelineOf } from "./timeline.js";
import { badge, card, emptyMessage, formField, link, operatorButton, timeElement, ui, userName } from "./ui.js";

/**
 * Times are seconds since 1970.
 * @typedef {{ Number: number, State: string, Description: string, Created: number, Finished: number | null,
 *   Changed: string[], Log: string[], Error: string, RolledBackBy: number | null, User?: string, Commit?: string,
 *   Message?: string }} Release
 */

/** No event reports the progress of a release. */
const POLL_SECONDS = 2;

/** @type {{ [state: string]: string }} */
const TONES = { running: "soon", succeeded: "good", failed: "bad" };

/** @param {string} stack */
const stackPath = (stack) => `/stacks/${encodeURIComponent(stack)}`;

/** @param {Release} release */
export const releaseState = (release) => badge(TONES[release.State] ?? "past", release.State);

/**
 * It offers what `stack rollback` restores.
 * @param {string} stack
 */
export function rollBackButton(stack) {
  const timeline = timelineOf(stack);
  const { data } = recentGet(`${stackPath(stack)}/rollback`, "", TIMELINE_POLL_SECONDS);
  const target = timeline.find((release) => release.Number === data?.Release);
  return target && operatorButton("Roll back", () => rollBack(stack, target, timeline[0]));
}

/** @param {string} stack @param {string} number of the release to show, empty for the newest */
export function releasesTab(stack, number) {
  const { data, error, loaded, placeholder } = recentGet(`${stackPath(stack)}/releases`, "", POLL_SECONDS);
  if (!data)
    return emptyMessage(loaded && !error ? "Releases need managers that run a current version of skep." : placeholder);
  const releases = /** @type {Release[]} */ (data);
  if (!releases.length) return emptyMessage("No releases yet. Deploy from the dashboard or with skep stack deploy.");
  const shown = number ? releases.find((release) => String(release.Number) === number) : releases[0];
  return [
    historyTable(stack, releases),
    shown
      ? [releaseCard(stack, shown, releases[0]), comparisonCard(stack, shown, releases)]
      : earlierRelease(stack, number),
  ];
}

/** @param {string} stack @param {string} number */
function earlierRelease(stack, number) {
  const release = timelineOf(stack).find((known) => String(known.Number) === number);
  if (!release) return emptyMessage(`Release ${number} is not in the history.`);
  return card(
    `Release ${number}: ${release.State}`,
    h("p", null, "Deployed ", releaseOrigin(release), `. It changed ${release.Changed.join(", ")}.`),
    h("p", { class: "quiet" }, "Its settings are no longer stored, so it cannot be compared or restored."),
  );
}

/** @param {string} stack @param {Release[]} releases */
function historyTable(stack, releases) {
  const open = (/** @type {Release} */ release) => `#${stackPath(stack)}/releases/${release.Number}`;
  return table({
    name: `releases-${stack}`,
    rows: releases,
    id: (row) => String(row.Number),
    open,
    down: true,
    columns: [
      { name: "Number", by: (row) => row.Number, cell: (row) => link(open(row), `Release ${row.Number}`) },
      { name: "State", cell: releaseState },
      { name: "Created", cell: (row) => timeElement(row.Created * 1000) },
      { name: "Duration", wide: true, cell: (row) => (row.Finished ? durationText(row.Finished - row.Created) : "") },
      { name: "Changed", width: "2fr", wide: true, cell: (row) => row.Changed.join(", ") },
      {
        name: "Description",
        width: "2fr",
        wide: true,
        cell: (row) => [row.Description, row.Commit, row.Message].filter(Boolean).join(" "),
      },
    ],
  });
}

/** @param {string} stack @param {Release} release @param {Release} newest */
function releaseCard(stack, release, newest) {
  const [cause, ...lastLines] = release.Error.split("\n");
  const output = (/** @type {string[]} */ lines) => h("pre", { class: "said", tabindex: 0 }, lines.join("\n"));
  return card(
    `Release ${release.Number}: ${release.State}`,
    h("p", { class: "quiet" }, "Deployed ", releaseOrigin(release)),
    cause && h("p", { class: "error" }, cause),
    lastLines.length > 0 && output(lastLines),
    release.RolledBackBy && h("p", null, `Its rollback is release ${release.RolledBackBy}.`),
    release.Log.length > 0 && [h("h3", null, "Log"), output(release.Log)],
    release !== newest && operatorButton("Roll back to this release", () => rollBack(stack, release, newest)),
  );
}

/** @param {string} stack @param {Release} shown @param {Release[]} releases */
function comparisonCard(stack, shown, releases) {
  const others = releases.map((release) => release.Number).filter((number) => number !== shown.Number);
  if (!others.length) return null;
  const field = `compare-${shown.Number}`;
  if (!others.includes(Number(ui[field])))
    ui[field] = String(others.find((number) => number < shown.Number) ?? others.at(-1));
  const [older, newer] = [Number(ui[field]), shown.Number].sort((a, b) => a - b);
  const options = others.map((number) => [String(number), `Release ${number}`]);
  return card(
    `Changes from release ${older} to ${newer}`,
    formField("Compare with", field, { tag: "select", options }),
    changesBetween(stack, older, newer),
  );
}

/** @param {string} stack @param {number} from @param {number} to @returns {Child} */
function changesBetween(stack, from, to) {
  const answers = [from, to].map((number) => cachedGet(`${stackPath(stack)}/releases/${number}/services`));
  const missing = answers.find((answer) => !answer.data);
  if (missing) return h("p", { class: "quiet" }, missing.placeholder);
  const [before, after] = answers.map(({ data }) => new Map(data.map((/** @type {any} */ spec) => [spec.Name, spec])));
  const names = [...new Set([...before.keys(), ...after.keys()])].sort();
  const changed = names.filter((name) => compareSpecs(before.get(name), after.get(name)).length);
  if (!changed.length) return h("p", { class: "quiet" }, "No differences.");
  return changed.map((name) => [
    h("h3", null, name),
    before.has(name) && after.has(name)
      ? differences(before.get(name), after.get(name))
      : h("p", null, `Only in release ${before.has(name) ? from : to}.`),
  ]);
}

/** @param {string} stack @param {Release} target @param {Release} newest */
function rollBack(stack, target, newest) {
  // A retry after a lost response must not start a second rollback.
  const request = {
    RequestId: crypto.getRandomValues(new Uint32Array(4)).join("-"),
    Release: target.Number,
    Origin: { User: userName },
  };
  openDialog({
    title: `Roll back ${stack} to release ${target.Number}`,
    verb: "Roll back",
    wide: true,
    content: () => [
      target.State !== "succeeded" && h("p", { class: "error" }, `Release ${target.Number} did not succeed.`),
      effects(
        `A new release restores the images and settings of release ${target.Number}.`,
        "Data in volumes and the stored stack file are not rolled back.",
      ),
      h("p", null, `Compared with release ${newest.Number}:`),
      changesBetween(stack, newest.Number, target.Number),
    ],
    command: () => `skep stack rollback ${shellQuote(stack)} ${target.Number}`,
    act: async () => {
      const accepted = await post(`${stackPath(stack)}/rollback`, request);
      invalidate();
      location.hash = `#${stackPath(stack)}/releases`;
      return [`Release ${accepted.Number} started.`, ...accepted.Warnings].join(" ");
    },
  });
}
