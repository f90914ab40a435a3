// List of streams with their newest readings, filtered by a pattern, one page at a time.

import { el, empty, refresh, replace, table } from "../shared/dom.js";
import { filterForm } from "../shared/lists.js";
import { isDenied, json, often } from "../shared/node.js";
import { lastHeard, withoutInternal } from "./sensors.js";
import { valueList } from "../shared/values.js";
import { accountLink, moment, number, streamLink, whole } from "../shared/words.js";

/**
 * @typedef {object} Stream
 * @property {string} name
 * @property {string} issuer
 * @property {import("./readings.js").Resolution} resolution
 * @property {number} readings
 * @property {number | null} per_minute
 * @property {import("./readings.js").Reading | null} last
 */

const PAGE = 50;
const POLL_MS = 3000;
const COLUMNS = [["Stream", "wide"], ["Newest reading", "wide"], ["Age", ""], ["Rate", "number"],
  ["Readings", "number"], ["Issuer", "", "The signer of the published name, or the only issuer"]];

/**
 * Shows the view, and returns the function that ends its updates.
 * @param {HTMLElement} main
 * @param {string} _path
 * @param {URLSearchParams} query
 * @param {(error: unknown) => void} fail replaces the view
 */
export function streams(main, _path, query, fail) {
  const [filter, after] = [query.get("filter") ?? "", query.get("after")];
  const showsInternal = query.has("internal");
  const kept = { filter, ...(showsInternal && { internal: "1" }) };
  const parameters = new URLSearchParams({ limit: String(PAGE), ...(after && { after }) });
  if (filter) parameters.set("pattern", filter.includes("*") ? filter : `*${filter}*`);
  const list = el("section", { class: "panel" }, empty("Loading …"));
  const foot = el("div", { class: "row" });
  replace(main, el("div", { class: "title" }, el("h1", {}, "Streams"),
    el("p", { class: "lead" }, "A stream is a series of readings under one name. ",
      el("a", { href: "#/range" }, "Verify a range proof"))),
  filterForm("streams", "Name or pattern, such as hall/*", { filter }), list, foot);
  return often(POLL_MS, async () => {
    try {
      const page = await json(`/v1/streams?${parameters}`);
      const shown = showsInternal ? page.streams : withoutInternal(page.streams);
      const hidden = page.streams.length - shown.length;
      const here = { filter, ...(after && { after }) };
      refresh(list, shown.length ? table("Streams", COLUMNS, shown.map(row))
        : noStreams(filter, page.more));
      refresh(foot,
        after !== null && el("a", { class: "button", href: link(kept) }, "First page"),
        page.more && el("a", { class: "button", href: link({ ...kept, after: page.next }) },
          "Next page"),
        hidden > 0 && el("a", { href: link({ ...here, internal: "1" }) },
          `Show internal streams (${hidden})`),
        showsInternal && el("a", { href: link(here) }, "Hide internal streams"),
        prunedNotice(page.pruned_before));
    } catch (error) {
      if (isDenied(error)) fail(error);
      else refresh(list, empty("Cannot list the streams", /** @type {Error} */ (error).message));
    }
  });
}

/** @param {number | null} before */
export const prunedNotice = (before) => before !== null && el("p", { class: "notice" },
  `This node deleted the readings before ${moment(before)}. Ask an archive node for older ones.`);

/** @param {Record<string, string>} query */
const link = (query) => `#/streams?${new URLSearchParams(query)}`;

/**
 * @param {string} filter
 * @param {boolean} more
 */
function noStreams(filter, more) {
  if (more) return empty("No match on this page", "Continue with the next page.");
  if (filter) return empty("No streams", `No name matches "${filter}". * matches any characters.`);
  return empty("No streams yet", "A stream appears here with its first final reading.");
}

/** @param {Stream} stream */
function row(stream) {
  const { name, issuer, resolution: { other_issuers }, readings, per_minute, last } = stream;
  return [
    streamLink(name),
    last ? valueList(last, 3) : (readings ? "deleted" : "–"),
    last ? lastHeard({ ...stream, last }) : "–",
    per_minute === null ? "–" : rate(per_minute),
    whole(readings),
    issuer ? [accountLink(issuer), other_issuers > 0 && ` and ${whole(other_issuers)} more`]
      : `ambiguous: ${whole(other_issuers)} accounts`,
  ];
}

/** @param {number} perMinute */
const rate = (perMinute) =>
  (perMinute < 1 ? `${number(perMinute * 60)}/h` : `${number(perMinute)}/min`);
