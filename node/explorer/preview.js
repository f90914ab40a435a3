// Content of transactions in the live view. The graph has only ids, so content is loaded on demand.

import { empty, refresh, table } from "./dom.js";
import { often, transaction } from "./node.js";
import { summary } from "./said.js";
import { sealedNotice } from "./sealed.js";
import { isSealed, valueList } from "./values.js";
import { accountLink, streamLink } from "./words.js";

/** @typedef {{id: string, issuer: string, stream?: string}} Vertex */

const POLL_MS = 1500;
const STREAMS_MAX = 6;
const COLUMNS = [["Stream", "wide"], ["Last received", "wide"], ["Issuer", ""]];

/** Content by vertex; an entry is evicted with its vertex. @type {WeakMap<Vertex, any>} */
const contents = new WeakMap();

/**
 * Returns the values of a reading, or the summary of another transaction.
 * @param {Vertex} vertex
 * @param {boolean} isDetailed
 */
export async function preview(vertex, isDetailed) {
  try {
    if (!contents.has(vertex)) contents.set(vertex, (await transaction(vertex.id)).content);
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
  const content = contents.get(vertex);
  if (isDetailed && isSealed(content)) return sealedNotice(content.stream, vertex.issuer);
  const newest = content.decoded?.at(-1);
  return newest ? valueList(newest, isDetailed ? 4 : 2) : summary(content);
}

/**
 * Lists the last received reading of streams in the graph, until the returned function is called.
 * @param {HTMLElement} place
 * @param {Map<number, Vertex>} vertices oldest first
 */
export function activeStreams(place, vertices) {
  return often(POLL_MS, async () => {
    /** @type {Map<string, Vertex>} */
    const newest = new Map();
    for (const vertex of [...vertices.values()].reverse()) {
      const key = `${vertex.stream} ${vertex.issuer}`;
      if (vertex.stream !== undefined && !newest.has(key)) newest.set(key, vertex);
      if (newest.size === STREAMS_MAX) break;
    }
    const sorted = [...newest].sort(([a], [b]) => a.localeCompare(b));
    const rows = await Promise.all(sorted.map(async ([, vertex]) => [
      streamLink(vertex.stream, vertex.issuer), await preview(vertex, false),
      accountLink(vertex.issuer, 9, 4)]));
    refresh(place, rows.length
      ? table("Active streams", COLUMNS, rows)
      : empty("No readings in the graph", "New readings appear here automatically."));
  });
}
