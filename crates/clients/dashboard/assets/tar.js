/**
 * Tar archives, in which the engine gives and takes files of containers.
 * @module
 */

/**
 * `kind` is the letter of the format: `0` a file, `2` a link, `5` a folder. `size` is the whole file's, `content`
 * may be its beginning alone. `attributes` are the extended ones, as the archive has them.
 * @typedef {{ name: string, kind: string, size: number, mode: number, uid: number, gid: number, link: string,
 *   attributes: [string, Uint8Array][], content: Uint8Array }} TarEntry
 */

const BLOCK = 512;
/** Larger numbers of users and groups have no room in a header. */
const MAX_SHORT_ID = 0o7777777;
const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** @param {Uint8Array[]} parts */
function joinBytes(parts) {
  const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

/**
 * Takes bytes off a stream.
 * @param {ReadableStream<Uint8Array>} stream @param {(bytes: number) => void} onProgress
 */
function createReader(stream, onProgress) {
  const reader = stream.getReader();
  /** @type {Uint8Array} */
  let kept = new Uint8Array(0);
  return {
    /** The next bytes, and less than that only at the end. */
    take: async (/** @type {number} */ count) => {
      const parts = [kept];
      let length = kept.length;
      while (length < count) {
        const { done, value } = await reader.read();
        if (done) break;
        parts.push(value);
        length += value.length;
        onProgress(length);
      }
      const all = parts.length > 1 ? joinBytes(parts) : kept;
      kept = all.subarray(count);
      return all.subarray(0, count);
    },
    end: () => reader.cancel().catch(() => {}),
  };
}

/** @param {Uint8Array} field octal digits, or a number where the first bit says so */
function headerNumber(field) {
  if (field[0] & 0x80) return field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0);
  return parseInt(decoder.decode(field).replaceAll("\0", " ").trim(), 8) || 0;
}

/** @param {Uint8Array} field */
const headerText = (field) => decoder.decode(field.subarray(0, (field.indexOf(0) + 1 || field.length + 1) - 1));

/**
 * Records of an extended header: `LENGTH KEY=VALUE` and a line feed each.
 * @param {Uint8Array} bytes @returns {Map<string, Uint8Array>}
 */
function readRecords(bytes) {
  const records = new Map();
  for (let at = 0; at < bytes.length && bytes[at];) {
    const space = bytes.indexOf(32, at);
    const length = parseInt(decoder.decode(bytes.subarray(at, space)), 10);
    const equals = bytes.indexOf(61, space);
    if (!length || equals < 0) break;
    records.set(decoder.decode(bytes.subarray(space + 1, equals)), bytes.slice(equals + 1, at + length - 1));
    at += length;
  }
  return records;
}

/**
 * The first entry of an archive; of a long file only the beginning. What follows is not waited for.
 * @param {ReadableStream<Uint8Array>} stream @param {number} [maxBytes] @param {(bytes: number) => void} [onProgress]
 * @returns {Promise<TarEntry | null>}
 */
export async function readFirstEntry(stream, maxBytes = Infinity, onProgress = () => {}) {
  const reader = createReader(stream, onProgress);
  /** @type {Map<string, Uint8Array>} */
  let records = new Map();
  try {
    for (;;) {
      const head = await reader.take(BLOCK);
      if (head.length < BLOCK || !head.some(Boolean)) return null;
      const size = headerNumber(head.subarray(124, 136));
      const padded = Math.ceil(size / BLOCK) * BLOCK;
      const kind = headerText(head.subarray(156, 157)) || "0";
      if (kind === "x") records = new Map([...records, ...readRecords((await reader.take(padded)).subarray(0, size))]);
      else if (kind === "L" || kind === "K") {
        const text = (await reader.take(padded)).subarray(0, size - 1);
        records.set(kind === "L" ? "path" : "linkpath", text);
      } else if (kind === "g") await reader.take(padded);
      else return await readEntry(reader, head, kind, records, maxBytes);
    }
  } finally {
    reader.end();
  }
}

/**
 * @param {ReturnType<typeof createReader>} reader @param {Uint8Array} head @param {string} kind
 * @param {Map<string, Uint8Array>} records @param {number} maxBytes @returns {Promise<TarEntry>}
 */
async function readEntry(reader, head, kind, records, maxBytes) {
  const text = (/** @type {string} */ key) => {
    const found = records.get(key);
    return found && decoder.decode(found);
  };
  const size = Number(text("size") ?? headerNumber(head.subarray(124, 136)));
  const realSize = text("GNU.sparse.realsize");
  const content = realSize
    ? await readSparse(reader, Number(realSize), maxBytes)
    : await reader.take(kind === "0" ? Math.min(size, maxBytes) : 0);
  return {
    name: text("GNU.sparse.name") ?? text("path") ?? headerText(head.subarray(0, 100)),
    kind,
    size: Number(realSize ?? size),
    mode: headerNumber(head.subarray(100, 108)),
    uid: headerNumber(head.subarray(108, 116)),
    gid: headerNumber(head.subarray(116, 124)),
    link: text("linkpath") ?? headerText(head.subarray(157, 257)),
    attributes: [...records].filter(([key]) => key.startsWith("SCHILY.xattr.")),
    content,
  };
}

/**
 * A file with holes: numbers of its parts, where each begins and how long it is, and then the parts.
 * @param {ReturnType<typeof createReader>} reader @param {number} size @param {number} maxBytes
 */
async function readSparse(reader, size, maxBytes) {
  let map = "";
  const numbers = () => map.split("\n").slice(0, -1).map(Number);
  do map += decoder.decode(await reader.take(BLOCK));
  while (map && numbers().length < 1 + 2 * (numbers()[0] ?? Infinity));
  const [count, ...places] = numbers();
  const content = new Uint8Array(Math.min(size, maxBytes));
  for (let i = 0; i < count && places[2 * i] < content.length; i++) {
    const [from, length] = [places[2 * i], places[2 * i + 1]];
    content.set(await reader.take(Math.min(length, content.length - from)), from);
  }
  return content;
}

/**
 * The header of an entry.
 * @param {Uint8Array} name @param {number} size @param {string} kind @param {Partial<TarEntry>} [like]
 */
function header(name, size, kind, like = {}) {
  const head = new Uint8Array(BLOCK);
  const put = (/** @type {string} */ text, /** @type {number} */ at) => head.set(encoder.encode(text), at);
  const octal = (/** @type {number} */ value, /** @type {number} */ length) =>
    value.toString(8).padStart(length - 1, "0") + "\0";
  head.set(name.subarray(0, 100));
  const { mode = 0o644, uid = 0, gid = 0 } = like;
  const short = (/** @type {number} */ id) => octal(id > MAX_SHORT_ID ? 0 : id, 8);
  put(octal(mode & 0o7777, 8) + short(uid) + short(gid), 100);
  put(octal(size, 12) + octal(Math.floor(Date.now() / 1000), 12), 124);
  put(`        ${kind}`, 148);
  put("ustar\x0000", 257);
  const sum = head.reduce((all, byte) => all + byte, 0);
  put(octal(sum, 7) + " ", 148);
  return head;
}

/** @param {Uint8Array} bytes */
const padding = (bytes) => new Uint8Array((BLOCK - (bytes.length % BLOCK)) % BLOCK);

/** @param {string} key @param {Uint8Array} value */
function record(key, value) {
  const rest = encoder.encode(key).length + value.length + 3;
  let length = rest;
  while (length !== rest + String(length).length) length = rest + String(length).length;
  return joinBytes([encoder.encode(`${length} ${key}=`), value, encoder.encode("\n")]);
}

/**
 * A tar archive of one file, with the permissions and attributes of the one that it replaces.
 * @param {string} name @param {Uint8Array} content @param {Partial<TarEntry>} [like]
 */
export function tarOfFile(name, content, like = {}) {
  const nameBytes = encoder.encode(name);
  /** @type {[string, Uint8Array][]} */
  const records = [...(like.attributes ?? [])];
  if (nameBytes.length > 100) records.push(["path", nameBytes]);
  for (const [key, id] of /** @type {[string, number][]} */ (
    Object.entries({ uid: like.uid ?? 0, gid: like.gid ?? 0 })
  ))
    if (id > MAX_SHORT_ID) records.push([key, encoder.encode(String(id))]);
  const extended = joinBytes(records.map(([key, value]) => record(key, value)));
  const before = extended.length
    ? [header(encoder.encode("PaxHeaders.0/file"), extended.length, "x"), extended, padding(extended)]
    : [];
  const end = new Uint8Array(2 * BLOCK);
  return joinBytes([...before, header(nameBytes, content.length, "0", like), content, padding(content), end]);
}
