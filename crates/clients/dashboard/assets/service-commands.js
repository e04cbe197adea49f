/**
 * The commands that reach a service from a terminal.
 * @module
 */

import { copyable, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { shellQuote } from "./format.js";
import { serviceName } from "./swarm.js";

/** @param {any} service */
export function showCommands(service) {
  const name = shellQuote(serviceName(service));
  const port = service.Spec.EndpointSpec?.Ports?.[0]?.TargetPort ?? "PORT";
  const commands = [
    ["A shell in a running task:", `exec ${name}`],
    ["A shell in a one-off task:", `run ${name} sh`],
    ["Copy a file:", `cp ${name}:PATH .`],
    ["Reach the service at a local port:", `port-forward ${name} :${port}`],
  ];
  openDialog({
    title: `Commands for ${name}`,
    wide: true,
    content: () => commands.map(([text, command]) => [h("p", null, text), copyable(`skep service ${command}`)]),
  });
}
