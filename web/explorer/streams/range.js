// Time range of the stream page: presets, a form, and the parameters in the URL.
//
// The form shows the time zone of the browser. The URL contains UTC, so that a link selects the
// same readings everywhere.

import { choice, el, replace } from "../shared/dom.js";

/** @typedef {{preset?: string, since?: number, until?: number}} TimeRange */

const HOUR_MS = 3_600_000;
/** The default shows the newest readings at any age, so that a silent sensor has a chart. */
const PRESETS = [
  { key: "newest", label: "Newest" },
  { key: "1h", label: "1 h", spanMs: HOUR_MS },
  { key: "24h", label: "24 h", spanMs: 24 * HOUR_MS },
  { key: "7d", label: "7 d", spanMs: 7 * 24 * HOUR_MS },
  { key: "30d", label: "30 d", spanMs: 30 * 24 * HOUR_MS },
  { key: "all", label: "All" },
];
const TIME = /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/;

/** @param {number} ms */
export const isoTime = (ms) => new Date(ms).toISOString();

/**
 * Reads the range from the parameters of the URL.
 * @param {URLSearchParams} query
 * @returns {TimeRange}
 * @throws {Error} with cause and next step, if the range is invalid
 */
export function parseRange(query) {
  const [since, until] = [parseTime(query.get("since")), parseTime(query.get("until"))];
  if (since !== undefined && until !== undefined && since >= until) {
    throw new Error(`The range ends at ${isoTime(until)}, which is not after its start at`
      + ` ${isoTime(since)}. Select a later end.`);
  }
  if (since !== undefined || until !== undefined) return { since, until };
  const wanted = query.get("range") ?? "newest";
  const preset = PRESETS.find(({ key }) => key === wanted);
  if (!preset) {
    throw new Error(`Unknown range "${wanted}". Use ${PRESETS.map(({ key }) => key).join(", ")}.`);
  }
  return { preset: preset.key, since: preset.spanMs && Date.now() - preset.spanMs };
}

/** @param {string | null} text */
function parseTime(text) {
  if (text === null) return undefined;
  const [day, ms] = [TIME.exec(text)?.[1], Date.parse(text)];
  // `Date.parse` turns 30 February into a day in March.
  if (day && ms >= 0 && isoTime(Date.parse(day)).startsWith(day)) return ms;
  throw new Error(`Invalid time "${text}". Use 2026-12-15 or 2026-12-15T14:00Z, from 1970 on.`);
}

/**
 * The controls of a range, and the function that zooms into a span.
 * @param {URLSearchParams} query
 * @param {(changes: Record<string, string | undefined>) => void} select changes `query`
 */
export function rangePicker(query, select) {
  const element = el("header", { class: "range" });
  /** The range before the first zoom. @type {Record<string, string | undefined> | null} */
  let unzoomed = null;
  const reset = el("button", { class: "button small", type: "button" }, "Reset zoom");
  /** @param {Record<string, string | undefined>} changes */
  const choose = (changes) => {
    unzoomed = null;
    reset.remove();
    select(changes);
  };
  const draw = () => {
    let range = {};
    try {
      range = parseRange(query);
    } catch {
      // The first request reports the error below an empty form.
    }
    const [presets, form] = rangeControls(range, choose);
    // The form would push the chart away from under the pointer.
    if (unzoomed) form.hidden = true;
    replace(element, presets, unzoomed && reset, form);
  };
  reset.addEventListener("click", () => {
    choose(unzoomed ?? {});
    draw();
    element.querySelector('[aria-pressed="true"]').focus();
  });
  /** @type {(since: number, until: number) => void} */
  const zoom = (since, until) => {
    const names = ["range", "since", "until"];
    unzoomed ??= Object.fromEntries(names.map((name) => [name, query.get(name) ?? undefined]));
    select({ range: undefined, since: isoTime(since), until: isoTime(until) });
    draw();
  };
  draw();
  return { element, zoom };
}

/**
 * Presets and the form for any range.
 * @param {TimeRange} range
 * @param {(changes: Record<string, string | undefined>) => void} select changes the URL
 */
function rangeControls(range, select) {
  const isCustom = range.preset === undefined;
  const [from, to] = [range.since, range.until].map((ms) => el("input", {
    type: "datetime-local", max: "9999-01-01T00:00",
    value: isCustom && ms !== undefined && localTime(ms),
  }));
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const [since, until] = [from, to].map(({ value }) => value && isoTime(Date.parse(value)));
    select({ range: since || until ? undefined : "all", since, until });
  };
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const form = el("form", { class: "controls", hidden: !isCustom, onsubmit },
    el("label", {}, `From (${zone})`, from), el("label", {}, `To (${zone})`, to),
    el("button", { class: "button" }, "Show range"));
  /** @param {string} chosen */
  const choose = (chosen) => {
    const preset = PRESETS.find(({ label }) => label === chosen);
    form.hidden = preset !== undefined;
    if (preset) select({ range: preset.key, since: undefined, until: undefined });
  };
  const pressed = PRESETS.find(({ key }) => key === range.preset)?.label ?? "Custom";
  const labels = [...PRESETS.map(({ label }) => label), "Custom"];
  return [choice("Time range", labels, pressed, choose), form];
}

/** @param {number} ms */
export const localTime = (ms) =>
  isoTime(ms - new Date(ms).getTimezoneOffset() * 60_000).slice(0, 16);
