/**
 * Requests to all nodes, progress of long requests, and the errors of failed ones.
 * @module
 */

import { request, splitJsonLines } from "./api.js";
import { invalidate, recentGet, responsesUsedBy } from "./cache.js";
import { h } from "./dom.js";
import { enginePath, reachableNodes, swarm } from "./live.js";
import { hostNameById } from "./swarm.js";
import { button, setUi, ui } from "./ui.js";

/**
 * Polls each node. With many nodes, the interval grows so that one is asked per second on average.
 * @param {string} path @param {number} seconds
 */
export const fromNodes = (path, seconds, nodes = reachableNodes()) =>
  nodes.map((node) => ({ node, ...recentGet(path, enginePath(node), Math.max(seconds, nodes.length)) }));

/**
 * The text for an empty list, which is known to be empty only when all nodes have answered.
 * @param {{ placeholder: string }[]} answers @param {string} text
 */
export const emptyText = (answers, text) => answers.find((answer) => answer.placeholder)?.placeholder ?? text;

/**
 * Runs an action on all these nodes, and fails with the error of each that refuses.
 * @param {string[]} nodes @param {(engine: string, node: string) => Promise<unknown>} act
 */
export async function onNodes(nodes, act) {
  const results = await Promise.allSettled(nodes.map((node) => act(enginePath(node), node)));
  invalidate();
  const errors = results.flatMap((result, i) =>
    result.status === "rejected" ? [`${nodeName(nodes[i])}: ${result.reason.message}`] : [],
  );
  if (errors.length) throw new Error(errors.join("\n"));
}

/** @param {string} node Empty outside a swarm. @returns {string} */
export const nodeName = (node) => (enginePath(node) ? hostNameById(node) : swarm.info.Name);

/**
 * Sends a POST whose response is a stream of progress messages, for `progressLine`.
 * @param {string} path @param {any} [body] @param {{ [name: string]: string }} [headers]
 */
export async function postWithProgress(path, body, headers) {
  const answer = await request("POST", `/api${path}`, body, headers);
  let failed = "";
  const onBytes = splitJsonLines((line) => {
    if (line.error) failed = line.error;
    if (line.status) setUi({ progress: [line.status, line.id, line.progress].filter(Boolean).join(" ") });
  });
  const reader = answer.body?.getReader();
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) onBytes(part.value);
  setUi({ progress: "" });
  if (failed) throw new Error(failed);
}

export const progressLine = () => ui.progress && h("p", { class: "quiet", role: "status" }, ui.progress);

/**
 * A view below the errors of the requests that it depends on, so that no view can drop one.
 * @param {() => Child} view @returns {Child}
 */
export function withErrors(view) {
  const { result, responses } = responsesUsedBy(view);
  const failed = responses.filter(({ error }) => error && !swarm.connectionError);
  const hostOf = (/** @type {string} */ engine) => hostNameById(engine.split("/")[2]);
  // This is the normal state of a node that runs dockerd.
  const skipped = failed.filter(({ engine, error }) => engine && error.includes("reached through the managers"));
  const hosts = [...new Set(skipped.map(({ engine }) => hostOf(engine)))].join(", ");
  const lines = failed
    .filter((response) => !skipped.includes(response))
    .map(({ path, engine, error }) =>
      h("p", null, `Could not load ${path.split("?")[0]}${engine && ` from ${hostOf(engine)}`}: ${error}`),
    );
  const retry = button("Retry", () => invalidate(), { kind: "small" });
  return [
    lines.length > 0 && h("div", { key: "errors", class: "request-errors", role: "alert" }, lines, retry),
    hosts && h("p", { key: "skipped", class: "hint" }, `No data from ${hosts}: not reachable through the managers.`),
    result,
  ];
}
