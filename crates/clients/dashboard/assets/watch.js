/**
 * Keeps up to date what the page knows of the swarm, by the engine's events.
 * @module
 */

import { get, openStream, Refusal, request, requestJson, splitJsonLines } from "./api.js";
import { invalidate, markStale } from "./cache.js";
import { notify } from "./dialog.js";
import { parseTime } from "./format.js";
import { dropTask, forgetFound, isActive, isManager, ownNodeId, setTask, swarm } from "./live.js";
import { redraw } from "./redraw.js";

/** @type {(() => void)[]} */
let subscriptions = [];

let starts = 0;

/**
 * The last reading of services and nodes. The next waits for it: a late answer would bring back what was removed.
 * @type {Promise<unknown>}
 */
let reading = Promise.resolve();

/** Reloads all state and resubscribes. A later call supersedes one that is still waiting. */
export async function start() {
  const generation = ++starts;
  subscriptions.forEach((end) => end());
  subscriptions = [];
  isConnectionLost = false;
  try {
    const info = await get("/info");
    if (generation !== starts) return;
    swarm.info = info;
    swarm.connectionError = "";
    const events = watchEvents();
    subscriptions.push(events);
    if (isManager()) await (reading = loadSwarm());
    if (generation !== starts) return;
    if (isManager()) await watchTasks();
    swarm.isReady = true;
    invalidate();
  } catch (error) {
    connectionLost(error);
  }
  redraw();
}

let retryDelay = 500;
let isConnectionLost = false;

/**
 * Reports the lost connection, and retries with backoff.
 * @param {unknown} error
 */
function connectionLost(error) {
  if (isConnectionLost || (error instanceof Refusal && error.status === 401)) return;
  isConnectionLost = true;
  subscriptions.forEach((end) => end());
  subscriptions = [];
  swarm.connectionError = error instanceof Error ? error.message : String(error);
  retryDelay = Math.min(retryDelay * 2, 15000);
  setTimeout(start, retryDelay);
  redraw();
}

async function loadSwarm() {
  const [services, nodes] = await Promise.all([get("/services"), get("/nodes")]);
  swarm.services = new Map(services.map((/** @type {any} */ service) => [service.ID, service]));
  swarm.nodes = new Map(nodes.map((/** @type {any} */ node) => [node.ID, node]));
  const otherNode = nodes.find((/** @type {any} */ node) => node.ID !== ownNodeId() && node.Status.State === "ready");
  if (otherNode) {
    request("GET", `/api/nodes/${otherNode.ID}/engine/_ping`).then(
      () => ((swarm.canReachOthers = true), redraw()),
      // With 503, only that node is out of reach.
      (error) => ((swarm.canReachOthers = error.status === 503), redraw()),
    );
  }
}

/** Subscribes to task changes. A dockerd has no such stream, and is polled. */
function watchTasks() {
  return new Promise((done) => {
    let isFirst = true;
    /** @type {Set<string> | null} */
    let stale = null;
    const onBytes = splitJsonLines((part) => {
      if (isFirst && (part.tasks || part.whole)) {
        stale = new Set(swarm.tasks.keys());
        isFirst = false;
      }
      for (const task of part.tasks ?? []) {
        stale?.delete(task.id);
        setTask(task);
      }
      for (const id of part.removed ?? []) dropTask(id);
      for (const load of part.load ?? []) swarm.loads.set(load.node, load);
      if (part.problems) {
        swarm.problems = part.problems;
        swarm.hasTaskStream = true;
      }
      if (part.whole) {
        stale?.forEach(dropTask);
        stale = null;
        done(null);
      }
      retryDelay = 500;
      redraw();
    });
    const end = openStream("/swarm/tasks", onBytes, (why, status) => {
      if (isFirst && status >= 400 && status !== 401) done(pollTasks());
      else connectionLost(new Refusal(why || "The connection to the engine was lost.", status));
    });
    subscriptions.push(end);
  });
}

/** @type {ReturnType<typeof setTimeout> | undefined} */
let nextPoll;
let isPolling = false;

/** Polls often while tasks are changing, otherwise rarely, and not at all while the page is hidden. */
async function pollTasks() {
  isPolling = true;
  clearTimeout(nextPoll);
  const { tasks, problems } = await requestJson("GET", "/overview");
  swarm.problems = problems;
  const known = new Set(swarm.tasks.keys());
  for (const task of tasks) {
    known.delete(task.id);
    setTask(task);
  }
  known.forEach(dropTask);
  const moves = [...swarm.tasks.values()].some((task) => isActive(task) && task.state !== "running");
  const again = () => pollTasks().catch(connectionLost);
  nextPoll = setTimeout(
    () => {
      if (document.hidden) document.addEventListener("visibilitychange", again, { once: true });
      else again();
    },
    moves ? 1000 : 10000,
  );
  subscriptions.push(() => clearTimeout(nextPoll));
  redraw();
}

/** @type {Set<string>} */
const staleObjects = new Set();
/** @type {ReturnType<typeof setTimeout> | undefined} */
let reloadTimer;

/**
 * Reads objects of the swarm again, many at once.
 * @param {string} kind @param {string} id
 */
function reloadLater(kind, id) {
  staleObjects.add(`${kind}/${id}`);
  if (reloadTimer) return;
  reloadTimer = setTimeout(async () => {
    reloadTimer = undefined;
    const wanted = [...staleObjects];
    staleObjects.clear();
    const read = () => Promise.all(wanted.map(reload));
    await (reading = reading.then(read, read));
    if (isPolling) await pollTasks().catch(connectionLost);
    redraw();
  }, 60);
}

/** @param {string} what */
async function reload(what) {
  const [kind, id] = what.split("/");
  const all = kind === "services" ? swarm.services : swarm.nodes;
  try {
    const now = await get("/" + what);
    // An answer from before a new start may be older than what is known.
    if (now?.ID && now.Version.Index >= (all.get(id)?.Version.Index ?? 0)) all.set(id, now);
  } catch (error) {
    if (error instanceof Refusal && error.status === 404) all.delete(id);
    else if (!isConnectionLost) notify(`Could not load /${what}: ${/** @type {Error} */ (error).message}`, "bad");
  }
  // Not before: while the answer was awaited, the old one may have been drawn again.
  forgetFound(id);
}

function watchEvents() {
  const onBytes = splitJsonLines((event) => {
    swarm.events.unshift(event);
    swarm.events.length = Math.min(swarm.events.length, 1000);
    // What was before is known already.
    if (event.time * 1000 < parseTime(swarm.info.SystemTime) - 1000) return;
    markStale(event, "");
    const { Type: type, Action: action, Actor: actor } = event;
    if (type === "service" || type === "node") {
      if (action === "remove") (type === "service" ? swarm.services : swarm.nodes).delete(actor.ID);
      reloadLater(type + "s", actor.ID);
    }
    redraw();
  });
  const hour = Math.floor(Date.now() / 1000) - 3600;
  return openStream(`/events?since=${hour}`, onBytes, (why, status) =>
    connectionLost(new Refusal(why || "The engine has stopped.", status)),
  );
}
