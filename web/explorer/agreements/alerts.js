// Alerts of an active agreement as of now: an open gap, a near limit and a disabled sensor.
//
// A module sees the time only at an event. The terms and the devices are as the node states them.

import { el } from "../shared/dom.js";
import { json } from "../shared/node.js";
import { sourceText, splitSource } from "./template.js";
import { exactSpan, span } from "../shared/words.js";

/** @import { Summary } from "./course.js" */
/** @import { Agreement } from "./replay.js" */

/** A limit is near when less than this share is left: of the permitted gap, and of the range. */
const [NEAR_GAP, NEAR_VALUE] = [0.25, 0.1];
const DEVICE_REFRESH_MS = 10_000;

export class Alerts {
  element = el("div", { class: "stack", role: "status", "aria-label": "Alerts", hidden: true });
  /** Whether the device of each source is disabled. @type {boolean[]} */
  #disabled = [];
  #checkedAt = -Infinity;

  /**
   * @param {Agreement} agreement
   * @param {Summary} [summary] missing if the node lacks steps
   */
  show(agreement, summary) {
    const until = agreement.template?.counts_until ?? Infinity;
    const isOpen = agreement.status === "active" && Date.now() <= until;
    if (isOpen && performance.now() - this.#checkedAt > DEVICE_REFRESH_MS) {
      this.#checkedAt = performance.now();
      Promise.all(agreement.sources.map((source) => isDisabled(source, agreement)))
        .then((disabled) => { this.#disabled = disabled; });
    }
    const texts = agreement.sources.flatMap(([, , definition], index) => [
      this.#disabled[index] && "the device is disabled, so it reports nothing",
      ...(summary ? readingAlerts(agreement, summary, index) : []),
    ].filter((text) => isOpen && text).map((text) => `${sourceText(definition)}: ${text}.`));
    this.element.hidden = !texts.length;
    if (texts.join("") === this.element.textContent) return;
    this.element.replaceChildren(...texts.map((text) => el("p", { class: "notice bad" }, text)));
  }
}

/**
 * @param {Agreement} agreement
 * @param {Summary} summary
 * @param {number} index of the source
 */
function readingAlerts({ template }, { curves }, index) {
  const { counts_from: from = null, min = null, max = null } = template ?? {};
  if (from === null) return [];
  const last = curves.find(({ source }) => source === index)?.points.at(-1);
  const newest = last && last.time >= from ? last : undefined;
  const permitted = template?.max_gaps_ms?.[index] ?? Infinity;
  const silence = Date.now() - (newest?.time ?? from);
  const gap = silence > permitted * (1 - NEAR_GAP) && `no reading has counted for ${
    span(Math.round(silence / 1000) * 1000)}; the terms permit ${exactSpan(permitted)}`;
  if (!newest) return [gap];
  const { value } = newest;
  if (value < (min ?? -Infinity) || value > (max ?? Infinity)) {
    return [gap, `the newest reading, ${value}, is outside of the limits`];
  }
  const range = min !== null && max !== null ? max - min : Math.abs(min ?? max ?? 0);
  const near = [min, max].find((it) => it !== null && Math.abs(it - value) < range * NEAR_VALUE);
  return [gap, near !== undefined && `the newest reading, ${value}, is near the limit of ${near}`];
}

/**
 * Whether the source is a disabled device, or signs for a disabled device of a party.
 * @param {Agreement["sources"][number]} source
 * @param {Agreement} agreement
 */
async function isDisabled([account, , definition], { parties }) {
  const origin = splitSource(definition).stream;
  const named = await Promise.all(parties.map(async ({ address: caller }) => {
    const query = new URLSearchParams({ stream: origin, caller, last: "1" });
    const { resolution } = await json(`/v1/readings?${query}`).catch(() => ({}));
    return resolution?.signers[0]?.issuer === account ? resolution.device : null;
  }));
  const address = named.find(Boolean) ?? account;
  const device = await json(`/v1/devices/${address}`).catch(() => null);
  return device !== null && device.state !== "enabled";
}
