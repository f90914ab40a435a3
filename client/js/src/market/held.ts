// Held chunks: those that other stores have of the same stream and source, as before a new price.

import { call } from "../wasm.js";
import type { Buyer } from "./buyer.js";
import { toRange } from "./record.js";
import type { Stores } from "./stores.js";
import type { KeptChunk, StoredRecord } from "./types.js";

/**
 * Excludes the chunks of `others` from the purchases of `buyer`, unless the seller has given their
 * numbers to other readings. Returns the stores that count.
 */
export async function holdChunks(
  buyer: Buyer, stores: Stores, others: StoredRecord[],
): Promise<StoredRecord[]> {
  const { seller: { offer }, proofs } = await buyer.listing();
  const known = buyer.keeper.record.related ?? [];
  const related = [];
  for (const other of others) {
    const { stream, terms } = other.record;
    if (stream !== offer.stream || (terms && terms.source !== offer.source)) continue;
    const { chunks, newest } = await readKept(stores, other.name);
    if (!terms && !known.includes(other.name)) {
      // An early record names no source, and each account can offer a stream of this name.
      const lookup = newest && { body: newest.batch, chunk: newest.sequence };
      if (!lookup || !await proofs.isOffered(lookup)) continue;
    }
    if (newest) {
      const held = await buyer.reach({ kind: "hold", chunks, newest });
      if (held.length === 0) continue;
      await buyer.keeper.exclude(held);
    }
    related.push(other);
  }
  buyer.keeper.stage({ related: related.map(({ name }) => name) });
  return related;
}

async function readKept(stores: Stores, name: string) {
  const ranges = [];
  let newest: KeptChunk | undefined;
  for await (const chunk of stores.chunks([name])) {
    const last = ranges.at(-1);
    if (last?.[1] === chunk.sequence) last[1]++;
    else ranges.push(toRange(chunk));
    if (!newest || chunk.sequence > newest.sequence) newest = chunk;
  }
  return { chunks: await call("chunkSet", { ranges }), newest };
}
