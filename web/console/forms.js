// Forms, dialogs and buttons. Each one shows that it works, runs once at a time, and shows errors.

import { drawCode } from "../devices/label.js";
import { announce, el, replace } from "../shared/dom.js";
import { verifier } from "../verify/verifier.js";
import { explain, sentence } from "./wording.js";

/** @typedef {Record<string, string>} Values the visible fields of a form, by name */

const TOAST_MS = 5000;
/** @type {ReturnType<typeof setTimeout> | undefined} */
let toastTimer;

/** @param {string} text */
export function toast(text) {
  announce(text);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => announce(""), TOAST_MS);
}

/** @param {unknown[]} text */
export const note = (...text) => el("p", { class: "note" }, ...text);

/** The notes in an answer of the site. @param {string[]} notes */
export const notices = (notes) => notes.map((text) => el("p", { class: "notice" }, sentence(text)));

/** @type {(label: string, control: HTMLElement, hint?: unknown) => HTMLElement} */
function labelled(label, control, hint) {
  control.id = crypto.randomUUID();
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return el("div", { class: "field" }, el("label", { for: control.id }, label), control,
    hint && el("small", { class: "hint", id: `${control.id}-hint` }, hint));
}

/** @type {(label: string, attributes: object, hint?: unknown) => HTMLElement} */
export const field = (label, attributes, hint) =>
  labelled(label, el("input", { autocomplete: "off", spellcheck: "false", ...attributes }), hint);

/** @type {(label: string, attributes: object, hint?: unknown) => HTMLElement} */
export const textBox = (label, attributes, hint) =>
  labelled(label, el("textarea", { rows: 3, ...attributes }), hint);

/** @type {(label: string, name: string, attributes?: object) => HTMLElement} */
export const numberField = (label, name, attributes) =>
  field(label, { name, type: "number", step: "any", ...attributes });

/** A name that commands use too. @type {(attributes: object, hint?: string) => HTMLElement} */
export function nameField(attributes, hint = "") {
  const title = "Use the letters a to z, digits and spaces.";
  const rules = { required: true, maxlength: 28, pattern: "[A-Za-z][\\w \\-]*", title };
  return field("Name", { name: "name", ...rules, ...attributes }, `${title} ${hint}`);
}

/** @param {string | undefined} text */
export const optionalNumber = (text) => (text ? Number(text) : undefined);

/** @param {HTMLElement[]} fields */
export const sideBySide = (...fields) => el("div", { class: "pair" }, fields);

/**
 * A menu whose first option is selected.
 * @param {string} label
 * @param {string} name
 * @param {string[][]} options value and text of each
 * @param {(value: string) => unknown} [fieldsOf] the further fields of an option
 */
export function menu(label, name, options, fieldsOf) {
  const select =
    el("select", { name }, options.map(([value, text]) => el("option", { value }, text)));
  const further = el("div", { class: "view" }, fieldsOf?.(select.value));
  select.addEventListener("change", () => replace(further, fieldsOf?.(select.value)));
  return el("div", { class: "view" }, labelled(label, select), further);
}

/** @type {(label: string, fieldsIfChecked: HTMLElement, checked?: boolean) => HTMLElement} */
export function checkbox(label, fieldsIfChecked, checked = false) {
  const box = el("input", { type: "checkbox", checked });
  const further = el("div", { class: "view" }, checked && fieldsIfChecked);
  box.addEventListener("change", () => replace(further, box.checked && fieldsIfChecked));
  return el("div", { class: "view" }, el("label", { class: "check" }, box, label), further);
}

/**
 * Runs `work` unless `control` is busy, and then lets the page load its data again. A busy control
 * is not disabled, because it would lose the focus.
 * @param {HTMLElement} control
 * @param {() => unknown} work
 * @param {(error: unknown) => void} fail
 */
export async function whileBusy(control, work, fail) {
  if (control.ariaBusy) return;
  control.ariaBusy = "true";
  try {
    await work();
  } catch (error) {
    fail(error);
  }
  control.ariaBusy = null;
  document.dispatchEvent(new Event("site-changed"));
}

/** @type {(label: string, work: () => unknown, style?: string) => HTMLElement} */
export function button(label, work, style = "") {
  const element = el("button", { class: `button ${style}`, type: "button" }, label);
  /** @param {unknown} error */
  const fail = (error) => inform("That did not work", el("p", {}, explain(error)));
  element.addEventListener("click", () => whileBusy(element, work, fail));
  return element;
}

/**
 * @typedef {object} Form
 * @property {unknown[]} fields
 * @property {string} action the label of its main button
 * @property {boolean} [isDangerous]
 * @property {(values: Values) => Promise<unknown>} submit
 */

/** @type {(description: Form, ...buttons: HTMLElement[]) => HTMLElement} */
export function form({ fields, action, isDangerous, submit }, ...buttons) {
  const problem = el("p", { class: "notice bad", role: "alert" });
  const main = el("button", { class: `button main ${isDangerous ? "danger" : ""}` }, action);
  // The second half of a double click can hit the button of the next dialog, such as "Pay".
  main.addEventListener("click", (/** @type {MouseEvent} */ event) => {
    if (event.detail > 1) event.preventDefault();
  });
  const element = el("form", { class: "form" }, ...fields, problem,
    el("div", { class: "row actions" }, buttons, main));
  element.addEventListener("submit", (/** @type {Event} */ event) => {
    event.preventDefault();
    replace(problem);
    const entries = [...new FormData(element)].map(([name, value]) =>
      [name, name === "password" ? value : String(value).trim()]);
    whileBusy(main, () => submit(Object.fromEntries(entries)), (error) => {
      if (!element.isConnected) return inform("That did not work", el("p", {}, explain(error)));
      replace(problem, explain(error));
      problem.scrollIntoView({ block: "nearest" });
    });
  });
  return element;
}

/** @type {(title: string, content: (close: () => void) => HTMLElement) => void} */
function openDialog(title, content) {
  const dialog = el("dialog", { "aria-label": title, onclose: () => dialog.remove() });
  dialog.append(el("h2", {}, title), content(() => dialog.close()));
  document.body.append(dialog);
  dialog.showModal();
  dialog.querySelector("input")?.focus();
}

/**
 * Shows a form in a dialog. If `submit` returns parts, a second dialog shows them.
 * @param {string} title
 * @param {Form} description
 */
export function ask(title, description) {
  openDialog(title, (close) => form({
    ...description,
    submit: async (values) => {
      const result = await description.submit(values);
      close();
      if (Array.isArray(result) && result.length) inform(title, ...result);
    },
  }, el("button", { class: "button", type: "button", onclick: close }, "Cancel")));
}

/** @type {(title: string, text: string, action: string, submit: Form["submit"]) => void} */
export const confirm = (title, text, action, submit) =>
  ask(title, { fields: [el("p", {}, text)], action, isDangerous: true, submit });

/** @type {(title: string, ...parts: unknown[]) => void} */
export function inform(title, ...parts) {
  openDialog(title, (close) => el("div", { class: "form" }, ...parts,
    el("div", { class: "row actions" },
      el("button", { class: "button", type: "button", onclick: close }, "Done"))));
}

/** Text with a button that copies it. @type {(name: string, text: string) => HTMLElement} */
export function copyable(name, text) {
  const code = el("code", {}, text);
  const onclick = async () => {
    getSelection()?.selectAllChildren(code);
    copy.textContent = await navigator.clipboard.writeText(text)
      .then(() => "Copied", () => "Selected");
    setTimeout(() => (copy.textContent = "Copy"), TOAST_MS);
  };
  const copy = el("button", { class: "button small", type: "button", onclick }, "Copy");
  return el("div", { class: "copyable", role: "group", "aria-label": name }, code, copy);
}

/** A link to pass on, also as a QR code. @param {string} url */
export function linkToPass(url) {
  const code = el("div", { class: "label" });
  verifier().then((loaded) => replace(code, drawCode(loaded.call("weft_qr", [url]))))
    .catch(() => code.remove());
  const copy = button("Copy and close", async () => {
    await navigator.clipboard.writeText(url);
    copy.closest("dialog")?.close();
    toast("The link is copied.");
  }, "main");
  return [el("div", { class: "copyable", role: "group", "aria-label": "Link" },
    el("code", {}, url)), copy, code];
}

/** @type {(heading: string, action: unknown, ...content: unknown[]) => HTMLElement} */
export const section = (heading, action, ...content) =>
  el("section", { class: "panel", "aria-label": heading },
    el("header", {}, el("h2", {}, heading), action), ...content);

/** @type {(title: unknown, hints: unknown[], ...side: unknown[]) => HTMLElement} */
export const item = (title, hints, ...side) => el("li", {},
  el("div", {}, title, hints.filter(Boolean).map((hint) => el("small", { class: "hint" }, hint))),
  el("div", { class: "row" }, ...side));

/** @type {(items: HTMLElement[], textIfEmpty: unknown) => HTMLElement} */
export const list = (items, textIfEmpty) => (items.length ? el("ul", { class: "items" }, items)
  : el("p", { class: "note none" }, textIfEmpty));
