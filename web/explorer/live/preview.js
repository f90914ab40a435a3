// Content of transactions in the live view. The graph has only ids, so content is loaded on demand.

import { transaction } from "../shared/node.js";
import { summary } from "../shared/said.js";
import { sealedNotice } from "../streams/sealed.js";
import { isSealed, valueList } from "../shared/values.js";

/** @typedef {{id: string, issuer: string, stream?: string}} Vertex */

/** Content by vertex; an entry is evicted with its vertex. @type {WeakMap<Vertex, any>} */
const contents = new WeakMap();

/**
 * Returns the values of a reading, or the summary of another transaction.
 * @param {Vertex} vertex
 */
export async function preview(vertex) {
  try {
    if (!contents.has(vertex)) contents.set(vertex, (await transaction(vertex.id)).content);
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
  const content = contents.get(vertex);
  if (isSealed(content)) return sealedNotice(content.stream, vertex.issuer);
  const newest = content.decoded?.at(-1);
  return newest ? valueList(newest, 4) : summary(content);
}
