// Pages for nodes that require a reader token: the prompt (401) and the refusal (403).

import { el, empty } from "./dom.js";
import { readerToken, storeToken } from "./token.js";
import { moment } from "./words.js";

/** @typedef {{readers: string, name?: string, read: string[], until?: number}} Access */

/**
 * Page that asks for a token.
 * @param {() => void} changed
 */
export function tokenPrompt(changed) {
  const input = el("input", {
    type: "password", required: true, autocomplete: "off", pattern: " *[!-~]+ *",
    title: "A token consists of ASCII characters without spaces.",
  });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    storeToken(input.value.trim());
    changed();
  };
  return [
    el("h1", {}, "Sign in"),
    el("section", { class: "panel" }, el("div", { class: "inside" },
      el("p", {}, "This node requires a reader token. The browser keeps the token until you close"
        + " this tab."),
      readerToken() !== "" && el("p", { class: "notice bad", role: "alert" },
        "The node rejected the token: it is unknown, expired or removed. Enter another token."),
      el("form", { class: "controls", onsubmit }, el("label", {}, "Reader token", input),
        el("button", { class: "button main" }, "Sign in")),
      el("p", { class: "at-site" }, "If this is your site, ",
        el("a", { href: "console" }, "log in at its console"), " instead."),
      el("p", { class: "note" }, "The operator of the node creates a token with ",
        el("code", {}, "weft token new NAME --read 'hall/*' --until 90d"), "."))),
  ];
}

/**
 * Page for a view that the token does not open.
 * @param {Access} access
 */
export function forbidden({ read }) {
  return [
    el("h1", {}, "No access"),
    empty("Your token does not open this page",
      `The token opens only the readings of ${read.join(", ")}. Ask the operator of the node for`
      + " another token.",
      el("p", {}, el("a", { class: "button", href: "#/streams" }, "Show your streams"))),
  ];
}

/** Page for a view that the role of a login does not open. */
export const needsOwner = () => [
  el("h1", {}, "No access"),
  empty("This page is for owners", "The role of your login does not open it.",
    el("p", {}, el("a", { class: "button", href: "console" }, "Open the console"))),
];

/** Page for a view that a site does not open to a token. @param {Error} refusal */
export const refused = ({ message }) => [
  el("h1", {}, "No access"),
  empty("Your token does not open this page", `${message[0].toUpperCase()}${message.slice(1)}.`),
];

/**
 * Name and expiry of the token, with a button that removes the token from this tab.
 * @param {Access} access
 * @param {() => void} changed
 */
export function signedIn({ name, until }, changed) {
  const onclick = () => {
    storeToken("");
    changed();
  };
  return el("p", { class: "row note" },
    `Signed in as ${name}${until ? `, valid until ${moment(until)}` : ""}`,
    el("button", { class: "button", type: "button", onclick }, "Sign out"));
}
