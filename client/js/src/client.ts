// Client: the calls of a program, for one network and one key.

import type { Account } from "./api.js";
import { type BuyOptions, type PaidReading, buy } from "./buy.js";
import {
  type PostManyOptions, type PostOptions, type Value, draftBatches, draftReading,
} from "./draft.js";
import { UsageError } from "./errors.js";
import { type FollowOptions, follow } from "./follow.js";
import type { CallOptions } from "./http.js";
import { Key } from "./key.js";
import { fetchSample } from "./market/batches.js";
import { type Bill, type BillOptions, bill } from "./market/bill.js";
import type { Ledger } from "./market/channels.js";
import { type Currency, fetchCurrency } from "./market/currency.js";
import {
  type PaymentProof, type PaymentProofOptions, accountToken, paymentProofs,
} from "./market/customer.js";
import { type Offer, type OfferOptions, fetchOffer, searchOffers } from "./market/offers.js";
import {
  type Bought, type PurchaseOptions, type Quote, type Refund, type TrustOptions,
  bought, purchase, quote, refund,
} from "./market/purchase.js";
import type { StoreOptions } from "./market/stores.js";
import { type SubscribeOptions, subscribe } from "./market/subscription.js";
import type { PeriodOptions } from "./market/times.js";
import { type NameOptions, type Selection, select } from "./names.js";
import { Nodes } from "./nodes.js";
import { Payments, type SendOptions, type Sent } from "./payments.js";
import { platform } from "./platform.js";
import { Poster } from "./poster.js";
import { type ReadOptions, type Stream, listStreams, scan } from "./query.js";
import { type RangeOptions, fetchRange } from "./range.js";
import { ReadingOutcomes } from "./reading-outcomes.js";
import type { FollowedReading, Reading } from "./reading.js";
import { type Series, type SeriesOptions, fetchSeries } from "./series.js";
import { type Statement, type StatementOptions, fetchStatement } from "./statement.js";
import { type Applied, type Posted, Submitter } from "./submitter.js";
import { addUnsupported } from "./unsupported.js";
import { type ProofOptions, fetchProof } from "./verify.js";

export interface ClientOptions {
  /** A key, or the path of a key file. Default: `WEFT_KEY`, or the default file of `weft`. */
  key?: Key | string;
  /** Reader token. Default: `WEFT_TOKEN`. */
  token?: string;
  /** Time after which no further retry begins. Default 30,000. */
  retryMs?: number;
  /**
   * Time in ms from a signature until a payment without an outcome is reported as open; also the
   * limit of `wait` and `flush`. Default: as long as the retries last, and 60,000 for `flush`.
   */
  timeout?: number;
}

const DEFAULT_NODES = "127.0.0.1:14265,127.0.0.1:4811";

/** Client of one network. A client holds no lock between calls, and needs no closing. */
export class Client {
  static {
    addUnsupported(this.prototype);
  }

  private readonly nodes: Nodes;
  private readonly poster: Poster;
  private readonly isKeyNamed: boolean;
  private readonly payments: Payments;
  private readonly outcomes: ReadingOutcomes;
  private readonly ledger: Ledger;

  /** @param nodes Addresses, tried in order. Default: `WEFT_NODE`, or a node on this machine. */
  constructor(nodes?: string | URL | readonly (string | URL)[], options: ClientOptions = {}) {
    const { key, token = platform.variable("WEFT_TOKEN"), retryMs = 30_000, timeout } = options;
    if (!(retryMs >= 0)) throw new UsageError(`invalid retryMs ${retryMs}; pass 0 or more`);
    if (!((timeout ?? 0) >= 0)) throw new UsageError(`invalid timeout ${timeout}; pass 0 or more`);
    const addresses = String(nodes ?? platform.variable("WEFT_NODE") ?? DEFAULT_NODES);
    this.nodes = new Nodes(addresses, token, retryMs);
    this.isKeyNamed = key !== undefined;
    const submitter = new Submitter(
      this.nodes,
      (signal) => this.poster.address(signal),
      (signal) => this.poster.supplyKey(signal),
    );
    let opened: Key | undefined;
    const open = async () => (opened ??= key instanceof Key ? key : await platform.openKey(key));
    this.outcomes = new ReadingOutcomes(this.nodes, timeout);
    this.poster = new Poster(this.nodes, submitter, this.outcomes, open);
    const callStores = async () => {
      if (!this.hasKey()) return [];
      return [(await open()).calls, platform.userCalls()].filter((store) => store !== undefined);
    };
    this.payments = new Payments(this.nodes, submitter, this.poster, callStores, timeout);
    this.ledger = { nodes: this.nodes, poster: this.poster, submitter };
  }

  /** Returns the address of the key's account. */
  address({ signal }: CallOptions = {}): Promise<string> {
    return this.poster.address(signal);
  }

  /** Returns the balance of an account in base units. Default: the key's account. */
  async balance(address?: string, { signal }: CallOptions = {}): Promise<bigint> {
    const path = `/v1/accounts/${encodeURIComponent(address ?? await this.address({ signal }))}`;
    return BigInt((await this.nodes.json<Account>({ path, signal })).balance);
  }

  /** Returns once a node has the reading on disk. Concurrent calls share requests, in order. */
  async post(stream: string, value: Value, options: PostOptions = {}): Promise<Posted> {
    return this.poster.post(await draftReading(stream, value, options), { ...options, stream });
  }

  /** Posts values in order. One invalid value refuses all; other errors can leave a first part. */
  async postMany(
    stream: string, values: Iterable<Value> & object, options: PostManyOptions = {},
  ): Promise<Posted[]> {
    if (typeof values === "string") throw new UsageError("postMany takes a list; use post()");
    const drafts = [];
    for (const value of values) drafts.push(await draftReading(stream, value, options));
    const target = { ...options, stream };
    if (!options.batch) return this.poster.postAll(drafts, target);
    const batches = await draftBatches(stream, drafts);
    const posted = await this.poster.postAll(batches.map(({ draft }) => draft), target);
    return posted.flatMap((one, at) => Array<Posted>(batches[at]?.count ?? 1).fill(one));
  }

  /**
   * Waits until all acknowledged readings of this client took effect. Throws a `RefusedError` for a
   * refused reading, of which later posts only warn, and a `PendingError` for an open one.
   */
  flush({ signal }: CallOptions = {}): Promise<void> {
    return this.outcomes.wait(signal);
  }

  /**
   * Pays base units to an address, and returns once the payment took effect. While the payment can
   * still take effect, each error has the `result` "open", also that of an abort.
   *
   * After an error or a crash, call it again: it continues the equal payment whose result never
   * arrived. If that one took effect over an hour ago, it fails once with the code `repeated`.
   */
  async send(
    to: string, amount: bigint | number | string, options: SendOptions = {},
  ): Promise<Sent> {
    const { reference = "" } = options;
    return this.payments.send({ to, amount, reference }, options);
  }

  /**
   * Waits until a body took effect. Another outcome throws a `RefusedError` with its code. Either
   * is the result of a payment, so an equal `send` then makes a new one.
   */
  wait(body: string, { signal }: CallOptions = {}): Promise<Applied> {
    return this.payments.wait(body, signal);
  }

  /**
   * Returns the final readings of a stream or of a pattern, sorted by time. `OWNER/DEVICE/STREAM`
   * selects the device of an owner. An ambiguous name throws the code `ambiguous`, and a private
   * or paid stream the code `sealed`.
   */
  async read(stream: string, options: ReadOptions = {}): Promise<Reading[]> {
    const readings = await Array.fromAsync(this.scan(stream, options));
    return readings.sort((one, other) => one.time.getTime() - other.time.getTime());
  }

  /** Yields the readings of `read` stream by stream, with one page in memory. */
  async *scan(stream: string, options: ReadOptions = {}): AsyncGenerator<Reading, void> {
    yield* scan(this.nodes, await this.select(stream, options), options);
  }

  /**
   * Summarises each series of a stream or a pattern per interval, sorted by stream, tags and field.
   * Without `every`, a series has one interval, so the result lists the tags and fields.
   */
  async series(stream: string, options: SeriesOptions = {}): Promise<Series[]> {
    return fetchSeries(this.nodes, await this.select(stream, options), options);
  }

  /** Yields each final reading once, in the order of the ledger, across failures of nodes. */
  async *follow(
    stream: string, options: FollowOptions = {},
  ): AsyncGenerator<FollowedReading, void> {
    yield* follow(this.nodes, await this.select(stream, options), options);
  }

  /** Lists streams. A pattern has `*` for any characters, or the levels `+` and `#` of MQTT. */
  async streams(pattern = "*", { signal }: CallOptions = {}): Promise<Stream[]> {
    return listStreams(this.nodes, await this.select(pattern, { signal }), signal);
  }

  /** Waits for the proof of a transaction or body. The bytes are a file for `weft verify`. */
  proof(id: string, options: ProofOptions = {}): Promise<Uint8Array> {
    return fetchProof(this.nodes, id, options);
  }

  /**
   * Waits for the proof of all readings of a counted stream in a span of ledger time. The bytes are
   * a file for `verifyRange` and `weft verify`.
   */
  async rangeProof(stream: string, options: RangeOptions = {}): Promise<Uint8Array> {
    return fetchRange(this.nodes, await this.select(stream, options), options);
  }

  /** Returns the genesis as the node states it. Compare `Proven.genesis` with a known id. */
  genesis({ signal }: CallOptions = {}): Promise<Uint8Array> {
    return this.nodes.bytes({ path: "/v1/genesis", signal });
  }

  /** Lists each credit, debit, lock and refund of an account, with the balances around them. */
  async statement(options: StatementOptions = {}): Promise<Statement> {
    if (options.account) return fetchStatement(this.nodes, options.account, options);
    const token = await accountToken(this.ledger, options.signal);
    return fetchStatement(this.nodes, await this.address(options), options, token);
  }

  /**
   * Returns the proofs of the account's top-ups and payments at a shop, the oldest first. Keep
   * them: they stay valid if the shop is restored from a backup.
   */
  paymentProofs(options: PaymentProofOptions = {}): Promise<PaymentProof[]> {
    return paymentProofs(this.ledger, options);
  }

  /** Lists the offers that words, a unit, an area and a pattern select, or all. */
  offers(options: OfferOptions = {}): Promise<Offer[]> {
    return searchOffers(this.nodes, options);
  }

  /** Returns the free sample of an offer, verified against the ledger. Needs no key. */
  async sample(offer: Offer | string, options: TrustOptions = {}): Promise<PaidReading[]> {
    const { committee, signal } = options;
    return fetchSample(this.nodes, await fetchOffer(this.nodes, offer, signal), committee, signal);
  }

  /** Asks the seller for the price of a period, or of all stored readings. Locks nothing. */
  quote(
    offer: Offer | string, options: StoreOptions & TrustOptions & PeriodOptions = {},
  ): Promise<Quote> {
    return quote(this.ledger, offer, options);
  }

  /**
   * Buys from the seller with the own key, and yields each verified reading, until `maxSpend`. The
   * next run repeats a chunk that the loop did not finish, at no cost. With `since` or `until`, the
   * call buys what the store lacks of that period, returns the rest of its deposit, and yields all
   * readings of the period. It locks nothing if the price is above `maxSpend`. A finished file is
   * such a period by default. Readings from other offers of the stream are not bought again.
   */
  purchase(offer: Offer | string, options: PurchaseOptions): AsyncGenerator<PaidReading, void> {
    return purchase(this.ledger, offer, options);
  }

  /**
   * Buys all streams of one seller that have a pattern, and yields each verified reading. Follows
   * new streams and new prices, within `budget` and `maxPrice`. The next run continues, and repeats
   * a chunk that the loop did not finish, at no cost.
   */
  subscribe(pattern: string, options: SubscribeOptions): AsyncGenerator<PaidReading, void> {
    return subscribe(this.ledger, pattern, options);
  }

  /** Lists the payments of `purchase` and `subscribe` by month of delivery, seller and stream. */
  bill(options: BillOptions = {}): Promise<Bill> {
    return bill(this.ledger, options);
  }

  /** Returns the name and the value of the base unit, and who sells it, as the node states them. */
  currency({ signal }: CallOptions = {}): Promise<Currency> {
    return fetchCurrency(this.nodes, signal);
  }

  /** Returns the readings that `purchase` has bought, and the amounts. Asks no seller. */
  bought(offer: Offer | string, options: StoreOptions & PeriodOptions = {}): Promise<Bought> {
    return bought(this.ledger, offer, options);
  }

  /** Ends the channel of a purchase, which returns the unused deposit. */
  refund(offer: Offer | string, options: StoreOptions & TrustOptions = {}): Promise<Refund> {
    return refund(this.ledger, offer, options);
  }

  /** Yields the readings of an offer. The first listed node pays, up to its `market.max`. */
  buy(offer: string, options: BuyOptions): AsyncGenerator<PaidReading, void> {
    if (!options?.token) throw new UsageError("buy needs a token; pass that of market.token");
    return buy(this.nodes.first, offer, options);
  }

  private hasKey(): boolean {
    return this.isKeyNamed || platform.hasKey();
  }

  /** A reader needs no key, so none is created, and an unusable default key is no error. */
  private async select(name: string, { issuer, signal }: NameOptions): Promise<Selection> {
    if (!this.hasKey()) return select(name, issuer);
    const caller = await this.address({ signal }).catch((error) => {
      if (this.isKeyNamed || !(error instanceof UsageError)) throw error;
      return undefined;
    });
    return select(name, issuer, caller);
  }
}
