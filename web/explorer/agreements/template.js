// Words for an agreement from its template, which the node names: title, roles and result.

import { el } from "../shared/dom.js";
import { pill, streamLink } from "../shared/words.js";

/**
 * @typedef {object} Template
 * @property {string} name
 * @property {string[]} roles
 * @property {string | null} result
 * @property {number | null} min
 * @property {number | null} max
 * @property {number | null} counts_from
 * @property {number | null} counts_until
 * @property {(number | null)[]} max_gaps_ms
 */
/** @typedef {{template?: Template | null}} Named an agreement; other modules have no template */

/** Results that the ledger gives without the module. @type {Record<number, string[]>} */
export const LEDGER_RESULTS = {
  65533: ["not accepted", "A party did not accept before the deadline."],
  65534: ["settled", "The parties or the arbiters agreed on the payments."],
  65535: ["expired", "The time was over before the module gave a result."],
};
/** Colours of the results of templates. @type {Record<string, string>} */
const MOODS = {
  "fulfilled": "good", "violated": "bad", "reduced": "warn", "no data": "warn", "late": "warn",
  "disputed": "warn", "deposit used up": "warn",
};

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {Named} agreement */
export const titleOf = ({ template }) =>
  capital(template?.name.replaceAll("-", " ") ?? "agreement");

/**
 * @param {Named} agreement
 * @param {number} party
 */
export const partyRole = ({ template }, party) => template?.roles[party] ?? `party ${party}`;

/**
 * The colour of a result. A module without a template can write any text, and gets no colour.
 * @param {Named} agreement
 * @param {string} result
 */
export const moodOf = ({ template }, result) => (template && MOODS[result]) || "";

/** @param {Named & {status: string, result: number | null}} agreement */
export const stateText = ({ status, result, template }) => (result === null ? status
  : LEDGER_RESULTS[result]?.[0] ?? template?.result ?? `result ${result}`);

/** @param {Named & {status: string, result: number | null}} agreement */
export function statePill(agreement) {
  const text = stateText(agreement);
  return pill(text === "active" ? "running" : moodOf(agreement, text), text);
}

/**
 * The parts of the name of a derived stream, `STREAM#[{TAGS}]FIELD[@[FROM:]UNIT][#N]`.
 * @param {string} name
 * @returns {{stream: string, tags?: string, field?: string, unit?: string}}
 */
export function splitSource(name) {
  const [, stream = name, tags, field, unit] =
    /^([^#]+)#(?:\{([^#}]+)\})?([^#@]*)(?:@(?:[^#:]*:)?([^#]+))?(?:#\d+)?$/.exec(name) ?? [];
  return { stream, tags, field, unit };
}

/** @param {string} name of a stream */
export function sourceText(name) {
  const { stream, tags, field } = splitSource(name);
  return [stream, tags, !`/${stream}`.endsWith(`/${field}`) && field].filter(Boolean).join(" · ");
}

/** @param {{account: string, stream: string, selector?: string}} source */
export const sourceLink = ({ account, stream, selector = stream }) =>
  el("a", { href: streamLink(stream, account).hash, title: stream }, sourceText(selector));
