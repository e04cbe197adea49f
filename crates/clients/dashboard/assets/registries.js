/**
 * Registries that the swarm has credentials for: each is a secret with a label, which the managers use.
 * @module
 */

import { REGISTRY_LABEL, REGISTRY_USER_LABEL } from "./label-table.js";
import { effects } from "./actions.js";
import { post, remove } from "./api.js";
import { cachedGet, invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { parseTime } from "./format.js";
import { isManager } from "./live.js";
import { table } from "./table.js";
import { button, emptyMessage, formField, isAllowed, refusal, setUi, timeElement, ui } from "./ui.js";

/** Docker's managers do not know such secrets. */
export const hasRegistries = () =>
  isManager() && isAllowed("administers") && cachedGet("/version").data?.Platform?.Name === "skep";

/** @param {string} address @param {any[]} known */
const secretsFor = (address, known) => known.filter((secret) => secret.Spec.Labels[REGISTRY_LABEL] === address);

/** @param {any[]} known @param {any} [before] */
function editRegistry(known, before) {
  const labels = before?.Spec.Labels ?? {};
  setUi({ address: labels[REGISTRY_LABEL] ?? "", user: labels[REGISTRY_USER_LABEL] ?? "", password: "" });
  const address = () =>
    ui.address
      .trim()
      .replace(/^https?:\/\//, "")
      .replace(/\/$/, "");
  const secretName = () =>
    `registry-${address()
      .replace(/[^\w.-]+/g, "-")
      .slice(0, 40)}-${Date.now().toString(36)}`;
  openDialog({
    title: before ? address() : "New registry",
    verb: "Save",
    content: () => [
      !before &&
        formField(
          "Address",
          "address",
          { autofocus: true, required: true, placeholder: "registry.example.com" },
          "Docker Hub is docker.io.",
        ),
      formField("User", "user", { required: true }),
      formField(
        "Password or token",
        "password",
        { type: "password", autocomplete: "new-password", required: true },
        "It is verified with the registry, and cannot be read back.",
      ),
    ],
    command: () =>
      `skep secret create --label ${REGISTRY_LABEL}=${address() || "ADDRESS"} --label ${REGISTRY_USER_LABEL}=${ui.user || "USER"} NAME FILE`,
    isReady: () => Boolean(address() && ui.user.trim() && ui.password),
    act: async () => {
      const [username, password] = [ui.user.trim(), ui.password];
      await post("/auth", { username, password, serveraddress: address() });
      const bytes = new TextEncoder().encode(password);
      await post("/secrets/create", {
        Name: secretName(),
        Labels: { [REGISTRY_LABEL]: address(), [REGISTRY_USER_LABEL]: username },
        Data: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")),
      });
      ui.password = "";
      // Secrets are immutable. The newest one is used, so there is no gap without credentials.
      for (const old of secretsFor(address(), known)) await remove(`/secrets/${old.ID}`);
      invalidate("/secrets");
      return `Credentials for ${address()} saved.`;
    },
  });
}

/** @param {string} address @param {any[]} known */
const removeRegistry = (address, known) =>
  openDialog({
    title: `Remove ${address}`,
    verb: "Remove",
    kind: "bad",
    content: () => effects("Running containers are not affected.", "Nodes can no longer pull its private images."),
    act: async () => {
      for (const secret of secretsFor(address, known)) await remove(`/secrets/${secret.ID}`);
      invalidate("/secrets");
      return `${address} removed.`;
    },
  });

export function registriesView() {
  const title = (/** @type {Child[]} */ ...more) =>
    h("header", { class: "title" }, h("h1", null, "Registries"), ...more);
  if (!isAllowed("administers")) return [title(), refusal("registry credentials", "administers")];
  const { data, placeholder } = cachedGet("/secrets", ["secret"]);
  if (!data) return [title(), emptyMessage(placeholder)];
  const known = data.filter((/** @type {any} */ secret) => secret.Spec.Labels?.[REGISTRY_LABEL]);
  return [
    title(button("New registry", () => editRegistry(known), { kind: "main" })),
    h(
      "p",
      { class: "quiet" },
      "Services, stacks and nodes pull private images with these credentials, regardless of who deploys them.",
    ),
    table({
      name: "registries",
      rows: known,
      id: (row) => row.ID,
      none: emptyMessage("No registry credentials. Public images need none."),
      columns: [
        {
          name: "Address",
          width: "2fr",
          by: (row) => row.Spec.Labels[REGISTRY_LABEL],
          cell: (row) => row.Spec.Labels[REGISTRY_LABEL],
        },
        {
          name: "User",
          width: "1fr",
          by: (row) => row.Spec.Labels[REGISTRY_USER_LABEL] ?? "",
          cell: (row) => row.Spec.Labels[REGISTRY_USER_LABEL],
        },
        {
          name: "Added",
          width: "8rem",
          wide: true,
          by: (row) => row.CreatedAt,
          cell: (row) => timeElement(parseTime(row.CreatedAt)),
        },
        {
          name: "",
          width: "10rem",
          cell: (row) => [
            button("Edit", () => editRegistry(known, row), { kind: "small plain" }),
            button("Remove", () => removeRegistry(row.Spec.Labels[REGISTRY_LABEL], known), { kind: "small plain" }),
          ],
        },
      ],
    }),
  ];
}
