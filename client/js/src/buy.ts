// Paid streams through a node, which pays with the account of its setting `market.key_file`.
//
// Left out on purpose: reconnects and failover. The route cannot resume, so both would hide a gap.

import type { LiveReading } from "./api.js";
import { toHex } from "./bytes.js";
import { RefusedError, UnreachableError } from "./errors.js";
import { parseEvents } from "./events.js";
import { type CallOptions, parse } from "./http.js";
import type { Endpoint } from "./nodes.js";
import { type Content, toContent } from "./reading.js";
import { call } from "./wasm.js";

export interface BuyOptions extends CallOptions {
  /** Content of the file `market.token` in the data directory of the node. */
  token: string;
  /** Reports that the seller is offline, or that chunks are missing. Default: `console.warn`. */
  onNote?: (note: string) => void;
}

export interface PaidReading extends Content {
  stream: string;
  /** Number of the chunk, and index in the chunk. */
  chunk: number;
  place: number;
  /** Body id of the sealed batch. */
  batch: string;
  /**
   * Of `purchase`, `subscribe` and `bought`: whether the sensor has signed value and time itself,
   * or only the value because its clock was unset or ahead.
   */
  signature?: "signed" | "undated" | "unsigned";
  /** Address of the sensor that has signed. */
  sensor?: string;
}

export async function* buy(
  node: Endpoint, offer: string, { token, signal, onNote = console.warn }: BuyOptions,
): AsyncGenerator<PaidReading, void> {
  const id = encodeURIComponent(offer);
  const listed = { path: `/v1/market/offers/${id}`, signal };
  const { stream } = await node.json<{ stream: string }>(listed);
  const live = { path: `/v1/market/streams/${id}/live`, token, waits: true, signal };
  for await (const { event, data } of parseEvents(await node.open(live))) {
    if (event === "ended" || event === "lagged") throw new RefusedError(event, data);
    if (event === "note") onNote(data);
    if (event !== "reading") continue;
    const { chunk, place, batch, content_type: contentType, ...raw } = parse<LiveReading>(data);
    const content = raw.data ?? toHex(raw.text ?? "");
    // A seller can state a time that JSON rounds to more than 64 bits.
    const time = Math.min(raw.time, Number.MAX_SAFE_INTEGER);
    for (const row of await call("decode", { stream, contentType, content, time })) {
      yield { stream, chunk, place, batch, ...toContent(row) };
    }
  }
  throw new UnreachableError(node.url, "the paid stream ended");
}
