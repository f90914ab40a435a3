// Timeline of a state: a lane for each state with the spans in which it held, and the last changes.

import { el, svg } from "../shared/dom.js";
import { span, untrusted } from "../shared/words.js";
import { counted, when } from "./wording.js";

/**
 * @typedef {object} Timeline
 * @property {{since: number, state: string | null}[]} spans
 * @property {number} until
 * @property {boolean} is_cut
 * @property {Record<string, number>} totals
 * @typedef {{since: number, until: number, state: string | null}} Span
 */

const LANES_MAX = 8;
const CHANGES_LISTED = 50;
/** The width of a lane, and that of the shortest span, which must stay visible. */
const WIDTH = 1000;
const SPAN_WIDTH_MIN = 4;

/** @param {number} ms */
const duration = (ms) => span(Math.max(1, Math.round(ms / 1000)) * 1000).replace(/ 0 \w+$/, "");

/** @param {Timeline} timeline which has a span */
export function timelineParts({ spans: starts, until, totals }) {
  /** @type {Span[]} */
  const spans = starts.map((it, at) => ({ ...it, until: starts[at + 1]?.since ?? until }));
  const { since } = spans[0];
  /** @param {number} time */
  const place = (time) => (WIDTH * (time - since)) / Math.max(1, until - since);
  /** @param {Span} held */
  const bar = (held) => {
    const width = Math.max(SPAN_WIDTH_MIN, place(held.until) - place(held.since));
    return svg("rect", { x: Math.min(place(held.since), WIDTH - width), width, height: 1 },
      svg("title", {}, `${when(held.since)}, for ${duration(held.until - held.since)}`));
  };
  const longest = Object.keys(totals).sort((a, b) => totals[b] - totals[a]);
  const states = longest.slice(0, LANES_MAX).sort();
  const lanes = states.map((state, at) => el("div", { class: `lane series-${at}` },
    el("p", {}, el("b", {}, untrusted(state)), " ",
      el("span", { class: "note" }, `${duration(totals[state])} in all`)),
    svg("svg", { viewBox: `0 0 ${WIDTH} 1`, preserveAspectRatio: "none", "aria-hidden": "true" },
      spans.filter((it) => it.state === state).map(bar))));
  const changes = spans.slice(-CHANGES_LISTED).reverse().map((it) => el("li", {},
    el("b", {}, it.state === null ? "unknown: erased" : untrusted(it.state)), " ",
    el("span", { class: "note" }, `from ${when(it.since)}, for ${duration(it.until - it.since)}`)));
  return [...lanes,
    el("div", { class: "axis note" },
      el("span", {}, when(since)), " ", el("span", {}, when(until))),
    el("ol", { class: "changes", tabindex: 0, "aria-label": "Newest changes" }, changes)];
}

/** @param {Timeline} timeline */
export function timelineCaption({ spans, is_cut: isCut }) {
  const changes = spans.length > 1 ? counted(spans.length - 1, "change") : "No change";
  return [`${changes} from ${when(spans[0].since)} on.`,
    isCut && "Only the totals have the earlier ones.", "A state holds until the next reading.",
  ].filter(Boolean).join(" ");
}
