// Subscription: buys the streams of one seller, as the planner of the WebAssembly decides.
//
// Invariants: no payment leaves after the end of the stored month. Each task has at most one chunk
// that waits for the program, so a program that stops reading stops buying.

import { sleep } from "../backoff.js";
import type { PaidReading } from "../buy.js";
import { UsageError, WeftError, hasCode, isTransient } from "../errors.js";
import { call } from "../wasm.js";
import { selectSigned, toReadings } from "./batches.js";
import { fetchCurrency } from "./currency.js";
import { type Ledger, fetchDepositMin } from "./channels.js";
import { listOffers, toTerms } from "./offers.js";
import { type PurchaseOptions, type TrustOptions, toAmount } from "./purchase.js";
import { fundsOf } from "./record.js";
import type { Listed, OfferTask, PlannerInput } from "./steps.js";
import { EMPTY_RECORD, type StoreOptions, Stores } from "./stores.js";
import { SubscribedOffer, type SubscriptionContext } from "./subscribed-offer.js";
import { toTime } from "./times.js";
import type { BudgetMonth, KeptChunk, PurchaseStore } from "./types.js";

export interface SubscribeOptions
  extends StoreOptions, TrustOptions, Pick<PurchaseOptions, "level" | "sensorSignature" | "onNote"> {
  /** Address of the seller. */
  seller: string;
  /** Most that the payments of a calendar month in UTC and all deposits take together. */
  budget: bigint | number | string;
  /** Highest price of one `per`. A stream with a higher price waits for a lower one. */
  maxPrice: bigint | number | string;
  /** Unit of `maxPrice`, as in offers. Default: `"reading"`. */
  per?: string;
  /** Time of the first wanted reading, as for `purchase`. Default: now. Later runs continue. */
  since?: Date | number | string;
  /** Whether the end of the loop returns all deposits. Otherwise they serve the next run. */
  refund?: boolean;
}

interface Delivery { stream: string; chunk: KeptChunk; finish(isTaken: boolean): void }

/** Time between two lists of the offers. */
const LIST_MS = 10_000;

/** Longest time between two plans. */
const PLAN_MS = 1_000;

/** A browser opens six connections to a seller with HTTP/1.1, and each purchase holds one. */
const BROWSER_STREAMS_MAX = 5;

/** Errors that no retry repairs, or whose loss each retry could repeat. */
const FATAL_CODES = [
  "cheated", "sensor_signature", "invalid_proof", "usage", "directory_locked", "other_records",
  "failed",
];

export async function* subscribe(
  ledger: Ledger, pattern: string, options: SubscribeOptions,
): AsyncGenerator<PaidReading, void> {
  if (!pattern || !options?.seller) {
    throw new UsageError("subscribe needs a pattern and a seller; offers() shows both");
  }
  const stores = await Stores.of(ledger, options);
  const seller = options.seller.trim().toLowerCase();
  const name = await call("plannerStore", `${stores.genesis} ${seller} ${pattern}`);
  const store = await stores.open(name, "write", options.signal);
  try {
    yield* new Subscription({ ledger, stores, name }, store, pattern, { ...options, seller }).run();
  } finally {
    await store.close();
  }
}

class Subscription {
  private readonly context: SubscriptionContext;
  private readonly offers = new Map<string, SubscribedOffer>();
  private readonly tasks = new Map<string, { stop: AbortController; done: Promise<void> }>();
  private readonly inputs: PlannerInput[] = [];
  private readonly deliveries: Delivery[] = [];
  private month?: BudgetMonth;
  private currency = "base units";
  private failure?: unknown;
  private isEnding = false;
  private wake = () => {};

  constructor(
    place: Pick<SubscriptionContext, "ledger" | "stores" | "name">,
    private readonly store: PurchaseStore,
    private readonly pattern: string,
    private readonly options: SubscribeOptions,
  ) {
    const { committee, level, sensorSignature, onNote = console.warn } = options;
    const stored = store.record?.subscription;
    const beforePayment = () => this.awaitMonth();
    const since = toTime("since", options.since ?? "now", Date.now());
    // A later start passes, because "7d" means another time in each run.
    if (stored && options.since !== undefined && since < stored.since) {
      const cause = `this subscription begins at ${new Date(stored.since).toJSON()}, not earlier`;
      throw new UsageError(`${cause}; omit since, and buy the earlier period with purchase()`);
    }
    this.month = stored?.month;
    this.context = {
      ...place,
      since: stored?.since ?? since,
      listed: [],
      options: { committee, level, sensorSignature, onNote, beforePayment, limitsDeposit: true },
      deliver: (stream, chunk) => this.enqueue(stream, chunk),
      onChange: ({ id, record }) => this.tell({ kind: "funds", offer: id, ...fundsOf(record) }),
    };
  }

  async *run(): AsyncGenerator<PaidReading, void> {
    const handle = await this.startPlanner();
    try {
      this.spawn("earlier runs", async () => {
        for (const offer of this.offers.values()) await offer.catchUp();
      });
      while (this.tasks.size > 0) yield* this.yieldNext();
      for (let listed = performance.now(); ;) {
        this.throwIfEnded();
        if (performance.now() - listed > LIST_MS) {
          await this.listAgain();
          listed = performance.now();
        }
        await this.plan(handle);
        yield* this.yieldNext();
      }
    } finally {
      await this.end(handle).finally(() => call("plannerEnd", handle));
    }
  }

  private async startPlanner(): Promise<number> {
    const { context, options, month } = this;
    const budget = String(toAmount("budget", options.budget));
    const maxPrice = String(toAmount("maxPrice", options.maxPrice));
    const bought = [];
    for (const { name, record } of await context.stores.list()) {
      if (record.owner === context.name && record.terms) {
        this.add(new SubscribedOffer(context, record.terms.id, name, record));
        bought.push({ terms: record.terms, ...fundsOf(record) });
      }
    }
    const { name } = await fetchCurrency(context.ledger.nodes, options.signal);
    this.currency = name ?? this.currency;
    const listed = await this.list();
    if (listed.offers.length === 0) {
      context.options.onNote(`waiting: the seller has no offer for ${this.pattern}`);
    }
    if (listed.offers.length > BROWSER_STREAMS_MAX && "indexedDB" in globalThis) {
      const cause = `a browser can stall with more than ${BROWSER_STREAMS_MAX} streams`;
      context.options.onNote(`${cause}; use Node.js, or a seller behind a proxy with HTTP/2`);
    }
    const per = options.per ?? "reading";
    return call("plannerStart", { budget, maxPrice, per, month, bought, listed });
  }

  private async list(): Promise<Listed> {
    const { context: { ledger }, options: { seller, signal }, pattern } = this;
    const offers = await listOffers(ledger.nodes, { pattern, seller }, signal);
    const depositMin = await fetchDepositMin(ledger, signal);
    this.context.listed = offers.map(toTerms);
    return { offers: this.context.listed, depositMin };
  }

  private async listAgain(): Promise<void> {
    try {
      this.tell({ kind: "offers", ...await this.list() });
    } catch (error) {
      if (!isTransient(error)) throw error;
      this.context.options.onNote(`waiting: ${error.message}`);
    }
  }

  /** Passes the inputs to the planner, and starts its actions. Returns whether it has ended. */
  private async plan(handle: number): Promise<boolean> {
    const { currency } = this;
    const request = { handle, currency, now: Date.now(), inputs: this.inputs.splice(0) };
    const { actions, hasEnded } = await call("plannerStep", request);
    for (const action of actions) {
      if (action.kind === "store") await this.storeMonth(action.month);
      else if (action.kind === "report") this.context.options.onNote(action.text);
      else if (action.kind === "stop") this.tasks.get(action.offer)?.stop.abort();
      else await this.start(action);
    }
    return hasEnded;
  }

  private async storeMonth(month: BudgetMonth): Promise<void> {
    await this.store.save({ ...EMPTY_RECORD, subscription: { since: this.context.since, month } });
    this.month = month;
  }

  private async awaitMonth(): Promise<void> {
    while (Date.now() >= (this.month?.end ?? 0) && !this.isEnding) await sleep(PLAN_MS);
  }

  private add(offer: SubscribedOffer): SubscribedOffer {
    this.offers.set(offer.id, offer);
    return offer;
  }

  private async start(task: OfferTask): Promise<void> {
    const { context } = this;
    const name = await call("plannerStore", `${context.name} ${task.offer}`);
    const offer = this.offers.get(task.offer)
      ?? this.add(new SubscribedOffer(context, task.offer, name, EMPTY_RECORD));
    const state = () => ({ offer: offer.id, ...fundsOf(offer.record) });
    this.spawn(offer.id, async (signal) => {
      try {
        const backlog = await offer.perform(task, signal);
        this.tell({ kind: "done", backlog, ...state() });
      } catch (error) {
        if (error instanceof WeftError && hasCode(error, "repeated_readings")) {
          this.tell({ kind: "repeated", ...state() });
          return context.options.onNote(`${JSON.stringify(offer.record.stream)}: ${error.message}`);
        }
        this.tell({ kind: signal.aborted ? "done" : "failed", ...state() });
        if (signal.aborted) return;
        if (!(error instanceof WeftError) || hasCode(error, ...FATAL_CODES)) throw error;
        context.options.onNote(`waiting: offer ${offer.id}: ${error.message}`);
      }
    });
  }

  /** Runs `work` beside the loop. Its error ends the subscription. */
  private spawn(key: string, work: (signal: AbortSignal) => Promise<void>): void {
    const stop = new AbortController();
    const done = work(stop.signal).catch((error) => void (this.failure ??= error)).finally(() => {
      if (this.tasks.get(key)?.stop === stop) this.tasks.delete(key);
      this.wake();
    });
    this.tasks.set(key, { stop, done });
  }

  /** Only the newest funds of an offer count, so a slow program fills no queue. */
  private tell(input: PlannerInput): void {
    const at = this.inputs.findIndex((earlier) =>
      earlier.kind === "funds" && input.kind === "funds" && earlier.offer === input.offer);
    if (at < 0) this.inputs.push(input);
    else this.inputs[at] = input;
  }

  private async enqueue(stream: string, chunk: KeptChunk): Promise<boolean> {
    if (this.isEnding) return false;
    return new Promise((finish) => {
      this.deliveries.push({ stream, chunk, finish });
      this.wake();
    });
  }

  /** Yields the readings of the chunks that wait, or else waits for a change. */
  private async *yieldNext(): AsyncGenerator<PaidReading, void> {
    if (this.deliveries.length === 0) await this.pause();
    for (const { stream, chunk, finish } of [...this.deliveries]) {
      this.throwIfEnded();
      const { sensorSignature, onNote } = this.context.options;
      yield* await selectSigned(await toReadings(stream, chunk), sensorSignature, onNote);
      this.deliveries.shift();
      finish(true);
    }
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, PLAN_MS);
      this.wake = () => resolve(clearTimeout(timer));
    });
  }

  private throwIfEnded(): void {
    this.options.signal?.throwIfAborted();
    if (this.failure) throw this.failure;
  }

  private async end(handle: number): Promise<void> {
    this.isEnding = true;
    for (const { finish } of this.deliveries.splice(0)) finish(false);
    await this.stopTasks();
    if (!this.options.refund) return;
    this.tell({ kind: "close" });
    try {
      while (!await this.plan(handle) && this.tasks.size + this.inputs.length > 0) {
        await this.pause();
      }
    } finally {
      await this.stopTasks();
    }
    for (const { record } of this.offers.values()) {
      const note = `the deposit for ${JSON.stringify(record.stream)} returns within 25 hours`;
      if (record.channel) this.context.options.onNote(note);
    }
  }

  private async stopTasks(): Promise<void> {
    const running = [...this.tasks.values()];
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ done }) => done));
  }
}
