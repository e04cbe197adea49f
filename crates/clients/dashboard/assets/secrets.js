/**
 * Secrets and configs.
 * @module
 */

import { REGISTRY_LABEL } from "./label-table.js";
import { removeObject } from "./actions.js";
import { get, post } from "./api.js";
import { cachedGet, invalidate } from "./cache.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { byteSize, parseTime } from "./format.js";
import { pageTitle, serviceLinks, servicesUsing } from "./objects.js";
import { table } from "./table.js";
import { button, emptyMessage, formField, link, matchesSearch, operatorButton, setUi, timeElement, ui } from "./ui.js";

/**
 * Secrets and configs are alike, except that the content of a secret is never shown.
 * @param {"secret" | "config"} kind
 */
export function secretsOrConfigsView(kind) {
  const many = kind === "secret" ? "Secrets" : "Configs";
  const { data, placeholder } = cachedGet(`/${kind}s`, [kind]);
  if (!data) return [pageTitle(many, `${kind}s`), emptyMessage(placeholder)];
  const rows = data.filter(
    (/** @type {any} */ item) =>
      matchesSearch(item.Spec.Name) &&
      !item.Spec.Name.startsWith("skep-stack-file-") &&
      !item.Spec.Labels?.[REGISTRY_LABEL],
  );
  /** @type {{ id: string, user: { kind: string, id: string, name: string } }[]} */
  const references = cachedGet("/swarm/references", ["secret", "config", "service", "volume"]).data ?? [];
  const usersOf = (/** @type {any} */ item) => {
    const services = servicesUsing(
      (template) => template.ContainerSpec?.[many],
      (reference) => reference[`${many.slice(0, -1)}ID`] === item.ID,
    );
    const named = references.filter(({ id, user }) => id === item.ID && !services.some((it) => it.ID === user.id));
    const others = named.map(({ user }, i) => [
      services.length + i > 0 && ", ",
      user.kind === "services" ? link(`#/services/${user.id}`, user.name) : `${user.kind.slice(0, -1)} ${user.name}`,
    ]);
    return [...serviceLinks(services), ...others];
  };
  return [
    pageTitle(
      many,
      `${kind}s`,
      operatorButton(`New ${kind}`, () => createObject(kind), { kind: "main" }),
    ),
    table({
      name: many,
      rows,
      id: (row) => row.ID,
      none: emptyMessage(`No ${kind}s.`),
      columns: [
        {
          name: "Name",
          width: "2fr",
          by: (row) => row.Spec.Name,
          cell: (row) =>
            kind === "config"
              ? h("button", { type: "button", class: "link", onclick: () => showConfig(row) }, row.Spec.Name)
              : row.Spec.Name,
        },
        { name: "Used by", width: "2fr", cell: usersOf },
        {
          name: "Updated",
          width: "8rem",
          wide: true,
          by: (row) => row.UpdatedAt,
          cell: (row) => timeElement(parseTime(row.UpdatedAt)),
        },
        {
          name: "",
          width: "6rem",
          cell: (row) =>
            operatorButton("Remove", () => removeObject(kind, row.Spec.Name, `/${kind}s/${row.ID}`, ""), {
              kind: "small plain",
            }),
        },
      ],
    }),
  ];
}

/**
 * A new secret or config, typed, pasted or out of a file.
 * @param {"secret" | "config"} kind
 */
function createObject(kind) {
  setUi({ name: "", content: "", isSeen: kind === "config", file: null });
  const chooseFile = async (/** @type {any} */ event) => {
    const file = /** @type {File | undefined} */ (event.target.files[0]);
    const bytes = file && new Uint8Array(await file.arrayBuffer());
    setUi({ file: file ? { name: file.name, bytes } : null, name: ui.name || file?.name || "" });
  };
  openDialog({
    title: `New ${kind}`,
    verb: "Create",
    content: () => [
      formField("Name", "name", { autofocus: true, required: true }),
      ui.file
        ? h(
            "p",
            null,
            `Using the content of ${ui.file.name} (${byteSize(ui.file.bytes.length)}) unchanged. `,
            button("Enter text instead", () => setUi({ file: null }), { kind: "small" }),
          )
        : [
            formField(
              "Content",
              "content",
              { tag: "textarea", rows: 8, class: ui.isSeen ? "" : "is-hidden" },
              kind === "secret" && "Only tasks that are granted the secret can read it.",
            ),
            kind === "secret" && formField("Show content", "isSeen", { type: "checkbox" }),
          ],
      h(
        "label",
        { class: "button small" },
        "Upload a file",
        h("input", { type: "file", class: "only-read", name: "secret-file", onchange: chooseFile }),
      ),
    ],
    isReady: () => Boolean(ui.name?.trim()),
    act: async () => {
      const bytes = /** @type {Uint8Array} */ (ui.file?.bytes ?? new TextEncoder().encode(ui.content));
      await post(`/${kind}s/create`, {
        Name: ui.name.trim(),
        Data: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")),
      });
      setUi({ content: "", file: null });
      invalidate(`/${kind}s`);
      return `${ui.name} created.`;
    },
  });
}

/** @param {any} config */
async function showConfig(config) {
  const found = await get(`/configs/${config.ID}`);
  const text = new TextDecoder().decode(Uint8Array.from(atob(found.Spec.Data ?? ""), (char) => char.charCodeAt(0)));
  openDialog({ title: config.Spec.Name, wide: true, content: () => h("pre", { class: "file", tabindex: 0 }, text) });
}
