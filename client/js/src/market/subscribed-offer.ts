// One offer of a subscription: its probes, purchases and refunds, each with the offer's own store.
//
// Invariant: the program gets each kept chunk in order, also one that a refund has fetched. Only a
// chunk whose readings the program did not finish is repeated.

import { RefusedError, hasCode } from "../errors.js";
import { Buyer, type BuyerOptions, requireRegular, unlessEnded } from "./buyer.js";
import type { Ledger } from "./channels.js";
import { StreamStores, lockStream } from "./held.js";
import { RecordKeeper, liveEnd, toRange } from "./record.js";
import type { Backlog, Ending, Held, OfferTask, Subscribed } from "./steps.js";
import type { Stores } from "./stores.js";
import {
  ENDLESS, type KeptChunk, type OfferTerms, type PurchaseRecord, type PurchaseStore,
} from "./types.js";

/** The part of a subscription that its offers share. */
export interface SubscriptionContext {
  ledger: Ledger;
  stores: Stores;
  /** Name of the subscription's store. */
  name: string;
  /** Time of the first wanted reading. */
  since: number;
  /** The terms of the offers in the last list. */
  listed: OfferTerms[];
  options: BuyerOptions;
  /** Passes a chunk to the program. Returns whether the program has taken all of its readings. */
  deliver(stream: string, chunk: KeptChunk): Promise<boolean>;
  onChange(offer: SubscribedOffer): void;
}

export class SubscribedOffer {
  /** The lock of the stream, during a purchase. */
  private lock?: PurchaseStore;
  /** The position at which a probe has looked for a gap at the end of the stream. */
  private probed?: number;

  constructor(
    private readonly context: SubscriptionContext,
    readonly id: string,
    readonly name: string,
    public record: PurchaseRecord,
  ) {}

  /** Performs a task of the planner. A probe returns the backlog, if there is one. */
  perform(task: OfferTask, signal: AbortSignal): Promise<Backlog | undefined> {
    return this.withKeeper(task.kind === "probe" ? "read" : "write", async (keeper) => {
      const { ledger, listed, options, since: subscribedSince } = this.context;
      const onNote = (note: string) =>
        options.onNote(`${JSON.stringify(keeper.record.stream)}: ${note}`);
      const beforePayment = async () => {
        await options.beforePayment?.();
        await this.lock?.confirm?.().catch(waitForStream);
      };
      const terms = listed.find(({ id }) => id === this.id);
      const settings = { ...options, terms, subscribedSince, beforePayment, onNote, signal };
      const buyer = new Buyer(ledger, keeper, this.id, settings);
      if (task.kind === "probe") return this.probe(buyer, signal);
      await this.deliverKept(keeper);
      if (task.kind === "buy") await this.buy(buyer, task.limit, signal).catch(unlessEnded);
      else await refund(buyer);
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
    const { record } = buyer.keeper;
    // Probes repeat, so an offer with a position reads no chunks.
    const isNew = record.position === undefined;
    const from = isNew ? (await this.hold(buyer)).start : positionOf(record);
    const { first, ticks } = await seller.period({ chunks: [from, ENDLESS] }, signal);
    if (ticks === 0) {
      const isErased = this.probed !== from && (await seller.proof(from, signal)).proof;
      this.probed = from;
      // A purchase reports such a gap, although it has nothing to buy.
      return isErased ? { firstTicks: 1, ticks: 1 } : undefined;
    }
    const next = await seller.period({ chunks: [first, first + 1] }, signal);
    return { firstTicks: next.ticks, ticks };
  }

  private async buy(buyer: Buyer, limit: string, signal: AbortSignal): Promise<void> {
    async function* chunks(from: number) {
      const ending: Ending = yield* buyer.run({ kind: "live", from, limit });
      requireRegular(ending);
    }
    const lock = await lockStream(buyer, this.context.stores, signal).catch(waitForStream);
    this.lock = lock;
    try {
      await buyer.passOutdated();
      const held = await this.hold(buyer);
      if (held.waiting) throw new RefusedError("refused", held.waiting);
      await buyer.reportOmissions(held);
      for await (const chunk of chunks(held.start)) {
        if (!await this.deliver(buyer.keeper, chunk)) return;
      }
    } finally {
      this.lock = undefined;
      await lock.close();
    }
  }

  /** Finds the held chunks and the first one to buy, and stages this offer as the latest one. */
  private async hold(buyer: Buyer): Promise<Held> {
    const { stores, name, since } = this.context;
    const stream = await StreamStores.find(buyer, stores, this.name);
    const own = buyer.keeper.record;
    const others = stream.others.map(({ record }) => record);
    const ranked = [...others, own]
      .filter(({ owner, position }) => owner === name && position !== undefined)
      .sort((one, other) => (one.rank ?? 0) - (other.rank ?? 0));
    const latest = ranked.at(-1);
    let subscribed: Subscribed = { kind: "since", since };
    if (latest === own) {
      subscribed = { kind: "at", next: positionOf(own) };
    } else if (latest) {
      const missing = [...latest.gaps ?? [], ...latest.channel?.counter.unkeyed.map(toRange) ?? []];
      const kept = ranked.filter((it) => it !== own).map((it) => others.indexOf(it));
      const index = others.indexOf(latest);
      const place = { next: liveEnd(latest) ?? 0, isOutdated: latest.isOutdated ?? false };
      subscribed = { kind: "after", since, ...place, missing, index, kept };
      buyer.keeper.stage({ rank: (latest.rank ?? 0) + 1 });
    }
    return stream.hold({ subscribed }, since);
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

/** Closes no channel over a key that can still arrive. Fails for a seller that has cheated. */
async function refund(buyer: Buyer): Promise<void> {
  const ending = await buyer.fetchKeys();
  if (!ending) return;
  requireRegular(ending);
  await buyer.refund();
}

/** Another purchase of the stream delays a subscription, and does not end it. */
function waitForStream(error: unknown): never {
  if (!hasCode(error, "directory_locked")) throw error;
  throw new RefusedError("locked", "another purchase buys this stream into the same directory");
}

/** Whether a paid chunk has not reached the program. */
function isBehind({ bought, yielded = 0 }: PurchaseRecord): boolean {
  return bought.some(([, end]) => end > yielded);
}

function positionOf({ position = 0, yielded = 0 }: PurchaseRecord): number {
  return Math.max(position, yielded);
}
