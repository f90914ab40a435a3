// Record of a purchase: each change of its payments, chunks and bill, as one durable write.
//
// Invariant: each paid chunk is without its key in one stored counter.

import { sleep } from "../backoff.js";
import { call } from "../wasm.js";
import type { BillEntry, Funds } from "./steps.js";
import { EMPTY_RECORD } from "./stores.js";
import type {
  Channel, Counter, KeptChunk, PaidChunk, PurchaseRecord, PurchaseStore, Range,
} from "./types.js";

export class RecordKeeper {
  record: PurchaseRecord;
  /** Whether the counter moves the position of the live purchase. */
  isLive = false;
  /** Chunks that this run does not buy: those of other stores, and those that it has given up. */
  private excluded: Range[] = [];

  constructor(readonly store: PurchaseStore, private readonly onChange?: () => void) {
    this.record = store.record ?? EMPTY_RECORD;
  }

  /** The amount that all channels have paid. */
  get spent(): bigint {
    const { spent, channel } = this.record;
    return BigInt(spent) + BigInt(channel?.price ?? 0) * BigInt(channel?.counter.paid ?? 0);
  }

  /** The part of the deposit that has paid nothing. */
  get locked(): bigint {
    return BigInt(this.record.channel?.deposit ?? 0) + BigInt(this.record.spent) - this.spent;
  }

  /** The channel, for a step that the machine plans only with one. */
  get channel(): Channel {
    if (!this.record.channel) throw new Error("the purchase has no channel");
    return this.record.channel;
  }

  /** The record as the machine sees it. */
  get view(): PurchaseRecord {
    return { ...this.record, bought: [...this.record.bought, ...this.excluded] };
  }

  async exclude(chunks: Range[]): Promise<void> {
    this.excluded = await call("chunkSet", { ranges: [...this.excluded, ...chunks] });
  }

  /** Changes the record with its next write. */
  stage(change: Partial<PurchaseRecord>): void {
    this.record = { ...this.record, ...change };
  }

  async save(change: Partial<PurchaseRecord>): Promise<void> {
    const record = { ...this.record, ...change };
    await this.store.save(record);
    this.record = record;
    this.onChange?.();
  }

  async saveCounter(counter: Counter, change: Partial<PurchaseRecord> = {}): Promise<void> {
    const ranges = [...this.record.bought, ...counter.unkeyed.map(toRange)];
    // A payment that is taken back has not bought its chunk.
    const released = this.channel.counter.unkeyed.filter((it) => it.sequence >= counter.next);
    await this.save({
      ...change,
      bought: await call("chunkSet", { ranges, without: released.map(toRange) }),
      position: this.isLive ? firstLacking(counter) : this.record.position,
      channel: { ...await this.tallied([["paid", counter]]), counter },
    });
  }

  /** Dates the payments above an index anew, because the seller sees them only now. */
  async saveResent(above: number): Promise<void> {
    await this.save({ channel: await this.tallied([["resent", above]]) });
  }

  async keep(chunk: KeptChunk): Promise<void> {
    await this.store.keep(chunk);
    const paid = this.channel.counter.unkeyed.filter(({ batch }) => batch === chunk.batch);
    this.stage({ channel: await this.tallied(paid.map(toDelivery)) });
  }

  /** Gives up the chunks below `to`. A later run may buy the unpaid ones, as at another node. */
  async skip(to: number): Promise<void> {
    const arrived = await this.findArrived();
    const { counter, gap } = await call("channelSkip", { counter: this.channel.counter, to });
    await this.exclude([gap]);
    await this.saveCounter(counter, { gaps: await this.gapsWith(gap, arrived) });
  }

  /** As `skip`, and passes `chunk` too, because another store has it. */
  async pass(chunk: number): Promise<void> {
    await this.skip(chunk);
    await this.exclude([[chunk, chunk + 1]]);
  }

  /** Forgets the channel. `claimed` is its final claim, if the node knows that. */
  async settle(claimed: number | undefined): Promise<void> {
    const arrived = await this.findArrived();
    const { counter, price, tally } = await this.tallied([["ended", claimed]]);
    const { spent, bought, terms, bill = [], billed = "0" } = this.record;
    const isPerChunk = terms?.unit === "chunk";
    const { ticks, gap, isOutdated } =
      await call("channelSettle", { counter, claimed, isPerChunk });
    const free = counter.unkeyed.filter((it) => it.sequence >= gap[1] && !arrived.includes(it));
    const amount = BigInt(price) * BigInt(ticks);
    await this.save({
      spent: String(BigInt(spent) + amount),
      bought: await call("chunkSet", { ranges: [...bought, gap], without: free.map(toRange) }),
      gaps: await this.gapsWith(gap, arrived),
      bill: await call("billSum", { lines: bill, tallies: tally ? [tally] : [] }),
      billed: tally ? String(BigInt(billed) + amount) : billed,
      isOutdated: isOutdated || this.record.isOutdated,
      channel: undefined,
    });
  }

  /** Finds the kept chunks that the counter has not confirmed, and stages their delivery. */
  async findArrived(): Promise<PaidChunk[]> {
    const { unkeyed } = this.channel.counter;
    const arrived = [];
    if (unkeyed.length > 0) {
      for await (const { batch } of this.store.chunks()) {
        arrived.push(...unkeyed.filter((paid) => paid.batch === batch));
      }
    }
    this.stage({ channel: await this.tallied(arrived.map(toDelivery)) });
    return arrived;
  }

  /** The channel with further entries in its tally. */
  async tallied(entries: BillEntry[]): Promise<Channel> {
    const { tally, claimed = 0 } = this.channel;
    if (!tally) return this.channel;
    const all: BillEntry[] = [["claimed", claimed], ...entries];
    const changed = await call("billApply", { tally, entries: all, now: Date.now() });
    return { ...this.channel, tally: changed };
  }

  private gapsWith(gap: Range, arrived: PaidChunk[]): Promise<Range[]> {
    const ranges = [...this.record.gaps ?? [], gap];
    return call("chunkSet", { ranges, without: arrived.map(toRange) });
  }
}

/** Waits at the turn of a month, so that both sides bill the next payment in the same one. */
export async function passTurnOfMonth(signal?: AbortSignal): Promise<void> {
  const delayMs = await call("billDelay", Date.now());
  if (delayMs > 0) await sleep(delayMs, signal);
}

/** The final payments of a record, and the rest of its deposit. */
export function fundsOf({ spent, channel, yielded = 0 }: PurchaseRecord): Funds {
  if (!channel) return { spent, locked: "0", exposed: "0" };
  const open = channel.counter.unkeyed.find(({ sequence }) => sequence >= yielded);
  const ticks = open ? open.index - open.ticks : channel.counter.paid;
  const paid = BigInt(channel.price) * BigInt(ticks);
  const highest = Math.max(channel.counter.paid, channel.counter.released ?? 0);
  return {
    spent: String(BigInt(spent) + paid),
    locked: String(BigInt(channel.deposit) - paid),
    exposed: String(BigInt(channel.price) * BigInt(highest - ticks)),
  };
}

/** The first chunk after the position that is not paid. */
export function liveEnd({ position, bought }: PurchaseRecord): number | undefined {
  if (position === undefined) return undefined;
  return bought.find(([first, end]) => first <= position && position < end)?.[1] ?? position;
}

export function toRange({ sequence }: { sequence: number }): Range {
  return [sequence, sequence + 1];
}

function toDelivery(chunk: PaidChunk): BillEntry {
  return ["delivered", chunk];
}

/** The first chunk whose readings have not arrived. */
function firstLacking({ next, unkeyed }: Counter): number {
  return Math.min(next, ...unkeyed.map(({ sequence }) => sequence));
}
