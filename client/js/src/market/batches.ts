// Readings of sealed batches: those of the free sample, and those of kept chunks.

import type { PaidReading } from "../buy.js";
import type { Bytes } from "../bytes.js";
import { ProofError, RefusedError } from "../errors.js";
import type { Nodes } from "../nodes.js";
import { toContent } from "../reading.js";
import { call } from "../wasm.js";
import { Proofs } from "./proofs.js";
import { Seller } from "./seller.js";
import type { KeptChunk, ListedOffer, Range } from "./types.js";

export async function fetchSample(
  nodes: Nodes, offer: ListedOffer, committee?: Bytes, signal?: AbortSignal,
): Promise<PaidReading[]> {
  const seller = new Seller(offer);
  const source = new Proofs(nodes, seller, committee, signal);
  const frames = await seller.sample(signal);
  const lookups = await call("sampleBatches", { offer, frames }, ProofError);
  const proofs = await Promise.all(lookups.map((lookup) => source.find(lookup)));
  const request = { ...await source.trusted(), offer, frames, proofs };
  const chunks = await call("sample", request, ProofError);
  return (await Promise.all(chunks.map((chunk) => toReadings(offer.stream, chunk)))).flat();
}

/** The readings of a chunk that were measured in a period. A pack has its own times. */
export async function toReadings(
  stream: string, chunk: KeptChunk, [since, until]: Range = [0, Infinity],
): Promise<PaidReading[]> {
  const { sequence, batch, readings, signatures } = chunk;
  const all = [];
  for (const [place, [stated, contentType, content]] of readings.entries()) {
    // A seller can state a time that JSON rounds to more than 64 bits.
    const time = Math.min(stated, Number.MAX_SAFE_INTEGER);
    const signature = signatures?.marks[place] ?? "unsigned";
    const mark = signature === "unsigned" ? { signature } : { signature, sensor: signatures?.sensor };
    for (const row of await call("decode", { stream, contentType, content, time })) {
      if (row.time < since || row.time >= until) continue;
      all.push({ stream, chunk: sequence, place, batch, ...mark, ...toContent(row) });
    }
  }
  return all;
}

/** Fails unless each reading meets the demand. An earlier purchase may have had none. */
export async function requireSignatures(
  readings: PaidReading[], sensorSignature: string,
): Promise<void> {
  const kinds = new Map(readings.map((one) => [`${one.signature} ${one.sensor}`, one]));
  for (const { signature, sensor } of kinds.values()) {
    const fault = await call("signatureOfReading", { signature, sensor, sensorSignature });
    if (fault) throw new RefusedError("sensor_signature", `${fault}; select another period`);
  }
}

/** Each reading once, sorted by time. The periods select by measurement, and by message. */
export async function sortedReadings(
  stream: string, chunks: AsyncIterable<KeptChunk>, periods: { measured?: Range; sent?: Range },
): Promise<PaidReading[]> {
  const [since, until] = periods.sent ?? [0, Infinity];
  const parts = [];
  const handle = await call("chunkExportStart", null);
  try {
    for await (const chunk of chunks) {
      const isNew = await call("chunkExport", { handle, chunk });
      const isSent = chunk.readings.map(([time]) => time >= since && time < until);
      const readings = await toReadings(stream, chunk, periods.measured);
      parts.push(readings.filter(({ place }) => isNew[place] && isSent[place]));
    }
  } finally {
    await call("chunkExportEnd", handle);
  }
  const all = parts.flat();
  return all.sort((one, other) => Number(one.time) - Number(other.time) || one.chunk - other.chunk);
}
