// Names for addresses. The names stay in the storage of this browser and never reach a node.

import { announce, el } from "./dom.js";

const KEY_PREFIX = "weft.name.";
const NAME_CHARS_MAX = 32;

/** Names by address. Cached, because the graph asks for names in each frame. */
let names = load();
addEventListener("storage", () => (names = load()));

/** @returns {Map<string, string>} */
function load() {
  try {
    const entries = Object.entries(localStorage).filter(([key]) => key.startsWith(KEY_PREFIX));
    return new Map(entries.map(([key, name]) => [key.slice(KEY_PREFIX.length), name]));
  } catch {
    // The browser blocks storage.
    return new Map();
  }
}

/** @param {string} address */
export const nameOf = (address) => names.get(address);

/** @param {string} name */
export const addressOf = (name) => [...names].find(([, known]) => known === name)?.[0];

/**
 * Stores a name; an empty name removes the stored one.
 * @param {string} address
 * @param {string} name
 * @returns {string} the cause of a failure, or ""
 */
function save(address, name) {
  const owner = addressOf(name);
  if (owner && owner !== address) return `"${name}" is the name of ${owner}; use another name.`;
  try {
    if (name) localStorage.setItem(KEY_PREFIX + address, name);
    else localStorage.removeItem(KEY_PREFIX + address);
  } catch {
    return "This browser refuses to store the name; allow site data for this page.";
  }
  names = load();
  return "";
}

/**
 * Form that sets the name of an address.
 * @param {string} address
 * @param {() => void} saved
 */
export function nameForm(address, saved) {
  const input = el("input", {
    value: nameOf(address), maxlength: NAME_CHARS_MAX, autocomplete: "off",
    oninput: () => input.setCustomValidity(""),
  });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    input.setCustomValidity(save(address, input.value.trim()));
    if (!input.reportValidity()) return;
    announce("Name saved");
    saved();
  };
  return el("form", { class: "controls", onsubmit },
    el("label", {}, "Name in this browser", input),
    el("button", { class: "button" }, "Save name"));
}
