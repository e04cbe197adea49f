/**
 * The lists of a service's spec that forms can change: what an entry of each has, and how flags of the command line
 * say it.
 * @module
 */

import { cachedGet } from "./cache.js";
import { parseVariables } from "./form-values.js";
import { shellQuote } from "./format.js";

/** @typedef {import("./entry-rows.js").EntryKind} EntryKind */
/** @typedef {import("./entry-rows.js").EntryField} EntryField */

/** @param {string} text @param {string} what */
function portNumber(text, what) {
  const port = Number(text.trim());
  if (!/^\d+$/.test(text.trim()) || port < 1 || port > 65535) throw new Error(`Invalid ${what}: "${text}"`);
  return port;
}

/**
 * `NAME=value`. A variable can have no value at all, which is not the same as an empty one.
 * @type {EntryKind}
 */
export const VARIABLES = {
  one: "variable",
  make: () => ({ name: "", value: "", hasValue: true }),
  open: (/** @type {string} */ entry) => {
    const at = entry.indexOf("=");
    return at < 0
      ? { name: entry, value: "", hasValue: false }
      : { name: entry.slice(0, at), value: entry.slice(at + 1), hasValue: true };
  },
  close: ({ name, value, hasValue }) => {
    if (!name.trim()) throw new Error("A variable needs a name");
    return hasValue || value ? `${name.trim()}=${value}` : name.trim();
  },
  paste: (text) => parseVariables(text),
  fields: [
    { name: "name", label: "Name", get: (entry) => entry.name, set: (entry, value) => (entry.name = value) },
    {
      name: "value",
      label: "Value",
      tag: "lines",
      wide: true,
      get: (entry) => entry.value,
      set: (entry, value) => (entry.value = value),
    },
  ],
};

/**
 * Labels are a map in the API, and pairs here.
 * @type {EntryKind}
 */
export const LABELS = {
  one: "label",
  make: () => ["", ""],
  close: ([name, value]) => {
    if (!name.trim()) throw new Error("A label needs a name");
    return [name.trim(), value];
  },
  paste: (text) =>
    parseVariables(text).map((line) => [
      line.split("=")[0],
      line.includes("=") ? line.slice(line.indexOf("=") + 1) : "",
    ]),
  fields: [
    { name: "name", label: "Name", get: (pair) => pair[0], set: (pair, value) => (pair[0] = value) },
    {
      name: "value",
      label: "Value",
      tag: "lines",
      wide: true,
      get: (pair) => pair[1],
      set: (pair, value) => (pair[1] = value),
    },
  ],
};

/** @type {EntryKind} */
export const PORTS = {
  one: "port",
  make: () => ({ Protocol: "tcp", PublishMode: "ingress" }),
  close: (port) => {
    if (!port.TargetPort) throw new Error("A port needs the container's port");
    return port;
  },
  fields: [
    {
      name: "published",
      label: "Published port",
      placeholder: "8080",
      get: (port) => String(port.PublishedPort || ""),
      set: (port, value) => {
        if (value.trim()) port.PublishedPort = portNumber(value, "published port");
        else delete port.PublishedPort;
      },
    },
    {
      name: "target",
      label: "Container port",
      placeholder: "80 in the container",
      get: (port) => String(port.TargetPort || ""),
      set: (port, value) => (port.TargetPort = portNumber(value, "container port")),
    },
    {
      name: "protocol",
      label: "Protocol",
      tag: "select",
      options: () => [
        ["tcp", "TCP"],
        ["udp", "UDP"],
        ["sctp", "SCTP"],
      ],
      get: (port) => port.Protocol ?? "tcp",
      set: (port, value) => (port.Protocol = value),
    },
    {
      name: "mode",
      label: "Publish mode",
      tag: "select",
      options: () => [
        ["ingress", "ingress (every node)"],
        ["host", "host (the task's node)"],
      ],
      get: (port) => port.PublishMode ?? "ingress",
      set: (port, value) => (port.PublishMode = value),
    },
  ],
};

/** Networks that services can be on. */
const networks = () =>
  (cachedGet("/networks", ["network"]).data ?? []).filter(
    (/** @type {any} */ network) => network.Scope === "swarm" && !network.Ingress,
  );

/** @param {string} target */
export const networkName = (target) =>
  networks().find((/** @type {any} */ network) => network.Id === target)?.Name ?? target;

/** @type {EntryKind} */
export const NETWORKS = {
  one: "network",
  make: () => ({ Target: "" }),
  close: (network) => {
    if (!network.Target) throw new Error("Choose a network");
    return network;
  },
  fields: [
    {
      name: "target",
      label: "Network",
      tag: "select",
      options: () => networks().map((/** @type {any} */ network) => [network.Id, network.Name]),
      get: (network) => network.Target,
      set: (network, value) => (network.Target = value),
    },
    {
      name: "aliases",
      label: "Aliases",
      wide: true,
      get: (network) => (network.Aliases ?? []).join(" "),
      set: (network, value) => (network.Aliases = value.split(/[\s,]+/).filter(Boolean)),
    },
  ],
};

/** Options that belong to one type of mount each. */
const MOUNT_OPTIONS = { bind: "BindOptions", volume: "VolumeOptions", tmpfs: "TmpfsOptions" };

/** @type {EntryKind} */
export const MOUNTS = {
  one: "mount",
  make: () => ({ Type: "volume" }),
  close: (mount) => {
    if (!mount.Target) throw new Error("A mount needs a target path");
    if (mount.Type === "bind" && !mount.Source) throw new Error("A bind mount needs a source path");
    return mount;
  },
  fields: [
    {
      name: "type",
      label: "Type",
      tag: "select",
      options: () => [
        ["volume", "volume"],
        ["bind", "bind mount"],
        ["tmpfs", "tmpfs"],
      ],
      get: (mount) => mount.Type ?? "volume",
      set: (mount, value) => {
        for (const [type, options] of Object.entries(MOUNT_OPTIONS)) if (type !== value) delete mount[options];
        if (value === "tmpfs") delete mount.Source;
        mount.Type = value;
      },
    },
    {
      name: "source",
      label: "Volume or host path",
      get: (mount) => mount.Source ?? "",
      set: (mount, value) => {
        if (value.trim() && mount.Type !== "tmpfs") mount.Source = value.trim();
        else delete mount.Source;
      },
    },
    {
      name: "target",
      label: "Path in the container",
      wide: true,
      get: (mount) => mount.Target ?? "",
      set: (mount, value) => (mount.Target = value.trim()),
    },
    {
      name: "readonly",
      label: "read only",
      tag: "checkbox",
      get: (mount) => (mount.ReadOnly ? "yes" : ""),
      set: (mount, value) => {
        if (value) mount.ReadOnly = true;
        else delete mount.ReadOnly;
      },
    },
  ],
};

/**
 * Secrets and configs, and the file that each is in a container.
 * @param {"secret" | "config"} kind @returns {EntryKind}
 */
function files(kind) {
  const [id, name] = kind === "secret" ? ["SecretID", "SecretName"] : ["ConfigID", "ConfigName"];
  const known = () =>
    (cachedGet(`/${kind}s`, [kind]).data ?? []).filter(
      (/** @type {any} */ item) =>
        !Object.keys(item.Spec.Labels ?? {}).some((label) => /^skep\.(dashboard|registry)/.test(label)),
    );
  const nameOf = (/** @type {string} */ wanted) =>
    known().find((/** @type {any} */ item) => item.ID === wanted)?.Spec.Name ?? wanted;
  return {
    one: kind,
    make: () => ({ File: { UID: "0", GID: "0", Mode: 0o444 } }),
    close: (item) => {
      if (!item[id]) throw new Error(`Choose a ${kind}`);
      if (item.File && !item.File.Name) item.File.Name = kind === "secret" ? item[name] : `/${item[name]}`;
      return item;
    },
    fields: [
      {
        name: "id",
        label: kind === "secret" ? "Secret" : "Config",
        tag: "select",
        options: () => known().map((/** @type {any} */ item) => [item.ID, item.Spec.Name]),
        get: (item) => item[id] ?? "",
        set: (item, value) => {
          item[id] = value;
          item[name] = nameOf(value);
        },
      },
      {
        name: "file",
        label: "File in the container",
        placeholder: kind === "secret" ? "/run/secrets/NAME" : "/NAME",
        wide: true,
        get: (item) => item.File?.Name ?? "",
        set: (item, value) => (item.File = { UID: "0", GID: "0", Mode: 0o444, ...item.File, Name: value.trim() }),
      },
    ],
  };
}

export const SECRETS = files("secret");
export const CONFIGS = files("config");

/** @param {any} file */
const fileFlags = (file) =>
  file &&
  [
    file.UID !== "0" && `uid=${file.UID}`,
    file.GID !== "0" && `gid=${file.GID}`,
    file.Mode !== 0o444 && `mode=0${file.Mode.toString(8)}`,
  ].filter(Boolean);

/**
 * An entry of a list as a flag of the command line.
 * @type {{ [list: string]: (entry: any) => string }}
 */
export const FLAGS = {
  env: (entry) => `-e ${shellQuote(entry)}`,
  labels: ([name, value]) => `-l ${shellQuote(`${name}=${value}`)}`,
  ports: (port) => {
    const protocol = port.Protocol === "tcp" ? "" : `/${port.Protocol}`;
    if (port.PublishMode === "host")
      return `-p mode=host,target=${port.TargetPort}${port.PublishedPort ? `,published=${port.PublishedPort}` : ""}${protocol && `,protocol=${port.Protocol}`}`;
    return `-p ${port.PublishedPort ? `${port.PublishedPort}:` : ""}${port.TargetPort}${protocol}`;
  },
  networks: (network) => {
    const name = networkName(network.Target);
    const aliases = (network.Aliases ?? []).map((/** @type {string} */ alias) => `,alias=${alias}`).join("");
    return `--network ${shellQuote(aliases ? `name=${name}${aliases}` : name)}`;
  },
  mounts: (mount) =>
    `--mount ${shellQuote([`type=${mount.Type}`, mount.Source && `source=${mount.Source}`, `target=${mount.Target}`, mount.ReadOnly && "readonly"].filter(Boolean).join(","))}`,
  secrets: (item) =>
    `--secret ${shellQuote([`source=${item.SecretName}`, `target=${item.File.Name}`, ...fileFlags(item.File)].join(","))}`,
  configs: (item) =>
    `--config ${shellQuote([`source=${item.ConfigName}`, `target=${item.File.Name}`, ...fileFlags(item.File)].join(","))}`,
};
