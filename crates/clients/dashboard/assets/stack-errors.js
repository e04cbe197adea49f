/**
 * Locates errors in a stack file, and validates stack names.
 * @module
 */

/** The longest name of a service. */
const MAX_NAME = 63;

/**
 * Why a swarm would refuse a stack's name; nothing if it would not.
 * @param {string} name @param {any[]} services specs of the plan
 */
export function nameError(name, services) {
  if (!name) return "";
  if (!/^[a-z0-9]/i.test(name)) return "A stack name must begin with a letter or a digit.";
  if (!/^[\w-]+$/.test(name)) return "A stack name may only contain letters, digits, - and _.";
  const long = services.find((service) => service.Name.length > MAX_NAME);
  return long ? `${long.Name} is too long for a service name: the limit is ${MAX_NAME} characters.` : "";
}

/**
 * The line of a key, found by the keys above it. The last that is there counts.
 * @param {string[]} lines @param {string[]} path
 */
function lineOfPath(lines, path) {
  let [found, from, depth] = [0, 0, -1];
  for (const key of path) {
    const wanted = new RegExp(`^(\\s*)(?:- +)?["']?${key.replace(/[.*+?^${}()|[\]\\]/g, "\\$&")}["']?\\s*:`);
    let at = from;
    for (; at < lines.length; at++) {
      const indent = lines[at].search(/[^\s]/);
      // The part that belongs to the key before is over.
      if (indent >= 0 && indent <= depth && lines[at][indent] !== "#") return found;
      if (wanted.test(lines[at])) break;
    }
    if (at === lines.length) return found;
    depth = lines[at].search(/[^\s]/);
    [found, from] = [at + 1, at + 1];
  }
  return found;
}

/**
 * The line that a mistake is about, from 1 on; 0 is none.
 * @param {string} text the file @param {string} mistake
 */
export function errorLine(text, mistake) {
  const told = /\bline (\d+)/.exec(mistake);
  if (told) return Number(told[1]);
  const extra = /(\S+) Additional property (\S+) is not allowed/.exec(mistake);
  const service = /\bservice "?([\w.-]+)"?/.exec(mistake);
  const named = /(?:^|[\s"'`])((?:services|networks|volumes|secrets|configs)\.[^\s:"'`]+)/.exec(mistake);
  const path = extra ? `${extra[1]}.${extra[2]}` : (named?.[1] ?? (service ? `services.${service[1]}` : ""));
  const keys = path.split(".").filter((key) => key && key !== "(root)" && !/^\d+$/.test(key));
  return keys.length ? lineOfPath(text.split("\n"), keys) : 0;
}

/**
 * Corrects the grammar of an error message.
 * @param {string} mistake
 */
export const errorText = (mistake) => mistake.replace(/\bmust be a (?=[aeiou])/g, "must be an ");
