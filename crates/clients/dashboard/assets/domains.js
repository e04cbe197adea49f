/**
 * The routes of the reverse proxy, with their certificates and traffic.
 * @module
 */

import { recentGet } from "./cache.js";
import { certificatesTab, expiryBadge } from "./certificates.js";
import { h } from "./dom.js";
import { byteSize } from "./format.js";
import { pageTitle } from "./objects.js";
import { editProxySettings } from "./proxy-form.js";
import { fromNodes } from "./requests.js";
import { addressLink } from "./service-domains.js";
import { table } from "./table.js";
import { adminButton, badge, emptyMessage, errorLines, link, matchesSearch, tabs } from "./ui.js";

/**
 * @typedef {{ Address: string, ServiceID: string, ServiceName: string, Backend: string, CertificateID: string,
 *   Error: string }} Route
 */

const POLL_SECONDS = 5;

/** @param {string} part */
export function domainsView(part) {
  const { data, placeholder } = recentGet("/certificates", "", POLL_SECONDS);
  return [
    pageTitle("Domains", "domains", adminButton("Edit settings", editProxySettings)),
    tabs("#/domains", part, [
      ["", "Routes"],
      ["certificates", "Certificates"],
    ]),
    part !== "certificates" ? routesTab(data ?? []) : data ? certificatesTab(data) : emptyMessage(placeholder),
  ];
}

/** @returns {Column<Route>[]} */
function trafficColumns() {
  const answers = fromNodes("/routes/traffic", POLL_SECONDS);
  const hasCounters = answers.some(({ data }) => data);
  /** @type {(name: string, counter: string, show?: (sum: number) => Child) => Column<Route>} */
  const column = (name, counter, show = (sum) => sum.toLocaleString("en")) => {
    const by = (/** @type {Route} */ route) =>
      answers.reduce((sum, { data }) => sum + (data?.[route.Backend]?.[counter] ?? 0), 0);
    const cell = (/** @type {Route} */ route) => route.Address && (hasCounters ? show(by(route)) : "…");
    return { name, width: "5rem", right: true, wide: true, by, cell };
  };
  return [
    column("Requests", "Requests"),
    column("4xx", "ClientErrors"),
    column("5xx", "ServerErrors", (sum) => sum && badge("bad", sum.toLocaleString("en"))),
    column("Sent", "SentBytes", byteSize),
  ];
}

/** @param {import("./certificates.js").Certificate[]} certificates */
function routesTab(certificates) {
  const { data, placeholder } = recentGet("/routes", "", POLL_SECONDS);
  if (!data) return emptyMessage(placeholder);
  if (!data.length) return emptyMessage("No domains yet. Enter one in the settings of a service.");
  const rows = /** @type {Route[]} */ (data).filter((route) => matchesSearch(route.Address, route.ServiceName));
  const certificate = (/** @type {Route} */ route) => {
    const found = certificates.find(({ ID }) => ID === route.CertificateID);
    return found ? link("#/domains/certificates", expiryBadge(found)) : h("span", { class: "quiet" }, "none");
  };
  return [
    errorLines(rows.map((route) => [route.ServiceName, route.Error])),
    table({
      name: "routes",
      rows,
      id: (row) => `${row.Address} ${row.ServiceID} ${row.Backend}`,
      columns: [
        {
          name: "Address",
          width: "3fr",
          by: (row) => row.Address,
          cell: (row) => (row.Address ? addressLink(row.Address) : badge("bad", "disabled")),
        },
        {
          name: "Service",
          width: "1.5fr",
          by: (row) => row.ServiceName,
          cell: (row) => (row.ServiceID ? link(`#/services/${row.ServiceID}`, row.ServiceName) : row.ServiceName),
        },
        { name: "Certificate", width: "11rem", cell: certificate },
        ...trafficColumns(),
      ],
    }),
    h(
      "p",
      { class: "hint" },
      "Traffic is summed over the nodes, since each proxy started. Routes to one backend share their counters.",
    ),
  ];
}
