/**
 * Tasks as a table.
 * @module
 */

import { h } from "./dom.js";
import { canReach } from "./live.js";
import { withCode } from "./problems.js";
import { hostNameById, stateText, taskName, taskReason, taskTone } from "./swarm.js";
import { table } from "./table.js";
import { badge, emptyMessage, link, timeElement } from "./ui.js";

/** @param {Task} task */
const containerLink = (task) =>
  task.container && canReach(task.node) ? `#/containers/${task.node || "-"}/${task.container}` : "";

/** @param {Task[]} rows @param {string} name @param {boolean} [withNode] */
export function tasksTable(rows, name, withNode = true) {
  const where = {
    name: "Node",
    width: "1fr",
    by: (/** @type {Task} */ task) => hostNameById(task.node),
    cell: (/** @type {Task} */ task) =>
      task.node ? link(`#/nodes/${task.node}`, hostNameById(task.node)) : h("span", { class: "quiet" }, "none yet"),
  };
  return table({
    name,
    rows,
    id: (task) => task.id,
    open: (task) => containerLink(task) || `#/services/${task.service}`,
    rowClass: (task) => (taskTone(task) === "past" ? "is-past" : ""),
    none: emptyMessage("No tasks."),
    columns: [
      {
        name: "Task",
        width: "1.5fr",
        by: taskName,
        cell: (task) => (containerLink(task) ? link(containerLink(task), taskName(task)) : taskName(task)),
      },
      {
        name: "State",
        width: "1.3fr",
        by: (task) => task.state,
        cell: (task) => badge(taskTone(task), stateText(task.state)),
      },
      ...(withNode ? [where] : []),
      { name: "Since", width: "8rem", wide: true, by: (task) => task.at, cell: (task) => timeElement(task.at) },
      {
        name: "Reason",
        width: "3fr",
        wide: true,
        cell: (task) =>
          h(
            "span",
            { class: taskTone(task) === "bad" ? "why" : "why quiet", title: taskReason(task) },
            withCode(taskReason(task)),
          ),
      },
    ],
  });
}
