// Purchases from a seller over HTTP: live readings, periods with their prices, and refunds.

import { sleep } from "../backoff.js";
import type { PaidReading } from "../buy.js";
import type { Bytes } from "../bytes.js";
import { NotFoundError, RefusedError, UsageError } from "../errors.js";
import type { CallOptions } from "../http.js";
import { call } from "../wasm.js";
import { requireSignatures, selectSigned, sortedReadings, toReadings } from "./batches.js";
import { Buyer, requireRegular } from "./buyer.js";
import { type Ledger, fetchDepositMin } from "./channels.js";
import { StreamStores, lockStream } from "./held.js";
import { type Offer, offerId } from "./offers.js";
import { RecordKeeper, liveEnd } from "./record.js";
import type { Ending, PeriodPrice } from "./steps.js";
import { type StoreOptions, Stores } from "./stores.js";
import { type PeriodOptions, toPeriod } from "./times.js";
import { ENDLESS, type KeptChunk, type PurchaseStore, type Range, type Supply } from "./types.js";

export interface TrustOptions extends CallOptions {
  /** The committee that must certify each batch, as for `verify`. Default: the node's genesis. */
  committee?: Bytes;
}

export interface PurchaseOptions extends StoreOptions, TrustOptions, PeriodOptions {
  /** Most that all runs together spend on the offer, in base units. */
  maxSpend: bigint | number | string;
  /**
   * Without a period: the first chunk, or the next new one. Default: where the last run ended, or
   * else all readings of a finished file, or else the next new chunk.
   */
  firstChunk?: number | "next";
  /** Required signer of the readings: the gateway, or the device per batch or per message. */
  level?: "gateway" | "batch" | "message";
  /**
   * Requires that a sensor has signed each reading itself: `"any"`, or its address. A reading whose
   * time is not signed is left out. The signatures that an offer promises are verified in any case.
   */
  sensorSignature?: string;
  /** Most that a dishonest seller can take without a key. Default: the price of one chunk. */
  exposure?: bigint | number | string;
  /** Reports that a deposit is locked, and that the purchase waits for chunks. */
  onLocked?: () => void;
  /** Reports the amount spent on the offer so far. */
  onPaid?: (spent: bigint) => void;
  /** Reports that the seller is offline, or that chunks are missing. Default: `console.warn`. */
  onNote?: (note: string) => void;
  /** Takes the notes about missing chunks, in place of `onNote`. */
  onGap?: (note: string) => void;
}

/** The price of a period. Its first and last chunk can have readings outside of the period. */
export interface Quote {
  readings: number;
  /** Readings that the account has not bought yet, and their price. */
  newReadings: number;
  price: bigint;
  /** Further readings, which only a node that has not pruned their batches can prove. */
  prunedReadings: number;
  spent: bigint;
  /** The least amount that a purchase locks. Its unused part returns. */
  minDeposit?: bigint;
  supply?: Supply;
  /** Set if the sensor has signed only some readings. A chunk shows which after its payment. */
  isPartlySigned?: boolean;
  /** Times of the first and the last reading that the seller has, in any period. */
  earliest?: Date;
  latest?: Date;
}

export interface Bought {
  spent: bigint;
  /** Unused deposit, which `refund` returns. */
  locked: bigint;
  /** Sorted by time. Includes the readings of earlier offers that `purchase` has counted. */
  readings: PaidReading[];
}

export interface Refund {
  amount: bigint;
  /** False if the seller has not answered. The amount then returns within 25 hours. */
  isReturned: boolean;
}

/** Pause between two requests to a seller that is still publishing its file. */
const LOADING_PAUSE_MS = 500;

export async function* purchase(
  ledger: Ledger, offer: Offer | string, options: PurchaseOptions,
): AsyncGenerator<PaidReading, void> {
  const limit = String(toAmount("maxSpend", options?.maxSpend));
  const period = toPeriod(options);
  const { signal, sensorSignature, onNote = console.warn, onGap = onNote } = options;
  const exposure = options.exposure ? toAmount("exposure", options.exposure) : undefined;
  const id = offerId(offer);
  const stores = await Stores.of(ledger, options);
  const keeper = new RecordKeeper(await stores.open(id, "write", signal));
  let lock: PurchaseStore | undefined;
  const beforePayment = async () => lock?.confirm?.();
  try {
    const buyer = new Buyer(ledger, keeper, id, { ...options, exposure, onNote, beforePayment });
    const { seller } = await buyer.listing();
    const { stream } = seller.offer;
    lock = await lockStream(buyer, stores, signal);
    const kept = await StreamStores.find(buyer, stores, id);
    const wanted = period ?? await findStart(buyer, kept, options);
    const held = await kept.hold({ first: typeof wanted === "number" ? wanted : ENDLESS });
    await buyer.reportOmissions(held);
    if (kept.others.length > 0) await keeper.save({});
    if (typeof wanted === "number") {
      for await (const chunk of buyLive(buyer, wanted, limit)) {
        yield* await selectSigned(await toReadings(stream, chunk), sensorSignature, onGap);
      }
      return onNote(`the spending limit is reached: spent ${keeper.spent} of at most ${limit}`);
    }
    const cost = await buyer.reach({ kind: "quote", times: wanted });
    await requireBuyable(cost, limit);
    const readKept = async () => {
      const readings = await sortedReadings(stream, kept.chunks(), wanted);
      if (sensorSignature !== undefined) await requireSignatures(readings, sensorSignature);
      return readings;
    };
    // Nothing more is paid for a period that would be refused.
    if (sensorSignature !== undefined && cost.newReadings > 0) await readKept();
    buyer.demandedTimes = wanted;
    const ending = await buyer.reach({ kind: "period", chunks: cost.chunks, limit: cost.limit });
    if (ending.code === "sensor_signature") {
      await readKept().catch((unmet) => endChannel(buyer).then(() => Promise.reject(unmet)));
    }
    await handleEnding(buyer, ending);
    if (!await endChannel(buyer)) onNote("the rest of the deposit returns within 25 hours");
    for (const gap of await requireDelivered(keeper, cost, held.guard, kept.chunks())) {
      await buyer.reportMissing(gap, "they lie in the period, and this directory lacks them");
    }
    if (cost.bordersGap) {
      buyer.reportGap(
        "readings can be missing at an edge of the period, where the seller lacks chunks");
    }
    yield* await selectSigned(await readKept(), sensorSignature, onGap);
  } finally {
    await Promise.all([lock?.close(), keeper.store.close()]);
  }
}

export async function quote(
  ledger: Ledger, offer: Offer | string, options: StoreOptions & TrustOptions & PeriodOptions,
): Promise<Quote> {
  const times = toPeriod(options) ?? [0, Date.now()];
  const { signal } = options;
  const id = offerId(offer);
  const stores = await Stores.of(ledger, options);
  const keeper = new RecordKeeper(await stores.open(id, "read", signal));
  await keeper.store.close();
  const settings = { ...options, onNote: console.warn, isReadOnly: true };
  const buyer = new Buyer(ledger, keeper, id, settings);
  const stock = await (await buyer.listing()).seller.period({}, signal);
  await (await StreamStores.find(buyer, stores, id)).hold({});
  const cost = await buyer.reach({ kind: "quote", times });
  const span = { earliest: new Date(stock.earliest), latest: new Date(stock.latest) };
  return {
    readings: cost.readings,
    newReadings: cost.newReadings,
    prunedReadings: cost.prunedReadings,
    price: BigInt(cost.price),
    spent: BigInt(cost.spent),
    minDeposit: BigInt(await fetchDepositMin(ledger, signal)),
    supply: stock.supply,
    ...(buyer.isPartlySigned && { isPartlySigned: true }),
    ...(stock.readings > 0 && span),
  };
}

export async function bought(
  ledger: Ledger, offer: Offer | string, options: StoreOptions & PeriodOptions,
): Promise<Bought> {
  const measured = toPeriod(options);
  const id = offerId(offer);
  const stores = await Stores.of(ledger, options);
  const total = { spent: 0n, locked: 0n };
  const names = [];
  let stream: string | undefined;
  for (const name of [id, ...(await stores.subscribedTo(id)).map(({ name }) => name)]) {
    const { store, record, spent, locked } = new RecordKeeper(await stores.open(name, "read"));
    await store.close();
    total.spent += spent;
    total.locked += locked;
    names.push(...record.related ?? [], name);
    stream ??= record.stream;
  }
  const readings = await sortedReadings(stream ?? "", stores.chunks(names), measured);
  return { ...total, readings };
}

export async function refund(
  ledger: Ledger, offer: Offer | string, options: StoreOptions & TrustOptions,
): Promise<Refund> {
  const id = offerId(offer);
  const stores = await Stores.of(ledger, options);
  const total = { amount: 0n, isReturned: true };
  const refundStore = async (name: string) => {
    const keeper = new RecordKeeper(await stores.open(name, "write", options.signal));
    const buyer = new Buyer(ledger, keeper, id, { ...options, onNote: console.warn });
    total.amount += keeper.locked;
    if (!await endChannel(buyer).finally(keeper.store.close)) total.isReturned = false;
  };
  await refundStore(id);
  for (const { name, record: { owner, channel } } of await stores.subscribedTo(id)) {
    if (!owner || !channel) continue;
    // A running subscription counts on its deposit.
    const subscription = await stores.open(owner, "write", options.signal);
    await refundStore(name).finally(subscription.close);
  }
  return total;
}

/**
 * The first live chunk, or the period of a whole file. Asks the seller in each case, so that the
 * call fails for one that does not run.
 */
async function findStart(
  buyer: Buyer, { others }: StreamStores, options: PurchaseOptions,
): Promise<number | Range> {
  if (options.firstChunk === undefined) await buyer.passOutdated();
  const { firstChunk = buyer.keeper.record.position, signal, onNote = console.warn } = options;
  const { seller } = await buyer.listing();
  let stock = await seller.period({}, signal);
  if (firstChunk === "next") return stock.end;
  if (firstChunk !== undefined) {
    if (Number.isSafeInteger(firstChunk) && firstChunk >= 0) return firstChunk;
    throw new UsageError(`invalid firstChunk ${firstChunk}; pass 0 or more, or "next"`);
  }
  if (stock.supply === "loading") onNote("waiting: the seller is still publishing its file");
  while (stock.supply === "loading") {
    await sleep(LOADING_PAUSE_MS, signal);
    stock = await seller.period({}, signal);
  }
  if (stock.supply !== "live") return [0, ENDLESS];
  const earlier = Math.max(...others.map(({ record }) => liveEnd(record) ?? -1));
  if (earlier >= 0 && earlier < stock.end) {
    const cause = `another purchase has stopped there; firstChunk: ${earlier} buys them`;
    await buyer.reportMissing([earlier, stock.end], cause);
  }
  return stock.end;
}

async function* buyLive(buyer: Buyer, from: number, limit: string) {
  await handleEnding(buyer, yield* buyer.run({ kind: "live", from, limit }));
}

async function handleEnding(buyer: Buyer, ending: Ending): Promise<void> {
  if (ending.code !== "locked") return requireRegular(ending);
  await buyer.channels.withdraw();
  const next = "its rest returns within 25 hours; call again to open another one";
  throw new RefusedError(ending.code, `${ending.text}; ${next}`);
}

/** Returns whether the rest of the deposit is back. Fails once for paid chunks that are lost. */
async function endChannel(buyer: Buyer): Promise<boolean> {
  await buyer.fetchKeys();
  const isClosed = await buyer.refund();
  if (!isClosed) await buyer.channels.withdraw();
  const { gaps = [] } = buyer.keeper.record;
  if (gaps.length === 0) return isClosed;
  await buyer.keeper.save({ gaps: undefined });
  const lost = gaps.map(([first, end]) => `${first} to ${end - 1}`).join(", ");
  const cause = `the channel has ended without the keys of the paid chunks ${lost}`;
  throw new RefusedError("cheated", `${cause}; call again to continue without them`);
}

async function requireBuyable(cost: PeriodPrice, limit: string): Promise<void> {
  if (cost.prunedReadings > 0) {
    const cause = `${cost.prunedReadings} readings of the period cannot be bought: this node has ` +
      "pruned their proofs, and the seller has no valid ones; nothing was locked";
    const next = `use an archive node, or begin after ${new Date(cost.prunedUntil).toJSON()}`;
    throw new NotFoundError("not_found", `${cause}; ${next}`);
  }
  if (await call("periodAffords", { cost, limit })) return;
  const cause = `the period costs ${cost.price}, and ${cost.spent} are spent on this offer`;
  const next = `raise maxSpend to ${cost.limit}, or select a shorter period`;
  throw new RefusedError("spending_limit", `${cause}; nothing was locked; ${next}`);
}

/** Returns the chunks within the period that the seller had deleted before its quote. */
async function requireDelivered(
  keeper: RecordKeeper, cost: PeriodPrice, guard: string, chunks: AsyncIterable<KeptChunk>,
): Promise<Range[]> {
  const kept: [number, string, number][] = [];
  for await (const chunk of chunks) kept.push([chunk.sequence, chunk.batch, chunk.readings.length]);
  const unbought = await call("chunkSet", { ranges: cost.chunks, without: keeper.view.bought });
  const { missing, gaps } = await call("periodMissing", { cost, guard, kept });
  if (missing === 0) return gaps;
  if (unbought.length > 0) {
    throw new RefusedError("refused", "the period costs more than its quote; call again");
  }
  const cause = `${missing} readings of the period are neither kept nor for sale again`;
  throw new NotFoundError("not_found", `${cause}; bought() has the kept ones`);
}

export function toAmount(name: string, amount: bigint | number | string | undefined): bigint {
  const isExact = typeof amount !== "number" || Number.isSafeInteger(amount);
  const digits = String(amount).trim();
  if (isExact && /^[1-9]\d*$/.test(digits) && BigInt(digits) < 2n ** 64n) return BigInt(digits);
  throw new UsageError(`invalid ${name} ${digits}; pass whole base units above 0`);
}
