// Creates elements and updates them in place. Strings only ever become text nodes, so a name can never be markup.

const SVG_TAGS = new Set(["svg", "path"]);
/** The properties that an update copies, besides attributes. `spec` belongs to charts. */
const PROPERTIES = ["onclick", "onchange", "oninput", "onsubmit", "onkeydown", "spec"];

/**
 * Creates an element.
 * @param {string} name a tag with its classes, such as `td.number.wide`
 * @param {Attributes} attributes those that are `false` or `undefined` are omitted
 * @param {Child[]} children
 */
export function h(name, attributes = {}, ...children) {
  const [tag, ...classes] = name.split(".").filter(Boolean);
  const element = SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  element.classList.add(...classes);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [key]: value });
    // The content security policy forbids setting `style` as an attribute.
    else if (key === "style") element.style.cssText = String(value);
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
 * Replaces an element's children, but reuses existing nodes, so that a refresh keeps the focus, the selection and a screen reader's
 * position.
 * @param {Element} parent @param {Child} children
 */
export function fill(parent, children) {
  const present = [...parent.childNodes];
  const wanted = flatten(children);
  wanted.forEach((node, index) => {
    const old = present[index];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old.nodeType === Node.ELEMENT_NODE) update(/** @type {HTMLElement} */ (old), /** @type {HTMLElement} */ (node));
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  present.slice(wanted.length).forEach(node => node.remove());
}

/** @param {HTMLElement} old @param {HTMLElement} wanted */
function update(old, wanted) {
  // An open menu is in use.
  if (old instanceof HTMLDetailsElement && old.open) return;
  for (const property of PROPERTIES) {
    const value = Reflect.get(wanted, property);
    if (Reflect.get(old, property) !== value) Reflect.set(old, property, value);
  }
  // A custom element manages its own attributes and children.
  if (old.localName.includes("-")) return;
  const isControl = wanted instanceof HTMLInputElement || wanted instanceof HTMLSelectElement;
  const value = isControl && !isBeingEdited(old, wanted) ? wanted.value : undefined;
  for (const name of old.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const attribute of wanted.attributes) {
    if (attribute.name === "style") old.style.cssText = attribute.value;
    else if (old.getAttribute(attribute.name) !== attribute.value) old.setAttribute(attribute.name, attribute.value);
  }
  fill(old, [...wanted.childNodes]);
  if (value !== undefined && value !== Reflect.get(old, "value")) Object.assign(old, { value });
}

/**
 * What the user is typing, or has yet to correct, outlasts a refresh, but not a new value such as that of the back button.
 * @param {HTMLElement} old @param {HTMLElement} wanted
 */
function isBeingEdited(old, wanted) {
  if (!(old instanceof HTMLInputElement)) return false;
  if (!wanted.hasAttribute("value")) return true;
  return old.getAttribute("value") === wanted.getAttribute("value") && (old === document.activeElement || !old.validity.valid);
}

/** @param {string} id of an element that is known to exist */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}
