/**
 * A minimal virtual DOM. A view describes what is to be seen, and `patch` changes what differs,
 * so that focus, selection and scrolling stay. Texts only ever become text nodes.
 * @module
 */

/** @typedef {string | number | null | undefined | boolean | VNode | any[]} Child */
/** @typedef {{ end?: () => void, update?: (data: any) => void } | void} Mounted */
/** @typedef {{ [name: string]: any }} Props */
/** @typedef {{ tag: string, key: string | undefined, props: Props, children: (VNode | string)[] }} VNode */
/** @typedef {{ node: Node, vnode: VNode | string, children: Rendered[], mounted?: Mounted }} Rendered */

const SVG = "http://www.w3.org/2000/svg";
const SVG_TAGS = new Set(["svg", "path", "rect", "line", "circle", "g", "polyline", "text", "title-svg"]);

/**
 * Describes an element. `on…` are listeners, `style` an object, `key` tells siblings apart; `mount` is
 * called with the element once it is there, manages its content, and returns callbacks for `data` and for removal.
 * `attach` is the same for an element whose content is described.
 * @param {string} tag
 * @param {Props | null} [props]
 * @param {...Child} children
 * @returns {VNode}
 */
export function h(tag, props, ...children) {
  const given = props ?? {};
  const key = given.key === undefined ? undefined : String(given.key);
  return { tag, key, props: given, children: flatten(children, []) };
}

/** @param {Child[]} children @param {(VNode | string)[]} into */
function flatten(children, into) {
  for (const child of children) {
    if (Array.isArray(child)) flatten(child, into);
    else if (typeof child === "number") into.push(String(child));
    else if (child && child !== true) into.push(child);
  }
  return into;
}

/** @type {WeakMap<Element, Rendered[]>} */
const RENDERED = new WeakMap();

/**
 * Makes an element's content what is described.
 * @param {Element} parent
 * @param {...Child} children
 */
export function render(parent, ...children) {
  const held = RENDERED.get(parent);
  if (!held) parent.replaceChildren();
  RENDERED.set(parent, patch(parent, held ?? [], flatten(children, [])));
}

/** @param {Element} parent @param {Rendered[]} before @param {(VNode | string)[]} wanted */
function patch(parent, before, wanted) {
  /** @type {Map<string, Rendered>} */
  const keyed = new Map();
  /** @type {Rendered[]} */
  const others = [];
  for (const held of before) {
    if (typeof held.vnode !== "string" && held.vnode.key !== undefined) keyed.set(held.vnode.key, held);
    else others.push(held);
  }
  /** @type {Rendered[]} */
  const after = [];
  let next = 0;
  for (const child of wanted) {
    /** @type {Rendered | undefined} */
    let old;
    if (typeof child !== "string" && child.key !== undefined) {
      old = keyed.get(child.key);
      if (old && /** @type {VNode} */ (old.vnode).tag === child.tag) keyed.delete(child.key);
      else old = undefined;
    } else if (next < others.length && canBecome(others[next].vnode, child, wanted)) {
      old = others[next++];
    } else {
      const at = others.findIndex((held, i) => i >= next && canBecome(held.vnode, child, wanted));
      if (at >= 0) [old] = others.splice(at, 1);
    }
    after.push(old ? update(old, child) : create(child));
  }
  for (const held of [...keyed.values(), ...others.slice(next)]) remove(held);
  let place = parent.firstChild;
  for (const held of after) {
    if (held.node === place) place = place.nextSibling;
    else parent.insertBefore(held.node, place);
  }
  return after;
}

/**
 * Whether an element can be changed into what is wanted. A button or link that is wanted still stays itself:
 * a user who points at it or has focused it must not press its neighbour.
 * @param {VNode | string} held @param {VNode | string} child @param {(VNode | string)[]} wanted
 */
function canBecome(held, child, wanted) {
  if (typeof held === "string" || typeof child === "string") return typeof held === typeof child;
  if (held.tag !== child.tag) return false;
  const text = controlText(held);
  return !text || text === controlText(child) || !wanted.some((one) => controlText(one) === text);
}

/** @param {VNode | string} vnode */
function controlText(vnode) {
  if (typeof vnode === "string" || (vnode.tag !== "button" && vnode.tag !== "a")) return undefined;
  return typeof vnode.children[0] === "string" ? vnode.children[0] : undefined;
}

/** @param {VNode | string} vnode @returns {Rendered} */
function create(vnode) {
  if (typeof vnode === "string") return { node: document.createTextNode(vnode), vnode, children: [] };
  const element = SVG_TAGS.has(vnode.tag)
    ? document.createElementNS(SVG, vnode.tag)
    : document.createElement(vnode.tag);
  const children = patch(element, [], vnode.children);
  setProps(element, {}, vnode.props);
  /** @type {Rendered} */
  const held = { node: element, vnode, children };
  const attach = vnode.props.mount ?? vnode.props.attach;
  if (attach) {
    held.mounted = attach(element);
    if (held.mounted?.update) held.mounted.update(vnode.props.data);
  }
  return held;
}

/** @param {Rendered} held @param {VNode | string} to @returns {Rendered} */
function update(held, to) {
  if (typeof to === "string") {
    if (held.vnode !== to) held.node.nodeValue = to;
    return { ...held, vnode: to };
  }
  const was = /** @type {VNode} */ (held.vnode);
  const element = /** @type {Element} */ (held.node);
  // What mounted itself looks after its content.
  if (!to.props.mount) held.children = patch(element, held.children, to.children);
  setProps(element, was.props, to.props);
  if (held.mounted?.update) held.mounted.update(to.props.data);
  held.vnode = to;
  return held;
}

/** @param {Rendered} held */
function remove(held) {
  unmount(held);
  held.node.parentNode?.removeChild(held.node);
}

/** @param {Rendered} held */
function unmount(held) {
  held.children.forEach(unmount);
  held.mounted?.end?.();
}

const NOT_ATTRIBUTES = new Set(["key", "mount", "attach", "data"]);

/** @param {Element} element @param {Props} before @param {Props} after */
function setProps(element, before, after) {
  for (const name in before) if (!(name in after)) setProp(element, name, before[name], undefined);
  for (const name in after) if (before[name] !== after[name]) setProp(element, name, before[name], after[name]);
}

/** @param {Element} element @param {string} name @param {any} before @param {any} value */
function setProp(element, name, before, value) {
  if (NOT_ATTRIBUTES.has(name)) return;
  if (name.startsWith("on")) {
    const event = name.slice(2).toLowerCase();
    if (before) element.removeEventListener(event, before);
    if (value) element.addEventListener(event, value);
  } else if (name === "style") {
    const style = /** @type {HTMLElement} */ (element).style;
    for (const key in before ?? {}) if (!(key in (value ?? {}))) style.removeProperty(key);
    for (const key in value ?? {}) style.setProperty(key, String(value[key]));
  } else if (name === "value" || name === "checked" || name === "selected") {
    /** @type {any} */ (element)[name] = value ?? "";
  } else if (value === undefined || value === null || value === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** @param {string} text */
export function announce(text) {
  const said = document.getElementById("said");
  if (said) said.textContent = text;
}
