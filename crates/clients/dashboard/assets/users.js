/**
 * Users, API keys and the login page.
 * @module
 */

import { requestJson } from "./api.js";
import { auditCard, loadAudit } from "./audit.js";
import { copyable, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { table } from "./table.js";
import { badge, button, emptyMessage, formField, isAllowed, refusal, ROLE_NAMES, setUi, ui } from "./ui.js";

const ROLE_OPTIONS = [
  ["looks", "viewer: read-only access"],
  ["operates", "operator: manages services, stacks and containers"],
  ["administers", "admin: full access, including nodes and users"],
];

const KEY_ROLE_OPTIONS = [["deployer", "deployer: deploys new images of one stack"], ...ROLE_OPTIONS];

/** @type {{ users: any[] | null, error: string }} */
let loaded = { users: null, error: "" };

async function loadUsers() {
  try {
    const [users] = await Promise.all([requestJson("GET", "/people"), loadAudit()]);
    loaded = { users, error: "" };
  } catch (error) {
    loaded.error = error instanceof Error ? error.message : String(error);
  }
  redraw();
}

/** @param {any} [user] */
function editUser(user) {
  setUi({ name: user?.name ?? "", role: user?.role ?? "looks", password: "" });
  openDialog({
    title: user ? user.name : "New user",
    verb: "Save",
    content: () => [
      !user && formField("Name", "name", { autofocus: true, required: true }),
      formField("Role", "role", { tag: "select", options: ROLE_OPTIONS }),
      !user?.machine &&
        formField(
          "Password",
          "password",
          { type: "password", autocomplete: "new-password" },
          user
            ? "Leave empty to keep the password. Changing it ends the user's sessions."
            : "At least 8 characters. Leave empty for single sign-on (OpenID Connect) only.",
        ),
    ],
    command: () =>
      user
        ? `skep dashboard user passwd ${user.name}`
        : `skep dashboard user add --role ${ROLE_NAMES[ui.role]} ${ui.name || "NAME"}`,
    isReady: () => Boolean(ui.name?.trim()),
    act: async () => {
      await requestJson("POST", "/people", {
        name: ui.name.trim(),
        role: ui.role,
        password: ui.password || null,
        is_new: !user,
      });
      ui.password = "";
      await loadUsers();
      return `User ${ui.name} saved.`;
    },
  });
}

/**
 * Lets users change their own password.
 * @param {() => void} onLoggedOut
 */
export function changePassword(onLoggedOut) {
  const clear = () => setUi({ oldPassword: "", newPassword: "", confirmation: "" });
  clear();
  const field = { type: "password", autocomplete: "new-password", required: true };
  openDialog({
    title: "Change password",
    verb: "Save",
    content: () => [
      formField("Current password", "oldPassword", { ...field, autocomplete: "current-password" }),
      formField("New password", "newPassword", field, "At least 8 characters."),
      formField("Confirm new password", "confirmation", field),
      h("p", null, "All your sessions will end. Log in again with the new password."),
    ],
    act: async () => {
      if (ui.newPassword !== ui.confirmation) throw new Error("The passwords do not match.");
      await requestJson("POST", "/session/password", { password: ui.oldPassword, new_password: ui.newPassword });
      clear();
      onLoggedOut();
    },
  });
}

/** Creates an API key, and shows it once. */
function addApiKey() {
  setUi({ name: "", role: "operates", stack: "" });
  const stack = () => (ui.role === "deployer" ? ui.stack.trim() : "");
  openDialog({
    title: "New API key",
    verb: "Create key",
    content: () => [
      formField("Name", "name", { autofocus: true, required: true, placeholder: "ci" }),
      formField("Role", "role", { tag: "select", options: KEY_ROLE_OPTIONS }),
      ui.role === "deployer" && formField("Stack", "stack", { required: true }),
    ],
    isReady: () => Boolean(ui.name?.trim()),
    command: () =>
      `skep dashboard key create --role ${ROLE_NAMES[ui.role]} ${stack() && `--stack ${stack()} `}${ui.name || "NAME"}`,
    act: async () => {
      const name = ui.name.trim();
      const { key } = await requestJson("POST", "/people", {
        name,
        role: ui.role,
        stack: stack(),
        is_new: true,
        is_machine: true,
      });
      await loadUsers();
      showKey(name, key);
    },
  });
}

/** @param {string} name @param {string} key */
function showKey(name, key) {
  const headers = JSON.stringify({ HttpHeaders: { Authorization: `Bearer ${key}` } });
  openDialog({
    title: `API key for ${name}`,
    content: () => [
      h("p", null, "Copy the key now. It will not be shown again."),
      copyable(key),
      h("p", null, "To use it with skep's command line, add this to config.json:"),
      copyable(headers),
      copyable(`skep -H tcp://${location.hostname}:${location.port || 443} stack deploy -c stack.yml NAME`),
      h("p", null, "With a domain, a certificate of your own or Docker's CLI, add --tlsverify --tlscacert FILE."),
    ],
  });
}

/** @param {any} user */
const removeUser = (user) =>
  openDialog({
    title: `Remove ${user.name}`,
    verb: "Remove",
    kind: "bad",
    content: () => (user.machine ? "The API key is revoked immediately." : "The user is logged out immediately."),
    act: async () => {
      await requestJson("DELETE", "/people", { name: user.name });
      await loadUsers();
    },
  });

/** @param {Session} session */
export function usersView(session) {
  if (!isAllowed("administers"))
    return [h("header", { class: "title" }, h("h1", null, "Users")), refusal("users", "administers")];
  if (!ui.isRead) {
    ui.isRead = true;
    loadUsers();
  }
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "Users"),
      button("New API key", addApiKey),
      button("New user", () => editUser(), { kind: "main" }),
    ),
    h(
      "p",
      { class: "quiet" },
      "Users log in to the dashboard on the swarm's managers (",
      h("code", null, "skep daemon --dashboard"),
      ").",
    ),
    loaded.error && h("p", { class: "error" }, loaded.error),
    table({
      name: "users",
      rows: loaded.users ?? [],
      id: (row) => row.name,
      none: emptyMessage(loaded.users ? "No users yet." : "…"),
      columns: [
        {
          name: "Name",
          width: "2fr",
          by: (row) => row.name,
          cell: (row) => [row.name, row.name === session.name && h("span", { class: "quiet" }, " (you)")],
        },
        {
          name: "Role",
          width: "12rem",
          by: (row) => row.role,
          cell: (row) => badge("past", ROLE_NAMES[row.role], row.stack && ` of ${row.stack}`),
        },
        {
          name: "Login",
          width: "8rem",
          wide: true,
          cell: (row) => (row.password ? "password" : row.machine ? "API key" : "single sign-on"),
        },
        {
          name: "",
          width: "10rem",
          cell: (row) => [
            !row.stack && button("Edit", () => editUser(row), { kind: "small plain" }),
            button("Remove", () => removeUser(row), { kind: "small plain" }),
          ],
        },
      ],
    }),
    loaded.users && auditCard(),
  ];
}

/**
 * What is seen without a session.
 * @param {Session | null} session @param {() => void} onLoggedIn
 */
export function loginPage(session, onLoggedIn) {
  const enter = (/** @type {Event} */ event) => {
    event.preventDefault();
    setUi({ refused: "" });
    requestJson("POST", "/session", { name: ui.name ?? "", password: ui.password ?? "" }).then(
      () => ((ui.password = ""), onLoggedIn()),
      (error) => setUi({ refused: error.message }),
    );
  };
  const content = () => {
    if (!session) return h("p", null, ui.refused || "…");
    if (!session.team)
      return [
        h("p", null, "This dashboard is only available in the browser that opened its link."),
        h(
          "p",
          { class: "quiet" },
          h("code", null, "skep dashboard"),
          " prints a new link. If it is already running, press Enter in its terminal.",
        ),
      ];
    if (!session.people)
      return [
        h("p", null, "There are no users yet. Create one on this host:"),
        h("p", null, h("code", null, "skep dashboard user add --role admin NAME")),
      ];
    return [
      h(
        "form",
        { onsubmit: enter },
        formField("Name", "name", { autofocus: true, autocomplete: "username" }),
        formField("Password", "password", { type: "password", autocomplete: "current-password" }),
        ui.refused && h("p", { class: "error", role: "alert" }, ui.refused),
        h("button", { class: "button main", type: "submit" }, "Log in"),
      ),
      session.provider && h("a", { class: "button", href: "/oidc/begin" }, "Log in with single sign-on"),
    ];
  };
  return h(
    "main",
    { class: "login" },
    h("img", { src: "/icon.svg", alt: "", width: 56, height: 56 }),
    h("h1", null, "skep"),
    content(),
  );
}
