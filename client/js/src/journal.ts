// Journal of changes: the signed bodies of a key, which the next call with that key reports.
//
// Format and limits are those of client/sdk/src/session/journal.rs.

import { TimeLimit } from "./backoff.js";
import { type Finding, type Settled, examine } from "./delivery.js";
import type { Nodes } from "./nodes.js";

/** A signed body. */
export interface ChangeRecord {
  body: string;
  sequence: number;
  expires: number;
  /** Receivers and amounts, if the body moves money. */
  summary?: string;
  once?: string;
  settled?: Settled;
  /** The body took effect in a history that the ledger has left. So a refusal frees the id. */
  undone?: boolean;
  sealed: string;
}

/** The records of one account on one network. */
export interface Journal {
  /** Returns the record of a call id. */
  find(once: string): Promise<ChangeRecord | undefined>;
  /** Returns once the record is on disk, as an open one. */
  store(record: ChangeRecord): Promise<void>;
  /** Returns once the stored result of a call id is deleted. An open record stays. */
  removeResult(once: string): Promise<void>;
  /** Ends the reports of a record. After a failure it stays open, and the next call closes it. */
  close(record: ChangeRecord): Promise<void>;
  /** Yields the open records, the oldest first. */
  open(): AsyncGenerator<{ record: ChangeRecord; ageMs: number }, void>;
}

/** Age at which an open body is reported for the last time. */
const OPEN_AGE_MAX_MS = 24 * 3_600_000;

/** Bodies that one call reports as open, and its time for all reports. */
const REPORTS_MAX = 8;
const REPORT_TIME_MS = 3_000;

/** Warns of the bodies that earlier calls left open. */
export async function reportOpen(
  journal: Journal, nodes: Nodes, address: string, signal?: AbortSignal,
): Promise<void> {
  const limit = new TimeLimit(REPORT_TIME_MS, signal);
  limit.start();
  let open = 0;
  try {
    for await (const { record, ageMs } of journal.open()) {
      if (open === REPORTS_MAX) return console.warn("further earlier transactions may be open");
      if (inFlight.has(record.body)) continue;
      const found = await examine(nodes, { ...record, address }, limit.signal)
        .catch(() => undefined);
      const what = record.summary ? ` (${record.summary})` : "";
      console.warn(`the earlier transaction ${record.body}${what} ${describe(found)}`);
      if (found?.kind === "applied" || found?.kind === "refused") {
        await journal.close({ ...record, settled: found.settled });
      } else if (found?.kind === "pruned" || (found && ageMs > OPEN_AGE_MAX_MS)) {
        await journal.close(record);
      } else open++;
    }
  } finally {
    limit.end();
  }
}

/**
 * Returns the record of a call id, after a check of its payment against today's ledger. A node that
 * lags shows the body as open, which then is only sent again.
 */
export async function recall(
  journal: Journal, nodes: Nodes, address: string, once: string, signal?: AbortSignal,
): Promise<ChangeRecord | undefined> {
  const record = await journal.find(once);
  // A refusal stays, because its caller was told to take a new id and may have paid under that one.
  if (!record?.settled || isRefused(record)) return record;
  const { kind } = await examine(nodes, { ...record, address }, signal);
  if (kind === "applied" || kind === "pruned") return record;
  const reopened = kind === "refused" ? undefined : { ...record, settled: undefined, undone: true };
  if (reopened) await journal.store(reopened);
  await journal.removeResult(once);
  return reopened;
}

export function isRefused({ settled }: ChangeRecord): boolean {
  return settled !== undefined && settled.outcome.code !== "applied";
}

/** Bodies for which a call of this process still waits. */
export const inFlight = new Set<string>();

function describe(found?: Finding): string {
  if (found?.kind === "pruned") return "may have taken effect; ask an archive node";
  if (found?.kind === "refused") return `had no effect: ${found.settled.outcome.detail}`;
  return found?.kind === "applied" ? "took effect" : "is still open, and can take effect";
}
