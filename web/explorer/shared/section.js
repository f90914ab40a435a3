// Panel with statements of the node that load after the page, and fail without the page.

import { el, empty, panel, replace } from "./dom.js";
import { isDenied } from "./node.js";

/**
 * Shows the result of `load` in `parent`, or the reason why there is none.
 * @param {HTMLElement} parent
 * @param {() => Promise<unknown>} load
 */
export function fill(parent, load) {
  const content = el("div", {}, el("p", { class: "empty" }, "Loading …"));
  replace(parent, content);
  load().catch(unavailable).then((loaded) => replace(content, loaded));
}

/** @param {Error & {code?: string}} error */
export function unavailable(error) {
  if (!isDenied(error)) return empty("Not available", error.message);
  return empty("No access", error.code === "role" ? "This content is for the owners of the site."
    : "This node requires a reader token for this content.");
}

/**
 * @param {string} heading
 * @param {() => Promise<unknown>} load
 */
export function lazyPanel(heading, load) {
  const content = el("div", {});
  fill(content, load);
  return panel(heading, "stated by the node", content);
}
