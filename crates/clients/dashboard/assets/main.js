/**
 * The page's entry point: session, routing and navigation.
 * @module
 */

import { alertsView } from "./alerts.js";
import { onLoggedOut, requestJson, setUnreachableText, unreachableText } from "./api.js";
import { backupsView, volumeBackupsView } from "./backups.js";
import { dropUnusedResponses } from "./cache.js";
import { containerView } from "./container.js";
import { containersView } from "./containers.js";
import { closeDialog, notificationList, notify } from "./dialog.js";
import { announce, h, render } from "./dom.js";
import { domainsView } from "./domains.js";
import { eventsView } from "./events.js";
import { plural } from "./format.js";
import { iconFor } from "./icons.js";
import { imagesView } from "./images.js";
import { isManager, swarm } from "./live.js";
import { networksView, networkView } from "./networks.js";
import { lostMessage, noManagerView } from "./no-manager.js";
import { hostView, nodesView, nodeView } from "./nodes.js";
import { overview } from "./overview.js";
import { pluginsView } from "./plugins.js";
import { onRedraw, redraw } from "./redraw.js";
import { hasRegistries, registriesView } from "./registries.js";
import { withErrors } from "./requests.js";
import { isUnsupported, MENU, route, VIEWS } from "./route.js";
import { openSearch } from "./search.js";
import { secretsOrConfigsView } from "./secrets.js";
import { createService } from "./service-forms.js";
import { serviceView } from "./service.js";
import { servicesView } from "./services.js";
import { stacksView, stackView } from "./stacks.js";
import { button, emptyMessage, isAllowed, resetUi, setUser, ui } from "./ui.js";
import { changePassword, usersView, loginPage } from "./users.js";
import { volumesView } from "./volumes.js";
import { start } from "./watch.js";

/** @type {Session | null} */
let session = null;
const page = /** @type {HTMLElement} */ (document.getElementById("page"));

/** @returns {Child} */
function view() {
  const [viewName, id = "", part = "", more = ""] = route();
  const known = VIEWS.find(([name]) => name === viewName);
  if (!isManager() && viewName && known?.[2]) return noManagerView(known[1]);
  if (isUnsupported(viewName)) return emptyMessage("This page needs skep, and this engine is Docker.");
  switch (viewName) {
    case "services":
      return id && id !== "new" ? serviceView(id, part) : servicesView();
    case "stacks":
      return id ? stackView(id, part, more) : stacksView();
    case "nodes":
      return id ? nodeView(id, part) : nodesView();
    case "containers":
      return id ? containerView(id, part, more) : containersView();
    case "networks":
      return id ? networkView(id) : networksView();
    case "volumes":
      return volumesView(part);
    case "backups":
      return id ? volumeBackupsView(id, part) : backupsView();
    case "domains":
      return domainsView(id);
    case "alerts":
      return alertsView();
    case "plugins":
      return pluginsView();
    case "images":
      return imagesView();
    case "secrets":
      return secretsOrConfigsView("secret");
    case "configs":
      return secretsOrConfigsView("config");
    case "events":
      return eventsView();
    case "registries":
      return registriesView();
    case "people":
      return session ? usersView(session) : null;
    case "":
      return isManager() ? overview() : hostView();
    default:
      return emptyMessage("Page not found.", h("a", { href: "#/" }, "Go to the overview"));
  }
}

/** An error in a view must not break the navigation. */
function shownView() {
  try {
    return withErrors(view);
  } catch (error) {
    console.error(error);
    return emptyMessage(`Failed to show this view: ${error instanceof Error ? error.message : error}`);
  }
}

function draw() {
  if (!session?.role) return render(page, loginPage(session, loadSession));
  const [place] = route();
  const shown = VIEWS.filter(
    ([name, , isSwarms]) =>
      (isManager() || !isSwarms) && !isUnsupported(name) && (name !== "plugins" || isAllowed("administers")),
  );
  if (!isManager()) shown.unshift(["", "Host", false]);
  if (hasRegistries()) shown.push(["registries", "Registries", true]);
  if (session.role === "administers" && isManager() && session.team) shown.push(["people", "Users", true]);
  const wrong = isManager() ? (swarm.problems ?? []).filter((problem) => problem.level === "bad").length : 0;
  const menuEntry = (/** @type {[string, string, boolean]} */ [name, text]) =>
    h(
      "a",
      { key: name + text, href: `#/${name}`, "aria-current": place === name ? "page" : undefined },
      iconFor(text),
      text,
      name === "" && wrong > 0 && h("span", { class: "wrong-count", title: plural(wrong, "problem") }, wrong),
    );
  const menuGroup = (/** @type {[string, string[]]} */ [title, names]) => {
    const entries = names.flatMap((name) => shown.filter(([view]) => view === name)).map(menuEntry);
    const heading = title && h("p", { "aria-hidden": "true" }, title);
    return (
      entries.length > 0 && h("div", { key: title, role: "group", "aria-label": title || undefined }, heading, entries)
    );
  };
  render(
    page,
    h("a", { class: "skip", href: "#content", onclick: skipToContent }, "Skip to content"),
    h(
      "header",
      { class: "top" },
      h(
        "a",
        { class: "brand", href: "#/", "aria-label": "skep: overview" },
        h("img", { src: "/icon.svg", alt: "", width: 26, height: 26 }),
        h("span", null, "skep"),
      ),
      h(
        "button",
        { type: "button", class: "open-search", onclick: openSearch },
        h("span", null, "Go to …"),
        h("kbd", null, "/"),
      ),
      h(
        "button",
        {
          type: "button",
          class: "toggle-theme",
          onclick: toggleTheme,
          title: "Toggle dark mode",
          "aria-label": "Toggle dark mode",
        },
        "◐",
      ),
      session.team && button(`${session.name} · Log out`, logOut, { kind: "plain small" }),
    ),
    h(
      "nav",
      { class: "views", "aria-label": "Main navigation" },
      MENU.map(menuGroup),
      session.password && button("Change password", () => changePassword(loadSession), { kind: "plain small" }),
    ),
    swarm.connectionError && lostMessage(session.team),
    h(
      "main",
      { key: location.hash.split("/").slice(0, 3).join("/"), id: "content", tabindex: -1 },
      swarm.isReady ? shownView() : emptyMessage(swarm.connectionError ? "" : "…"),
    ),
    notificationList(),
  );
  const title = [titleOf(), "skep"].filter(Boolean).join(" · ");
  if (title !== document.title) {
    document.title = title;
    // Announce the new page to screen readers.
    announce(titleOf());
  }
  if (isNewView) focusView();
  dropUnusedResponses();
}

/** Whether the focus has yet to move to the new view. */
let isNewView = false;

/** Moves the focus to the top of a new view. */
function focusView() {
  isNewView = false;
  document.querySelector(".views [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  if (document.querySelector("dialog[open]")) return;
  const content = document.getElementById("content");
  const heading = content?.querySelector("h1");
  if (heading) heading.tabIndex = -1;
  const start = /** @type {HTMLElement | null | undefined} */ (content?.querySelector("[autofocus]"));
  (start ?? heading ?? content)?.focus({ preventScroll: true });
}

function titleOf() {
  return (
    document.querySelector("main h1")?.firstChild?.textContent || document.querySelector("main h1")?.textContent || ""
  );
}

/** @param {Event} event */
function skipToContent(event) {
  event.preventDefault();
  document.getElementById("content")?.focus();
}

function toggleTheme() {
  const root = document.documentElement;
  const isDark = root.dataset.theme
    ? root.dataset.theme === "dark"
    : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
}

async function logOut() {
  try {
    await requestJson("DELETE", "/session");
  } catch (error) {
    notify(`You are still logged in: ${error instanceof Error ? error.message : error}`, "bad");
    return;
  }
  location.reload();
}

/** The number of session requests so far. */
let sessionLoads = 0;

/** Permissions may change again during the request, so only the latest call takes effect. */
async function loadSession() {
  const generation = ++sessionLoads;
  // Without a session the status is 401, and the body lists the login methods.
  const answer = await fetch("/session", { cache: "no-store" })
    .then((answer) => answer.json())
    .catch(() => null);
  if (generation !== sessionLoads) return;
  if (session?.role && answer?.role !== session.role) closeDialog();
  session = answer;
  if (!session) ui.refused = unreachableText();
  setUser(session?.role ?? "looks", session?.name ?? "");
  redraw();
  if (!session?.role) return;
  await start();
  if (session?.team && swarm.info) setUnreachableText(`The manager ${swarm.info.Name} is not responding.`);
  openLinkedForm();
}

function showNewView() {
  resetUi();
  isNewView = true;
  scrollTo(0, 0);
  openLinkedForm();
  redraw();
}

/** A link can also open a dialog. */
function openLinkedForm() {
  if (location.hash !== "#/services/new") return;
  history.replaceState(null, "", "#/services");
  if (isAllowed("operates")) createService();
}

/** The view that was shown, without its last part: tabs of one page keep what is typed. */
let lastHash = location.hash;
addEventListener("hashchange", () => {
  const stem = (/** @type {string} */ hash) =>
    hash
      .split("/")
      .slice(0, hash.startsWith("#/containers") ? 4 : 3)
      .join("/");
  const isTab = stem(lastHash) === stem(location.hash) && location.hash !== "#/services/new";
  lastHash = location.hash;
  if (isTab) redraw();
  else showNewView();
});
addEventListener("keydown", (event) => {
  const at = /** @type {HTMLElement} */ (event.target);
  const isTyping = /^(INPUT|TEXTAREA|SELECT)$/.test(at.tagName);
  const isSearchKey =
    (event.key === "/" && !isTyping) ||
    (event.key.toLowerCase() === "k" && (event.ctrlKey || event.metaKey) && !at.classList.contains("terminal-keys"));
  if (!isSearchKey || !session?.role || document.querySelector("dialog[open]")) return;
  event.preventDefault();
  openSearch();
});
addEventListener("unhandledrejection", ({ reason }) => notify(reason?.message ?? String(reason), "bad"));
onLoggedOut(() => session?.role && loadSession());
onRedraw(draw);
const theme = localStorage.getItem("theme");
if (theme) document.documentElement.dataset.theme = theme;
// Relative times such as "a minute ago" go stale.
setInterval(() => document.hidden || redraw(), 20000);
loadSession();
