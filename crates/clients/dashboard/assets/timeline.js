/**
 * The releases of a stack over time, also those that have left its history: for graphs, log lines and summaries.
 * @module
 */

import { recentGet } from "./cache.js";
import { h } from "./dom.js";
import { link, timeElement } from "./ui.js";

/** @typedef {import("./stack-releases.js").Release} Release */

/** No event reports a release. */
export const TIMELINE_POLL_SECONDS = 15;

/**
 * The newest first. There are none without a stack, and on managers that do not list them.
 * @param {string | undefined} stack @returns {Release[]}
 */
export const timelineOf = (stack) =>
  (stack && recentGet(`/stacks/${encodeURIComponent(stack)}/timeline`, "", TIMELINE_POLL_SECONDS).data) || [];

/**
 * The last release that had changed a service when one of its tasks began.
 * @param {Release[]} timeline @param {string} service @param {number} began milliseconds since 1970
 */
export const releaseOfTask = (timeline, service, began) =>
  timeline.find((release) => release.Created * 1000 <= began && release.Changed.includes(service));

/** @param {string} stack @param {Release} release */
export const releaseLink = (stack, release) =>
  link(`#/stacks/${encodeURIComponent(stack)}/releases/${release.Number}`, `Release ${release.Number}`);

/**
 * Who has deployed a release, when, and from which commit.
 * @param {Release} release
 */
export const releaseOrigin = ({ User, Created, Commit, Message }) => [
  User && `by ${User}, `,
  timeElement(Created * 1000),
  Commit && [", ", h("code", null, Commit)],
  Message && `, “${Message}”`,
];
