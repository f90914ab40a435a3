// Notes about gaps: states missing chunks as times, with their likely cause.

import { TimeLimit } from "../backoff.js";
import { call } from "../wasm.js";
import type { Seller } from "./seller.js";
import type { Answer, Gap } from "./steps.js";
import type { KeptChunk, Range } from "./types.js";

/** Time for the seller's answers about one gap. A seller waits longer for the next payment. */
const LOCATE_MS = 10_000;

/** `since` is the start of a subscription. Returns nothing if the seller does not answer. */
export async function locateGap(
  seller: Seller, chunks: Range, since?: number, signal?: AbortSignal,
): Promise<Gap[] | undefined> {
  const handle = await call("purchaseStart", { kind: "locate", chunks, since });
  const limit = new TimeLimit(LOCATE_MS, signal);
  limit.start();
  try {
    for (let answer: Answer | undefined; ;) {
      const step = await call("purchaseStep", { handle, answer });
      if (step.kind === "run") {
        answer = ["run", await seller.period(step, limit.signal)];
      } else if (step.kind === "isRecorded") {
        answer = ["whether", (await seller.proof(step.chunk, limit.signal)).proof !== undefined];
      } else {
        return step.kind === "done" ? step.result as Gap[] : undefined;
      }
    }
  } catch {
    // The gap is reported in each case, if need be without its times.
    return undefined;
  } finally {
    limit.end();
    await call("purchaseEnd", handle);
  }
}

/** The time of the last bought reading before `gap`, for a seller that no longer has it. */
export async function lastTimeBefore(kept: AsyncIterable<KeptChunk>, { chunks, until }: Gap) {
  let previous: KeptChunk | undefined;
  for await (const chunk of kept) {
    if (chunk.sequence < chunks[0] && chunk.sequence > (previous?.sequence ?? -1)) previous = chunk;
  }
  const time = previous?.readings.at(-1)?.[0];
  return time !== undefined && time <= (until ?? time) ? time : null;
}

/** `cause` applies to a gap without one. */
export function describeGap(gap: Gap, cause: string): string {
  const [since, until] = [gap.since, gap.until].map((time) => time && new Date(time).toJSON());
  let subject = `chunks ${gap.chunks[0]} to ${gap.chunks[1] - 1}`;
  if (since && since === until) subject = `readings of ${since}`;
  else if (since && until) subject = `readings between ${since} and ${until}`;
  else if (since) subject = `readings after ${since}`;
  else if (until) subject = `readings before ${until}`;
  return `${subject} are ${gap.isUnwanted ? "not bought" : "missing"}: ${gap.cause ?? cause}`;
}
