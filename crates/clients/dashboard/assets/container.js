/**
 * One container: its logs, terminal, metrics, files and settings.
 * @module
 */

import { changeContainer, removeObject } from "./actions.js";
import { openStream, splitJsonLines } from "./api.js";
import { cachedGet } from "./cache.js";
import { containerName, stateBadge } from "./containers.js";
import { envVariable } from "./diff.js";
import { h } from "./dom.js";
import { fileBrowser } from "./files.js";
import { byteSize, imageName, parseTime, shortId } from "./format.js";
import { graph } from "./graph.js";
import { canReach, enginePath, swarm } from "./live.js";
import { logView } from "./logs.js";
import { containerCharts } from "./metrics.js";
import { redraw } from "./redraw.js";
import { hostNameById } from "./swarm.js";
import { openTerminal } from "./terminal.js";
import {
  button,
  card,
  emptyMessage,
  facts,
  isAllowed,
  link,
  operatorButton,
  setUi,
  tabs,
  refusal,
  timeElement,
  ui,
} from "./ui.js";

/** @param {string} place @param {string} id @param {string} part */
export function containerView(place, id, part) {
  const node = place === "-" ? "" : place;
  const engine = enginePath(node);
  const back =
    node && swarm.nodes.has(node)
      ? link(`#/nodes/${node}/containers`, hostNameById(node))
      : link("#/containers", "Containers");
  const { data, placeholder, loaded } = cachedGet(`/containers/${id}/json`, ["container"], engine);
  if (!data) {
    const why =
      canReach(node) || !loaded
        ? placeholder
        : `${hostNameById(node)} runs an engine that cannot be reached through this node.`;
    return [h("header", { class: "title" }, h("h1", null, "Container")), emptyMessage(why, back)];
  }
  const name = containerName(data);
  const state = data.State;
  const runs = state.Running;
  const base = `#/containers/${place}/${id}`;
  const tty = Boolean(data.Config.Tty);
  const parts = /** @type {{ [part: string]: () => Child }} */ ({
    "": () =>
      logView({
        path: `${engine}/containers/${id}/logs?stdout=1&stderr=1&follow=1&timestamps=1&tail=500`,
        isPlain: tty,
        isOfTasks: false,
      }),
    terminal: () =>
      !isAllowed("operates")
        ? refusal("terminals", "operates")
        : !ui.hasTerminal && emptyMessage("The container is not running, so it has no terminal."),
    figures: () =>
      runs ? metricsTab(engine, id) : emptyMessage("The container is not running, so it has no metrics."),
    files: () => (isAllowed("operates") ? fileBrowser(engine, node, id, runs) : refusal("files", "operates")),
    settings: () => settingsTab(data),
  });
  if (part === "terminal" && runs && isAllowed("operates")) ui.hasTerminal = true;
  /** @returns {[string, string][]} */
  const inside = (/** @type {string} */ part, /** @type {string} */ text) =>
    isAllowed("operates") ? [[part, text]] : [];
  return [
    h(
      "header",
      { class: "title" },
      h(
        "div",
        { class: "title-text" },
        h("p", { class: "way" }, back),
        h("h1", null, name, stateBadge(state.Status, state.Health?.Status)),
        h(
          "p",
          { class: "quiet" },
          h("code", null, imageName(data.Config.Image)),
          " · ",
          runs
            ? ["started ", timeElement(parseTime(state.StartedAt))]
            : state.FinishedAt && [`exited with code ${state.ExitCode} `, timeElement(parseTime(state.FinishedAt))],
        ),
      ),
      containerButtons(node, data),
    ),
    state.Error && h("p", { class: "error" }, state.Error),
    tabs(base, part, [
      ["", "Logs"],
      ...inside("terminal", "Terminal"),
      ["figures", "Metrics"],
      ...inside("files", "Files"),
      ["settings", "Settings"],
    ]),
    // The shell stays while other parts of the page are shown.
    ui.hasTerminal && terminalTab(node, id, part === "terminal"),
    (parts[part] ?? parts[""])(),
  ];
}

/**
 * What can be done with a container in its state.
 * @param {string} node @param {any} data
 */
function containerButtons(node, data) {
  const { Id: id, State: state } = data;
  const engine = enginePath(node);
  const name = containerName(data);
  const change = (/** @type {string} */ verb) => () => changeContainer(engine, id, verb, name);
  if (!state.Running) {
    const back = node ? `#/nodes/${node}/containers` : "#/containers";
    const remove = () =>
      removeObject(
        "container",
        name,
        `${engine}/containers/${id}?v=0`,
        back,
        "Data it wrote outside volumes is deleted.",
      );
    return h(
      "div",
      { class: "buttons" },
      operatorButton("Start", change("start"), { kind: "main" }),
      operatorButton("Remove", remove, { kind: "plain bad" }),
    );
  }
  return h(
    "div",
    { class: "buttons" },
    operatorButton("Restart", change("restart")),
    operatorButton("Stop", change("stop")),
    state.Paused ? operatorButton("Unpause", change("unpause")) : operatorButton("Pause", change("pause")),
  );
}

/** @param {string} node @param {string} id @param {boolean} isShown */
function terminalTab(node, id, isShown) {
  const round = ui.round ?? 0;
  const begin = (/** @type {HTMLElement} */ element) => {
    const target = { container: id, node: enginePath(node) ? node : "", command: ui.command };
    /** @type {{ end: () => void } | undefined} */
    let opened;
    // It measures the element, which is put into the page after this.
    queueMicrotask(() => (opened = openTerminal(element, target, (why) => setUi({ ended: why }))));
    return { end: () => opened?.end() };
  };
  return h(
    "div",
    { key: `terminal-${id}`, class: "terminal-frame", hidden: !isShown },
    h("div", { key: round, class: "terminal", tabindex: -1, mount: begin }),
    ui.ended &&
      h(
        "p",
        { class: "terminal-end" },
        ui.ended,
        button("New terminal", () => setUi({ ended: "", round: round + 1 }), { kind: "small" }),
      ),
  );
}

/**
 * The stats that the engine streams every second.
 * @type {Metrics & { id: string, limit: number }}
 */
let liveMetrics = { id: "", at: [], cpu: [], memory: [], received: [], sent: [], read: [], written: [], limit: 0 };

/** @param {string} engine @param {string} id */
function metricsTab(engine, id) {
  const listen = () => {
    liveMetrics = { id, at: [], cpu: [], memory: [], received: [], sent: [], read: [], written: [], limit: 0 };
    /** @type {any} */
    let last = null;
    const end = openStream(
      `${engine}/containers/${id}/stats`,
      splitJsonLines((now) => {
        if (last) addMetrics(last, now);
        last = now;
        redraw();
      }),
    );
    return { end };
  };
  const rate = (/** @type {number} */ value) => `${byteSize(value)}/s`;
  return h(
    "div",
    { key: `metrics-${id}`, class: "cards" },
    h("i", { key: "listen", hidden: true, mount: listen }),
    card(
      "Now",
      h(
        "div",
        { class: "graphs" },
        graph("CPU", liveMetrics.cpu, (value) => `${value.toFixed(value < 10 ? 1 : 0)} %`, 10, liveMetrics.at),
        graph("Memory", liveMetrics.memory, byteSize, liveMetrics.limit, liveMetrics.at),
        graph("Network in", liveMetrics.received, rate, 1000, liveMetrics.at),
        graph("Network out", liveMetrics.sent, rate, 1000, liveMetrics.at),
        graph("Disk read", liveMetrics.read, rate, 1000, liveMetrics.at),
        graph("Disk write", liveMetrics.written, rate, 1000, liveMetrics.at),
      ),
    ),
    containerCharts(engine, id),
  );
}

/** @param {any} last @param {any} now */
function addMetrics(last, now) {
  const seconds = (parseTime(now.read) - parseTime(last.read)) / 1000 || 1;
  const cpu = (now.cpu_stats.cpu_usage.total_usage - last.cpu_stats.cpu_usage.total_usage) / 1e7 / seconds;
  const cache = now.memory_stats.stats?.inactive_file ?? now.memory_stats.stats?.total_inactive_file ?? 0;
  const net = (/** @type {any} */ from, /** @type {string} */ what) =>
    Object.values(from.networks ?? {}).reduce((all, /** @type {any} */ item) => all + item[what], 0);
  const disk = (/** @type {any} */ from, /** @type {string} */ what) =>
    (from.blkio_stats?.io_service_bytes_recursive ?? [])
      .filter((/** @type {any} */ item) => item.op.toLowerCase() === what)
      .reduce((/** @type {number} */ all, /** @type {any} */ item) => all + item.value, 0);
  const per = (/** @type {(from: any, what: string) => number} */ of, /** @type {string} */ what) =>
    Math.max(0, (of(now, what) - of(last, what)) / seconds);
  const most = now.memory_stats.limit ?? 0;
  liveMetrics.limit = most < (swarm.info?.MemTotal ?? 0) ? most : 0;
  const row = {
    at: parseTime(now.read),
    cpu: Math.max(0, cpu),
    memory: (now.memory_stats.usage ?? 0) - cache,
    received: per(net, "rx_bytes"),
    sent: per(net, "tx_bytes"),
    read: per(disk, "read"),
    written: per(disk, "write"),
  };
  for (const [name, value] of Object.entries(row)) {
    const series = /** @type {any} */ (liveMetrics)[name];
    series.push(value);
    if (series.length > 600) series.shift();
  }
}

/** @param {any} data */
function settingsTab(data) {
  const { Config: config, HostConfig: host, NetworkSettings: net } = data;
  const list = (/** @type {Child[]} */ items) =>
    items.length
      ? h(
          "ul",
          { class: "lines" },
          items.map((item, i) => h("li", { key: i }, item)),
        )
      : null;
  const ports = Object.entries(net.Ports ?? {}).map(
    ([port, to]) =>
      `${port}${to ? ` ← ${/** @type {any[]} */ (to).map((item) => `${item.HostIp}:${item.HostPort}`).join(", ")}` : ""}`,
  );
  return h(
    "div",
    { class: "cards" },
    card(
      "Container",
      facts([
        ["ID", h("code", null, shortId(data.Id))],
        ["Image", h("code", null, config.Image)],
        ["Command", h("code", null, [data.Path, ...(data.Args ?? [])].join(" "))],
        ["Working directory", config.WorkingDir],
        ["User", config.User],
        ["Restart policy", host.RestartPolicy?.Name && host.RestartPolicy.Name !== "no" ? host.RestartPolicy.Name : ""],
        ["Restart count", data.RestartCount || ""],
        ["Memory limit", host.Memory ? byteSize(host.Memory) : ""],
      ]),
    ),
    card("Environment", list((config.Env ?? []).map(envVariable)) ?? h("p", { class: "quiet" }, "None.")),
    card(
      "Networks",
      list(
        Object.entries(net.Networks ?? {}).map(([name, of]) => [
          link(`#/networks/${/** @type {any} */ (of).NetworkID}`, name),
          " ",
          h("code", null, /** @type {any} */ (of).IPAddress),
        ]),
      ) ?? h("p", { class: "quiet" }, "None."),
      list(ports),
    ),
    card(
      "Mounts",
      list(
        (data.Mounts ?? []).map((/** @type {any} */ mount) => [
          h("code", null, mount.Destination),
          " ← ",
          mount.Name
            ? `volume ${mount.Name.length === 64 ? shortId(mount.Name) : mount.Name}`
            : h("code", null, mount.Source),
          !mount.RW && " (read only)",
        ]),
      ) ?? h("p", { class: "quiet" }, "None."),
    ),
  );
}
