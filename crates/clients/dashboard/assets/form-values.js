/**
 * Parses form input into API values.
 * @module
 */

/**
 * `8080:80`, `53:53/udp`, `80`, one a line.
 * @param {string} text
 */
export function parsePorts(text) {
  return text
    .split(/[\s,]+/)
    .filter(Boolean)
    .map((port) => {
      const found = /^(?:(\d+):)?(\d+)(?:\/(tcp|udp|sctp))?$/.exec(port);
      if (!found) throw new Error(`Invalid port "${port}": expected 8080:80 or 53:53/udp`);
      const [, published, target, protocol = "tcp"] = found;
      return {
        Protocol: protocol,
        TargetPort: Number(target),
        ...(published && { PublishedPort: Number(published) }),
        PublishMode: "ingress",
      };
    });
}

/**
 * Words as a shell reads them.
 * @param {string} text
 */
export function splitShellWords(text) {
  const words = text.match(/(?:[^\s"']+|"(?:\\.|[^"])*"|'[^']*')+/g) ?? [];
  return words.map((word) =>
    word.replace(/'([^']*)'|"((?:\\.|[^"])*)"/g, (_, plain, other) => plain ?? other.replace(/\\(.)/g, "$1")),
  );
}

/**
 * The non-empty lines of a text.
 * @param {string | undefined} text
 */
export const nonEmptyLines = (text) =>
  (text ?? "")
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);

/**
 * Variables as files of them have it: one a line, in quotes also over several lines; `#` begins a comment.
 * @param {string} text @returns {string[]} `NAME=value`
 */
export function parseVariables(text) {
  const entry =
    /^[ \t]*(?:export[ \t]+)?([^\s=#"'][^=\n]*?)[ \t]*(?:=(?:[ \t]*("(?:\\[^]|[^"\\])*"|'[^']*')[ \t]*(?:#.*)?$|(.*))|$)/gm;
  const escapes = /** @type {{ [letter: string]: string }} */ ({ n: "\n", r: "\r", t: "\t" });
  return [...text.replace(/\r\n/g, "\n").matchAll(entry)].map(([all, name, quoted, plain]) => {
    if (!all.includes("=")) return name;
    if (quoted?.[0] === "'") return `${name}=${quoted.slice(1, -1)}`;
    if (quoted) return `${name}=${quoted.slice(1, -1).replace(/\\([^])/g, (_, letter) => escapes[letter] ?? letter)}`;
    return `${name}=${plain ?? ""}`;
  });
}

/**
 * `512M`, `1.5G` and the like as bytes.
 * @param {string | undefined} text
 */
export function parseBytes(text) {
  const found = /^([\d.]+)\s*([kmgt]?)i?b?$/i.exec((text ?? "").trim());
  if (!text?.trim()) return 0;
  if (!found) throw new Error(`Invalid size "${text}": expected 512M or 2G`);
  return Math.round(Number(found[1]) * 1024 ** " kmgt".indexOf(found[2].toLowerCase() || " "));
}

/** @param {number | undefined} bytes */
export function memoryText(bytes) {
  if (!bytes) return "";
  return bytes < 1024 ** 2 ? `${bytes}B` : `${+(bytes / 1024 ** 2).toFixed(2)}M`;
}
