// One offer of a subscription: its probes, purchases and refunds, each with the offer's own store.
//
// Invariant: the program gets each kept chunk in order, also one that a refund has fetched. Only a
// chunk whose readings the program did not finish is repeated.

import { Buyer, type BuyerOptions, requireRegular, unlessEnded } from "./buyer.js";
import type { Ledger } from "./channels.js";
import { holdChunks } from "./held.js";
import { RecordKeeper } from "./record.js";
import type { Backlog, Ending, OfferTask } from "./steps.js";
import type { Stores } from "./stores.js";
import { ENDLESS, type KeptChunk, type PurchaseRecord, type StoredRecord } from "./types.js";

/** The part of a subscription that its offers share. */
export interface SubscriptionContext {
  ledger: Ledger;
  stores: Stores;
  /** Name of the subscription's store. */
  name: string;
  /** Time of the first wanted reading. */
  since: number;
  /** All stores of the account, among them each `SubscribedOffer`. */
  known: StoredRecord[];
  options: BuyerOptions;
  /** Passes a chunk to the program. Returns whether the program has taken all of its readings. */
  deliver(stream: string, chunk: KeptChunk): Promise<boolean>;
  onChange(offer: SubscribedOffer): void;
}

export class SubscribedOffer implements StoredRecord {
  constructor(
    private readonly context: SubscriptionContext,
    readonly id: string,
    readonly name: string,
    public record: PurchaseRecord,
  ) {}

  /** Performs a task of the planner. A probe returns the backlog, if there is one. */
  perform(task: OfferTask, signal: AbortSignal): Promise<Backlog | undefined> {
    return this.withKeeper(task.kind === "probe" ? "read" : "write", async (keeper) => {
      const { ledger, options } = this.context;
      const onNote = (note: string) =>
        options.onNote(`${JSON.stringify(keeper.record.stream)}: ${note}`);
      const buyer = new Buyer(ledger, keeper, this.id, { ...options, onNote, signal });
      if (task.kind === "probe") return this.probe(buyer, signal);
      await this.deliverKept(keeper);
      if (task.kind === "buy") await this.buy(buyer, task.limit, signal).catch(unlessEnded);
      else await buyer.refund();
      await buyer.reportGaps();
      await this.deliverKept(keeper);
      return undefined;
    });
  }

  /** Delivers the chunks that an earlier run has kept and not delivered. */
  async catchUp(): Promise<void> {
    if (isBehind(this.record)) await this.withKeeper("write", (keeper) => this.deliverKept(keeper));
  }

  private async withKeeper<T>(access: "read" | "write", work: (it: RecordKeeper) => Promise<T>) {
    const store = await this.context.stores.open(this.name, access);
    const keeper: RecordKeeper = new RecordKeeper(store, () => {
      this.record = keeper.record;
      this.context.onChange(this);
    });
    keeper.stage({ owner: this.context.name });
    return work(keeper).finally(store.close);
  }

  private async probe(buyer: Buyer, signal: AbortSignal): Promise<Backlog | undefined> {
    const { seller } = await buyer.listing();
    const from = await this.start(buyer, signal);
    const { first, ticks } = await seller.period({ chunks: [from, ENDLESS] }, signal);
    if (ticks === 0) return undefined;
    const next = await seller.period({ chunks: [first, first + 1] }, signal);
    return { firstTicks: next.ticks, ticks };
  }

  private async buy(buyer: Buyer, limit: string, signal: AbortSignal): Promise<void> {
    const from = await this.start(buyer, signal);
    async function* chunks() {
      const ending: Ending = yield* buyer.run({ kind: "live", from, limit });
      requireRegular(ending);
    }
    for await (const chunk of chunks()) {
      if (!await this.deliver(buyer.keeper, chunk)) return;
    }
  }

  /** The first chunk to buy: after those of the stream's earlier offers, or else by time. */
  private async start(buyer: Buyer, signal: AbortSignal): Promise<number> {
    const { stores, known, name, since } = this.context;
    const related = await holdChunks(buyer, stores, known.filter((other) => other !== this));
    if (buyer.keeper.record.position !== undefined) return positionOf(buyer.keeper.record);
    const { seller } = await buyer.listing();
    const { end } = await seller.period({}, signal);
    const earlier = related.map(({ record }) => record)
      .filter(({ owner, position }) => owner === name && position !== undefined && position <= end);
    if (earlier.length > 0) return Math.max(...earlier.map(positionOf));
    const run = await seller.period({ times: [since, ENDLESS] }, signal);
    return run.first < run.end ? run.first : end;
  }

  private async deliverKept(keeper: RecordKeeper): Promise<void> {
    if (!isBehind(keeper.record)) return;
    for await (const chunk of keeper.store.chunks()) {
      if (!await this.deliver(keeper, chunk)) return;
    }
  }

  private async deliver(keeper: RecordKeeper, chunk: KeptChunk): Promise<boolean> {
    const { stream = "", yielded = 0 } = keeper.record;
    if (chunk.sequence < yielded) return true;
    if (!await this.context.deliver(stream, chunk)) return false;
    await keeper.save({ yielded: chunk.sequence + 1 });
    return true;
  }
}

/** Whether a paid chunk has not reached the program. */
function isBehind({ bought, yielded = 0 }: PurchaseRecord): boolean {
  return bought.some(([, end]) => end > yielded);
}

function positionOf({ position = 0, yielded = 0 }: PurchaseRecord): number {
  return Math.max(position, yielded);
}
