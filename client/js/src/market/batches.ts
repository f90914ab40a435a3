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

/** The reason for which each reading fails the demand; `null` for one that meets it. */
async function signatureFaults(readings: PaidReading[], sensorSignature: string) {
  const kindOf = ({ signature, sensor }: PaidReading) => `${signature} ${sensor}`;
  const faults = new Map<string, { text: string; endsPurchase: boolean } | null>();
  for (const [kind, { signature, sensor }] of new Map(readings.map((it) => [kindOf(it), it]))) {
    faults.set(kind, await call("signatureOfReading", { signature, sensor, sensorSignature }));
  }
  return readings.map((reading) => faults.get(kindOf(reading)) ?? null);
}

/** Fails if a reading rules out the demand on its period. An earlier purchase may have had none. */
export async function requireSignatures(
  readings: PaidReading[], sensorSignature: string,
): Promise<void> {
  const fault = (await signatureFaults(readings, sensorSignature)).find((it) => it?.endsPurchase);
  if (!fault) return;
  const next = "select another period, or accept readings without that signature";
  throw new RefusedError("sensor_signature", `${fault.text}; ${next}`);
}

/** Leaves out the readings that fail the demand, with a note. */
export async function selectSigned(
  readings: PaidReading[], sensorSignature: string | undefined, onNote: (note: string) => void,
): Promise<PaidReading[]> {
  if (sensorSignature === undefined) return readings;
  const faults = await signatureFaults(readings, sensorSignature);
  const signed = readings.filter((_, at) => !faults[at]);
  const first = faults.find((fault) => fault);
  const count = readings.length - signed.length;
  if (first && count === 1) onNote(`1 reading is left out: ${first.text}`);
  else if (first) onNote(`${count} readings are left out, the first because ${first.text}`);
  return signed;
}

/** Each reading once, sorted by time. `measured` selects by the times of measurements. */
export async function sortedReadings(
  stream: string, chunks: AsyncIterable<KeptChunk>, measured?: Range,
): Promise<PaidReading[]> {
  const parts = [];
  const handle = await call("chunkExportStart", null);
  try {
    for await (const chunk of chunks) {
      const isNew = await call("chunkExport", { handle, chunk });
      const readings = await toReadings(stream, chunk, measured);
      parts.push(readings.filter(({ place }) => isNew[place]));
    }
  } finally {
    await call("chunkExportEnd", handle);
  }
  const all = parts.flat();
  return all.sort((one, other) => Number(one.time) - Number(other.time) || one.chunk - other.chunk);
}
