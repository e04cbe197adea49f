/**
 * The certificates of the reverse proxy: list, renew, remove and import.
 * @module
 */

import { effects, removeObject } from "./actions.js";
import { get, post } from "./api.js";
import { invalidate } from "./cache.js";
import { attempt, openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { parseTime, plural, shellQuote } from "./format.js";
import { saveFile } from "./logs.js";
import { table } from "./table.js";
import {
  badge,
  button,
  emptyMessage,
  errorLines,
  matchesSearch,
  operatorButton,
  setUi,
  timeElement,
  ui,
} from "./ui.js";

/**
 * @typedef {{ ID: string, Domains: string[], Source: keyof typeof SOURCES, Issuer: string, NotBefore: string,
 *   NotAfter: string, RenewAt: string, Status: string, InUse: boolean, Secret: string, Error: string,
 *   Renewing: boolean }} Certificate
 */

const SOURCES = { acme: "ACME", swarm: "swarm CA", secret: "secret", imported: "imported" };
/** The last part of a certificate's lifetime, in which its expiry is shown as a warning. */
const WARNING_SHARE = 1 / 6;
const RENEWAL_POLL_MS = 1000;
let isPollScheduled = false;

/** @param {Certificate} certificate */
const nameOf = (certificate) => certificate.Domains.join(", ") || certificate.ID;

/** @param {Certificate} certificate */
export function expiryBadge({ Status, NotBefore, NotAfter, Error: error, Renewing }) {
  if (Renewing && !error) return badge("soon", "renewing");
  if (Status !== "valid") return badge(Status === "pending" ? "soon" : "bad", Status);
  const end = parseTime(NotAfter);
  const isSoon = end - Date.now() < (end - parseTime(NotBefore)) * WARNING_SHARE;
  return badge(isSoon || error ? "soon" : "good", h("span", null, "expires ", timeElement(end)));
}

/** The API has no event for the end of an order. */
function schedulePoll() {
  if (isPollScheduled) return;
  isPollScheduled = true;
  setTimeout(() => {
    isPollScheduled = false;
    invalidate("/certificates");
  }, RENEWAL_POLL_MS);
}

/** @param {Certificate[]} certificates */
export function certificatesTab(certificates) {
  if (certificates.some((row) => row.Renewing && !row.Error)) schedulePoll();
  const rows = certificates.filter((row) => matchesSearch(nameOf(row), row.Issuer));
  const source = (/** @type {Certificate} */ row) => [SOURCES[row.Source], row.Secret].filter(Boolean).join(" ");
  return [
    h(
      "div",
      { key: "buttons", class: "buttons" },
      operatorButton("Import certificates", openImport),
      button("Download CA certificate", downloadCa, { title: "Trust it once for all private domains" }),
    ),
    errorLines(rows.map((row) => [nameOf(row), row.Error])),
    table({
      name: "certificates",
      rows,
      id: (row) => row.ID,
      none: emptyMessage("No certificates."),
      columns: [
        {
          name: "Domains",
          width: "2fr",
          by: nameOf,
          cell: (row) => [nameOf(row), " ", !row.InUse && badge("past", "unused")],
        },
        { name: "Status", width: "11rem", by: (row) => parseTime(row.NotAfter), cell: expiryBadge },
        { name: "Source", wide: true, by: source, cell: source },
        { name: "Issuer", wide: true, by: (row) => row.Issuer, cell: (row) => row.Issuer },
        {
          name: "Renewal",
          width: "7rem",
          wide: true,
          cell: (row) => (row.Error ? badge("bad", "failing") : timeElement(parseTime(row.RenewAt))),
        },
        { name: "", width: "10rem", cell: (row) => row.Source !== "secret" && certificateButtons(row) },
      ],
    }),
  ];
}

/** @param {Certificate} certificate */
function certificateButtons(certificate) {
  const [name, path] = [nameOf(certificate), `/certificates/${encodeURIComponent(certificate.ID)}`];
  const renew = () =>
    openDialog({
      title: `Renew certificate ${name}`,
      verb: "Renew",
      content: () => effects("A new certificate is ordered now. Orders count towards the rate limits of a public CA."),
      command: () => `skep certificate renew ${shellQuote(certificate.ID)}`,
      act: async () => {
        await post(`${path}/renew`);
        invalidate("/certificates");
        return "Renewal requested.";
      },
    });
  const warning = certificate.InUse ? "It is in use. Visitors may get TLS errors until there is a new one." : undefined;
  const remove = () => removeObject("certificate", name, warning ? `${path}?force=1` : path, "", warning);
  return [
    certificate.InUse && operatorButton("Renew", renew, { kind: "small plain" }),
    operatorButton("Remove", remove, { kind: "small plain" }),
  ];
}

const downloadCa = () =>
  attempt(async () => saveFile(new Blob([(await get("/certificates/ca")).Certificate]), "skep-ca.crt"), "");

function openImport() {
  setUi({ files: [] });
  const onchange = (/** @type {any} */ event) => setUi({ files: [...event.target.files] });
  openDialog({
    title: "Import certificates",
    verb: "Import",
    content: () =>
      h(
        "label",
        { class: "field" },
        "A PEM chain and its key, in one or two files, or Traefik's acme.json",
        h("input", { type: "file", multiple: true, onchange }),
      ),
    command: () => "skep certificate import FILE",
    isReady: () => ui.files?.length > 0,
    act: async () => {
      const texts = await Promise.all(ui.files.map((/** @type {File} */ file) => file.text()));
      const { Imported, Warnings } = await post("/certificates/import", { Data: texts.join("\n") });
      invalidate("/certificates");
      const title = `${plural(Imported?.length ?? 0, "certificate")} imported`;
      if (Warnings?.length) openDialog({ title, content: () => effects(...Warnings) });
      return `${title}.`;
    },
  });
}
