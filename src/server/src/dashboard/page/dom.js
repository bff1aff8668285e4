// Makes elements and keeps them up to date. Texts only ever become text nodes, so that no app's name can be markup.

const SVG_TAGS = new Set(["svg", "g", "path", "line", "rect", "circle", "text"]);
const HANDLERS = /** @type {const} */ ([
  "onclick",
  "onchange",
  "oninput",
  "onsubmit",
  "onkeydown",
  "onblur",
  "onpointermove",
  "onpointerdown",
  "onpointerleave",
]);

/**
 * @param {string} name a tag with its classes: `td.number.wide`
 * @param {Attributes} attributes those that are `false` or `undefined` are left out
 * @param {Child[]} children
 * @returns {Element}
 */
export function h(name, attributes = {}, ...children) {
  const [tag, ...classes] = name.split(".").filter(Boolean);
  const element = SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  element.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [key]: value });
    else if (value !== false && value !== undefined) element.setAttribute(key, value === true ? "" : String(value));
  }
  element.append(...flatten(children));
  return element;
}

/** @param {Child} child @returns {Node[]} */
function flatten(child) {
  if (Array.isArray(child)) return child.flatMap(flatten);
  if (!child) return [];
  return [typeof child === "string" ? document.createTextNode(child) : child];
}

/**
 * Gives an element these children, and keeps the nodes that it can: new numbers then cost nobody their focus, their selection or their
 * place in a screen reader.
 * @param {Element} parent @param {Child} children
 */
export function fill(parent, children) {
  const [present, wanted] = [[...parent.childNodes], flatten(children)];
  wanted.forEach((node, index) => {
    const old = present[index];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Element && node instanceof Element) update(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  present.slice(wanted.length).forEach(node => node.remove());
}

/** @param {Element} old @param {Element} wanted */
export function update(old, wanted) {
  old
    .getAttributeNames()
    .filter(name => !wanted.hasAttribute(name))
    .forEach(name => old.removeAttribute(name));
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const handler of HANDLERS) {
    const wantedHandler = Reflect.get(wanted, handler);
    if (Reflect.get(old, handler) !== wantedHandler) Reflect.set(old, handler, wantedHandler);
  }
  const value = wanted instanceof HTMLInputElement || wanted instanceof HTMLSelectElement ? wanted.value : undefined;
  fill(old, [...wanted.childNodes]);
  // What somebody is typing is newer than what was drawn.
  if (value !== undefined && old !== document.activeElement) Object.assign(old, { value });
}

/** @param {string} id of an element in `index.html` */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}
