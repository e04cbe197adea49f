/**
 * Who may sign in, machines with a key, and the page to sign in at.
 * @module
 */

import { requestJson } from "./api.js";
import { auditCard, loadAudit } from "./audit.js";
import { copyable, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { redraw } from "./redraw.js";
import { table } from "./table.js";
import { badge, button, emptyMessage, formField, isAllowed, refusal, setUi, ui } from "./ui.js";

const ROLE_OPTIONS = [
  ["looks", "looks: sees everything, changes nothing"],
  ["operates", "operates: runs services, stacks and containers"],
  ["administers", "administers: everything, nodes and people too"],
];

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
      formField("May do", "role", { tag: "select", options: ROLE_OPTIONS }),
      !user?.machine &&
        formField(
          "Password",
          "password",
          { type: "password", autocomplete: "new-password" },
          user
            ? "Left empty, it stays. A new one ends the sign-ins of the old one."
            : "Eight characters at least. Left empty, the user comes by the OpenID provider.",
        ),
    ],
    command: () =>
      user
        ? `skep dashboard user passwd ${user.name}`
        : `skep dashboard user add --role ${ui.role} ${ui.name || "NAME"}`,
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
      return `${ui.name} may sign in.`;
    },
  });
}

/** Lets a machine in, and shows its key once. */
function addApiKey() {
  setUi({ name: "", role: "operates" });
  openDialog({
    title: "New key for a machine",
    verb: "Make the key",
    content: () => [
      formField("Name", "name", { autofocus: true, required: true, placeholder: "ci" }),
      formField("May do", "role", { tag: "select", options: ROLE_OPTIONS }),
    ],
    isReady: () => Boolean(ui.name?.trim()),
    act: async () => {
      const name = ui.name.trim();
      const { key } = await requestJson("POST", "/people", { name, role: ui.role, is_new: true, is_machine: true });
      await loadUsers();
      showKey(name, key);
    },
  });
}

/** @param {string} name @param {string} key */
function showKey(name, key) {
  const headers = JSON.stringify({ HttpHeaders: { Authorization: `Bearer ${key}` } });
  openDialog({
    title: `The key of ${name}`,
    content: () => [
      h("p", null, "It is shown only now."),
      copyable(key),
      h("p", null, "Docker's command line uses it with this in its config.json:"),
      copyable(headers),
      copyable(`docker -H tcp://${location.host} --tls --tlscacert= stack deploy -c stack.yml NAME`),
    ],
  });
}

/** @param {any} user */
const removeUser = (user) =>
  openDialog({
    title: `Remove ${user.name}`,
    verb: "Remove",
    kind: "bad",
    content: () => (user.machine ? "Its key counts no more." : "Sign-ins of this user end at once."),
    act: async () => {
      await requestJson("DELETE", "/people", { name: user.name });
      await loadUsers();
    },
  });

/** @param {Session} session */
export function usersView(session) {
  if (!isAllowed("administers"))
    return [h("header", { class: "title" }, h("h1", null, "People")), refusal("people", "administers")];
  if (!ui.isRead) {
    ui.isRead = true;
    loadUsers();
  }
  return [
    h(
      "header",
      { class: "title" },
      h("h1", null, "People"),
      button("New key for a machine", addApiKey),
      button("New user", () => editUser(), { kind: "main" }),
    ),
    h(
      "p",
      { class: "quiet" },
      "They sign in at the dashboards of the swarm's managers (",
      h("code", null, "skep daemon --dashboard"),
      ").",
    ),
    loaded.error && h("p", { class: "error" }, loaded.error),
    table({
      name: "people",
      rows: loaded.users ?? [],
      id: (row) => row.name,
      none: emptyMessage(loaded.users ? "Nobody yet." : "…"),
      columns: [
        {
          name: "Name",
          width: "minmax(9rem, 2fr)",
          by: (row) => row.name,
          cell: (row) => [row.name, row.name === session.name && h("span", { class: "quiet" }, " (you)")],
        },
        { name: "May do", width: "8rem", by: (row) => row.role, cell: (row) => badge("past", row.role) },
        {
          name: "Password",
          width: "8rem",
          wide: true,
          cell: (row) => (row.password ? "yes" : row.machine ? "a machine's key" : "none: comes by the provider"),
        },
        {
          name: "",
          width: "10rem",
          right: true,
          cell: (row) => [
            button("Change", () => editUser(row), { kind: "small plain" }),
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
        h("p", null, "This page belongs to the browser that opened its link."),
        h(
          "p",
          { class: "quiet" },
          h("code", null, "skep dashboard"),
          " prints a link of your own; where it runs already, press Enter.",
        ),
      ];
    if (!session.people)
      return [
        h("p", null, "Nobody can sign in yet. On this host:"),
        h("p", null, h("code", null, "skep dashboard user add --role administers NAME")),
      ];
    return [
      h(
        "form",
        { onsubmit: enter },
        formField("Name", "name", { autofocus: true, autocomplete: "username" }),
        formField("Password", "password", { type: "password", autocomplete: "current-password" }),
        ui.refused && h("p", { class: "error", role: "alert" }, ui.refused),
        h("button", { class: "button main", type: "submit" }, "Sign in"),
      ),
      session.provider && h("a", { class: "button", href: "/oidc/begin" }, "Sign in with your organisation"),
    ];
  };
  return h(
    "main",
    { class: "sign-in" },
    h("img", { src: "/icon.svg", alt: "", width: 56, height: 56 }),
    h("h1", null, "skep"),
    content(),
  );
}
