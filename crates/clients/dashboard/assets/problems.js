/**
 * The swarm's problems. The texts come from the managers, and match those of the command line.
 * @module
 */

import { h } from "./dom.js";
import { swarm } from "./live.js";
import { link } from "./ui.js";

/** Lines that are seen at once. */
const MAX_SHOWN = 8;

/** All problems, the most severe first. */
export function problemList() {
  const all = swarm.problems ?? [];
  const [shown, more] = [all.slice(0, MAX_SHOWN), all.slice(MAX_SHOWN)];
  return [
    shown.map(problemLine),
    more.length > 0 &&
      h(
        "details",
        { key: "more" },
        h("summary", { class: "quiet" }, `${more.length} more`),
        h("div", { class: "wrong" }, more.map(problemLine)),
      ),
  ];
}

/**
 * The problems of a service or a node, for its page.
 * @param {string} id
 */
export function problemsOf(id) {
  const own = (swarm.problems ?? []).filter(
    (problem) => problem.source === id || problem.about.some((one) => one.id === id),
  );
  return (
    own.length > 0 && h("section", { key: "problems", class: "wrong", "aria-label": "Problems" }, own.map(problemLine))
  );
}

/** @param {Problem} problem */
export function problemLine({ level, text, why, advice, about, check, source }) {
  const said = [h("b", null, withCode(text)), why && h("span", null, withCode(why))];
  // A service's page shows more than the command in its advice.
  if (advice && check !== "services") said.push(h("span", null, withCode(advice)));
  // The source of a report on a volume is the node that has it.
  const node = (/** @type {string} */ kind) => (kind === "volumes" && swarm.nodes.has(source) ? `/${source}` : "");
  const links = about.map((one) => ({ href: `#/${one.kind}/${one.id}${node(one.kind)}`, name: one.name }));
  const key = `${check}${source}${about[0]?.id}${about.length > 1}`;
  if (links.length < 2) return h("a", { key, class: `problem ${level}`, href: links[0]?.href ?? "#/" }, said);
  return h(
    "details",
    { key, class: `problem ${level}` },
    h("summary", null, said),
    h(
      "p",
      { class: "problem-links" },
      links.map(({ href, name }) => h("span", { key: href }, link(href, name), " ")),
    ),
  );
}

/**
 * Whether something is wrong with a service.
 * @param {string} service
 */
export const hasProblem = (service) =>
  swarm.problems?.some((problem) => problem.about.some((one) => one.id === service && one.kind === "services"));

/**
 * A sentence with its settings and commands as such.
 * @param {string} text
 */
export const withCode = (text) => (text ?? "").split("`").map((part, i) => (i % 2 ? h("code", null, part) : part));
