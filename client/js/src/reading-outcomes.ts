// Outcomes of readings: finds the acknowledged readings that the ledger refused.
//
// A page of the account's history confirms many readings. Only the others cost a request each, as
// all do at a node that withholds the history.

import type { BodyStatus, HistoryPage, Outcome } from "./api.js";
import { TimeLimit, sleep } from "./backoff.js";
import { PendingError, hasCode, withoutEffect } from "./errors.js";
import type { Nodes } from "./nodes.js";
import type { Posted } from "./submitter.js";
import { call } from "./wasm.js";

/** Readings without an outcome. Beyond, the oldest is given up and counts as open. */
const OPEN_MAX = 65_536;

/** Interval and time limit of the checks beside later posts. */
const CHECK_INTERVAL_MS = 2_000;
const CHECK_TIME_MS = 1_000;

/** Readings per page of the history, and single requests at a time. */
const PAGE = 256;
const REQUESTS_MAX = 8;

const WAIT_MS = 60_000;
const PAUSE_MS = 100;

export class ReadingOutcomes {
  /** Body ids by sequence, ascending. */
  private readonly open = new Map<number, string>();
  private address = "";
  /** The first reading whose outcome can no longer be found. */
  private lost?: string;
  /** The first refusal that `wait` has not reported. */
  private refusal?: Error;
  private nextCheck?: number;

  constructor(private readonly nodes: Nodes, private readonly timeoutMs = WAIT_MS) {}

  /** Adds a reading. From time to time, checks the earlier ones without delaying the caller. */
  add(address: string, { sequence, body }: Posted): void {
    const now = performance.now();
    this.address = address;
    this.open.set(sequence, body);
    if (this.open.size > OPEN_MAX) this.first(1).forEach(([oldest]) => this.giveUp(oldest));
    if (now < (this.nextCheck ??= now + CHECK_INTERVAL_MS)) return;
    this.nextCheck = now + CHECK_INTERVAL_MS;
    const limit = new TimeLimit(CHECK_TIME_MS);
    limit.start();
    void this.check(limit.signal).finally(() => limit.end());
  }

  /** Waits until all readings so far took effect. Reports a refusal once. */
  async wait(outer?: AbortSignal): Promise<void> {
    const last = [...this.open.keys()].at(-1) ?? -1;
    const firstOpen = () => this.first(1).find(([sequence]) => sequence <= last)?.[1];
    const limit = new TimeLimit(this.timeoutMs, outer);
    limit.start();
    while (firstOpen() && !limit.signal.aborted) {
      await this.check(limit.signal);
      if (firstOpen()) await sleep(PAUSE_MS);
    }
    limit.end();
    outer?.throwIfAborted();
    const { refusal, lost } = this;
    this.refusal = undefined;
    if (refusal) throw refusal;
    this.lost = undefined;
    const open = firstOpen() ?? lost;
    if (open) throw new PendingError(open, "the node shows no outcome of this reading");
  }

  /** Ends at the first readings without an outcome, and after a failed request. */
  private async check(signal: AbortSignal): Promise<void> {
    if (this.open.size > REQUESTS_MAX) await this.checkHistory(signal).catch(() => undefined);
    for (let isComplete = true; isComplete && this.open.size > 0;) {
      const checks = this.first(REQUESTS_MAX).map(async ([sequence, body]) => {
        try {
          const status = await this.nodes.json<BodyStatus>({ path: `/v1/bodies/${body}`, signal });
          await this.record(sequence, status.outcome);
        } catch (error) {
          if (hasCode(error, "pruned")) this.giveUp(sequence);
        }
        return !this.open.has(sequence);
      });
      isComplete = (await Promise.all(checks)).every(Boolean);
    }
  }

  private async checkHistory(signal: AbortSignal): Promise<void> {
    const path = `/v1/accounts/${this.address}/history`;
    let next = 0;
    for (const after of [...this.open.keys()]) {
      if (after < next) continue;
      const query = { after, limit: Math.min(this.open.size, PAGE) };
      const { bodies } = await this.nodes.json<HistoryPage>({ path, query, signal });
      for (const { sequence, body, outcome } of bodies) {
        if (this.open.get(sequence) === body) await this.record(sequence, outcome);
        next = sequence + 1;
      }
      if (next <= after) return;
    }
  }

  private async record(sequence: number, outcome?: Outcome): Promise<void> {
    const { isSettled, isApplied, isRevocable } = await call("status", { outcome });
    const body = this.open.get(sequence);
    if (!outcome || !isSettled || !body) return;
    this.open.delete(sequence);
    if (isApplied) return;
    const refusal = withoutEffect(body, outcome, isRevocable ? "open" : "refused");
    this.refusal ??= refusal;
    console.warn(refusal.message);
  }

  private giveUp(sequence: number): void {
    this.lost ??= this.open.get(sequence);
    this.open.delete(sequence);
  }

  private first(count: number): [sequence: number, body: string][] {
    const entries: [number, string][] = [];
    for (const entry of this.open) if (entries.push(entry) === count) break;
    return entries;
  }
}
