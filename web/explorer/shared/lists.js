// Lists of ledger objects. The node pages by id, so the browser sorts and filters a bounded part.

import { el, empty, replace } from "./dom.js";
import { json } from "./node.js";
import { whole } from "./words.js";

/** Items per request, and requests per part of a list. */
const [PAGE, PAGES_MAX] = [1000, 5];
/** Rows at first, and further rows per press of the button. */
const ROWS = 25;

/**
 * @template T
 * @typedef {{items: T[], next: string | null}} Part `next` is null at the end of the list
 */

/**
 * Loads a part of a list that ends where its cursor no longer changes.
 * @param {string} path
 * @param {string} member of the answer that has the items
 * @param {string | null} [start] cursor
 * @returns {Promise<Part<any>>}
 */
export async function loadList(path, member, start) {
  const items = [];
  let after = start ?? "0";
  for (let count = 0; count < PAGES_MAX; count += 1) {
    const query = new URLSearchParams({ after, limit: String(PAGE) });
    const page = await json(`${path}${path.includes("?") ? "&" : "?"}${query}`);
    items.push(...page[member]);
    if (page.next === after) return { items, next: null };
    after = page.next;
  }
  return { items, next: after };
}

/**
 * A table of the first items, with a button for more.
 * @template T
 * @param {T[]} items
 * @param {(items: T[]) => HTMLElement} draw
 */
export function growingTable(items, draw) {
  const first = draw(items.slice(0, ROWS));
  let count = ROWS;
  const onclick = () => {
    const rows = draw(items.slice(count, count += ROWS)).querySelectorAll("tbody tr");
    first.querySelector("tbody")?.append(...rows);
    foot.hidden = count >= items.length;
  };
  const foot = el("div", { class: "more", hidden: count >= items.length },
    el("button", { class: "button", type: "button", onclick }, "Show more"));
  return el("div", {}, first, foot);
}

/**
 * Form that sets the parameter `filter` of a view.
 * @param {string} view
 * @param {string} label
 * @param {Record<string, string>} query the filter, and parameters to keep
 */
export function filterForm(view, label, query) {
  const input = el("input", { value: query.filter, autocapitalize: "off" });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = `#/${view}?${new URLSearchParams({ ...query, filter: input.value.trim() })}`;
  };
  return el("form", { class: "controls", onsubmit }, el("label", {}, label, input),
    el("button", { class: "button" }, "Filter"));
}

/**
 * Shows the list `/v1/NAME` as the view `NAME`.
 * @template T
 * @param {HTMLElement} main
 * @param {URLSearchParams} query
 * @param {object} list
 * @param {string} list.title the name, with a capital
 * @param {string} list.lead
 * @param {string} list.label of the filter
 * @param {string} list.command that makes the first item
 * @param {(item: T) => unknown[]} list.words in which the filter searches
 * @param {(items: T[]) => HTMLElement} list.draw
 */
export async function showList(main, query, { title, lead, label, command, words, draw }) {
  const [name, filter] = [title.toLowerCase(), query.get("filter")?.toLowerCase() ?? ""];
  const { items, next } = await loadList(`/v1/${name}`, name, query.get("after"));
  const matches = items.filter((item) => words(item).join(" ").toLowerCase().includes(filter));
  const none = filter ? empty(`No ${name}`, `Nothing here contains "${filter}".`)
    : empty(`No ${name} yet`, "Begin with ", el("code", {}, command));
  replace(main,
    el("div", { class: "title" }, el("h1", {}, title), el("p", { class: "lead" }, lead)),
    items.length > 0 && filterForm(name, label, Object.fromEntries(query)),
    el("section", { class: "panel" }, matches.length ? draw(matches) : none),
    next && el("p", { class: "notice" }, `Order and filter cover ${whole(items.length)} ${name}. `,
      el("a", { href: `#/${name}?${new URLSearchParams({ filter, after: next })}` }, "Next part")));
}
