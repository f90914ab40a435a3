// Retention figures of a node: the limits, the disk use, and the readings that were deleted.

import { facts } from "../shared/dom.js";
import { bytes, exactSpan, moment, number, pill } from "../shared/words.js";

/**
 * @typedef {object} Retention
 * @property {"keeping" | "pruning" | "refusing"} state
 * @property {boolean} archive
 * @property {number | null} max_age_ms
 * @property {number | null} disk_max_bytes
 * @property {number} used_bytes
 * @property {number} limit_bytes
 * @property {number} free_bytes
 * @property {number} total_bytes
 * @property {number | null} bytes_per_reading
 * @property {number | null} days_until_full
 * @property {number | null} pruned_before
 */

const STATES = {
  keeping: ["good", "below the size limit"],
  pruning: ["bad", "deleting the oldest readings"],
  refusing: ["bad", "refusing new readings"],
};

/** @param {Retention} retention */
export function retentionFacts(retention) {
  const { archive, max_age_ms, bytes_per_reading, days_until_full, pruned_before } = retention;
  const [mood, state] = STATES[retention.state];
  const isChosen = retention.limit_bytes === retention.disk_max_bytes;
  const source = isChosen ? "node.disk_max" : "set by the free space of the disk";
  const atLimit = isChosen ? "deletes the oldest readings" : "refuses new readings";
  return facts([
    ["State", pill(mood, state)],
    ["Deleted", pruned_before === null ? "nothing" : `readings before ${moment(pruned_before)}`],
    ["Age limit", max_age_ms === null ? "none" : `${exactSpan(max_age_ms)} (node.retention)`],
    ["Size limit", `${bytes(retention.limit_bytes)} (${source})`],
    ["At the limit", archive ? "refuses new readings (node.archive)" : atLimit],
    ["Used", bytes(retention.used_bytes)],
    retention.total_bytes > 0
      && ["Disk", `${bytes(retention.free_bytes)} free of ${bytes(retention.total_bytes)}`],
    ["Per reading", bytes_per_reading === null ? "not measured yet" : bytes(bytes_per_reading),
      "Disk use per transaction; a batch counts once."],
    ["Days until full", days_until_full === null ? "no estimate"
      : `${number(days_until_full)} at the current rate`],
  ]);
}
