// Buyer of one offer: performs the steps of the purchase machine, which makes each decision.

import { TimeLimit, sleep } from "../backoff.js";
import type { Bytes } from "../bytes.js";
import { NotFoundError, RefusedError, UnreachableError, describe } from "../errors.js";
import { call } from "../wasm.js";
import { Channels, type Ledger, fetchDepositMin } from "./channels.js";
import { describeGap, lastTimeBefore, locateGap } from "./gaps.js";
import { fetchOffer, toTerms } from "./offers.js";
import { Proofs } from "./proofs.js";
import { type RecordKeeper, liveEnd, passTurnOfMonth } from "./record.js";
import { Seller } from "./seller.js";
import { Session } from "./session.js";
import type { Answer, Ending, Goal, Held, Results, SessionPlan, Task } from "./steps.js";
import type { KeptChunk, OfferSensor, OfferTerms, Range, SignatureTerms } from "./types.js";

export interface BuyerOptions {
  committee?: Bytes;
  level?: string;
  sensorSignature?: string;
  exposure?: bigint;
  /** Whether the store is open for reads only, so that its channel counts as open. */
  isReadOnly?: boolean;
  /** Whether the limit also bounds the deposit. Otherwise a small one rises to the minimum. */
  limitsDeposit?: boolean;
  /** The terms that a subscription has admitted. */
  terms?: OfferTerms;
  /** The start of a subscription. */
  subscribedSince?: number;
  beforePayment?(): Promise<void>;
  onNote(note: string): void;
  onGap?(note: string): void;
  onLocked?(): void;
  onPaid?(spent: bigint): void;
  signal?: AbortSignal;
}

/** The access to a listed offer. */
interface Listing { seller: Seller; proofs: Proofs }

interface SessionGoal extends SessionPlan {
  /** Handle of the purchase machine. Without one, the session asks for a refund. */
  machine?: number;
  /** Ends a session that buys nothing new, as does its first failed connection. */
  deadline?: AbortSignal;
}

/** Time in which a seller answers a request for keys, or for a refund. */
const ANSWER_MS = 20_000;

/** The steps that wait for a stopped seller. A request to a node has its own retries. */
const SELLER_STEPS = ["stock", "run", "batchOf"];

const UNDELIVERED =
  "no key, proof or valid signature arrived, or another copy of this directory has bought them";

const PARTLY_SIGNED = "the sensor has signed only some readings of this offer, and a chunk shows " +
  "which ones only after its payment; the purchase stops after the first chunk with others";

const COMPLETE: Ending = { code: "stopped", text: "no further key can arrive" };

export class Buyer {
  readonly channels: Channels;
  /** The times to which `sensorSignature` applies. Default: all. */
  demandedTimes?: Range;
  private listed?: Listing;
  private hasWarned = false;
  private guard?: string;
  /** Kept, so that a seller cannot take its promise back during the purchase. */
  private sensor?: OfferSensor;
  /** The error of the last step that has failed. */
  private failure: unknown;
  /** The missing chunks of which the user has heard. */
  private reported: Range[] = [];

  constructor(
    private readonly ledger: Ledger,
    readonly keeper: RecordKeeper,
    private readonly offer: string,
    private readonly options: BuyerOptions,
  ) {
    this.channels = new Channels(ledger, keeper, options.signal);
  }

  /** Fails if the offer is not listed. */
  async listing(): Promise<Listing> {
    return this.listed ?? this.lookUp();
  }

  /** Whether the offer promises the signature of its sensor for only some readings. */
  get isPartlySigned(): boolean {
    return this.sensor?.partial ?? false;
  }

  /** Pursues a goal, and yields each chunk after the store has it. */
  async *run<Wanted extends Goal>(
    goal: Wanted, deadline?: AbortSignal,
  ): AsyncGenerator<KeptChunk, Results[Wanted["kind"]]> {
    const signal = deadline ?? this.options.signal;
    const handle = await call("purchaseStart", { ...goal, guard: this.guard });
    const first = goal.kind === "hold" ? goal.first : undefined;
    try {
      for (let answer: Answer | undefined; ;) {
        const step = await call("purchaseStep", { handle, answer, first });
        if (step.kind === "done") return step.result as Results[Wanted["kind"]];
        if (step.kind === "failed" || step.kind === "isRecorded") throw this.failure;
        try {
          signal?.throwIfAborted();
          if (step.kind === "session") {
            const start = performance.now();
            yield* this.session({ ...step.plan, machine: handle, deadline });
            answer = ["sessionOver", Math.round(performance.now() - start)];
          } else {
            answer = await this.perform(step, goal);
          }
        } catch (error) {
          signal?.throwIfAborted();
          this.failure = error;
          const isTransient = error instanceof UnreachableError && SELLER_STEPS.includes(step.kind);
          answer = ["failed", { cause: describe(error), isTransient }];
        }
      }
    } finally {
      await call("purchaseEnd", handle);
    }
  }

  /** As `run`, for a caller that reads the chunks from the store. */
  reach<Wanted extends Goal>(goal: Wanted): Promise<Results[Wanted["kind"]]> {
    return drain(this.run(goal));
  }

  /** Pays for none of the `held` chunks from now on. */
  async hold({ chunks, guard }: Held): Promise<void> {
    this.guard = guard;
    await this.keeper.exclude(chunks);
  }

  /** Gives up the live chunks that a newer copy of the store can have bought. */
  async passOutdated(): Promise<void> {
    await this.channels.survey();
    const position = liveEnd(this.keeper.record);
    if (!this.keeper.record.isOutdated || position === undefined) return;
    const { end } = await (await this.listing()).seller.period({}, this.options.signal);
    const cause = "a newer copy of this directory has bought some of them";
    if (position < end) await this.reportMissing([position, end], cause);
    await this.keeper.save({ isOutdated: undefined, position: Math.max(position, end) });
  }

  /** Fetches the keys that can still arrive. Returns nothing if the seller does not answer. */
  async fetchKeys(): Promise<Ending | undefined> {
    await this.channels.survey();
    if (!this.keeper.record.channel?.counter.unkeyed.length) return COMPLETE;
    const nothing: Goal = { kind: "period", chunks: [], limit: "0" };
    return this.askSeller((deadline) => drain(this.run(nothing, deadline)))
      .catch((error) => unlessEnded(error) ?? COMPLETE);
  }

  /** Has the channel closed, which gives up its missing keys. Returns whether it is closed. */
  async refund(): Promise<boolean> {
    const { keeper } = this;
    if (keeper.record.channel) await this.reach({ kind: "refund" }).catch(unlessEnded);
    await this.channels.survey();
    return !keeper.record.channel;
  }

  /** Tells the user of readings that the purchase will not deliver. */
  reportGap(note: string): void {
    (this.options.onGap ?? this.options.onNote)(note);
  }

  /** Reports each of these chunks once. `cause` applies unless the seller shows another one. */
  async reportMissing(chunks: Range, cause: string): Promise<void> {
    const { subscribedSince, onNote, signal } = this.options;
    const listed = await this.listing().catch(() => undefined);
    for (const part of await call("chunkSet", { ranges: [chunks], without: this.reported })) {
      const located = listed && await locateGap(listed.seller, part, subscribedSince, signal);
      for (const gap of located ?? [{ chunks: part }]) {
        gap.since ??= await lastTimeBefore(this.keeper.store.chunks(), gap);
        if (gap.isUnwanted) onNote(describeGap(gap, cause));
        else this.reportGap(describeGap(gap, cause));
      }
    }
    this.reported = await call("chunkSet", { ranges: [...this.reported, chunks] });
  }

  /** Reports the chunks that the purchase passes at its start. */
  async reportOmissions({ gaps, notes }: Held): Promise<void> {
    for (const { chunks, cause, canLocate } of gaps) {
      if (canLocate) await this.reportMissing(chunks, cause);
      else this.reportGap(describeGap({ chunks }, cause));
    }
    for (const note of notes) this.reportGap(note);
  }

  /** Tells the user of the chunks that are given up, and forgets them. */
  async reportGaps(): Promise<void> {
    const { gaps = [] } = this.keeper.record;
    for (const gap of gaps) await this.reportMissing(gap, UNDELIVERED);
    if (gaps.length > 0) await this.keeper.save({ gaps: undefined });
  }

  private async perform(step: Task, goal: Goal): Promise<Answer> {
    const { keeper, channels, options: { signal, onNote, limitsDeposit } } = this;
    switch (step.kind) {
      case "offer":
        return ["offer", await this.price()];
      case "depositMin":
        return ["depositMin", limitsDeposit ? await fetchDepositMin(this.ledger, signal) : "0"];
      case "deposits":
        await channels.survey();
        return ["deposits", keeper.record.channel ? [keeper.channel.id] : []];
      case "stock":
        return ["stock", await (await this.listing()).seller.period({}, signal)];
      case "run":
        return ["run", await (await this.listing()).seller.period(step, signal)];
      case "provable":
        return ["provable", await (await this.listing()).proofs.firstProvable(step.from)];
      case "batchOf": {
        const { proof } = await (await this.listing()).seller.proof(step.chunk, signal);
        return ["batchOf", proof ?? null];
      }
      case "kept":
        if (goal.kind !== "hold") throw new Error("only a search reads kept chunks");
        return ["kept", await goal.readKept(step.offer, step.sequence)];
      case "extend":
        return ["whether", await channels.extend()];
      case "close":
        return ["whether", await this.requestClose() && await channels.waitForClose()];
      case "awaitClose":
        return ["whether", await channels.waitForClose()];
      case "pause":
        if (step.cause) onNote(`waiting: ${step.cause}`);
        await sleep(step.timeMs, signal);
        return ["resumed", null];
      case "survey":
        keeper.isLive = false;
        if (!this.options.isReadOnly) await channels.survey();
        break;
      case "open":
        await this.signatureTerms();
        await channels.open((await this.listing()).seller.offer, BigInt(step.deposit), step.first);
        break;
      case "move":
        keeper.isLive = step.isLive;
        await keeper.saveCounter({ ...keeper.channel.counter, next: step.first });
        this.options.onLocked?.();
        break;
      case "skip":
        await keeper.skip(step.to);
        break;
      case "pass":
        await keeper.pass(step.chunk);
        break;
      case "report":
        await this.reportGaps();
        break;
      case "read":
    }
    return ["records", keeper.view];
  }

  /** An update of the offer can have moved the seller. */
  private async lookUp(): Promise<Listing> {
    const { ledger: { nodes }, options: { committee, terms, signal } } = this;
    const offer = await fetchOffer(nodes, this.offer, signal);
    if (terms && JSON.stringify(toTerms(offer)) !== JSON.stringify(terms)) {
      throw new RefusedError("refused", "the node has listed the offer with other terms");
    }
    const { genesis } = await nodes.network(signal);
    this.keeper.stage({ stream: offer.stream, terms: toTerms(offer), genesis });
    const seller = this.listed?.seller ?? new Seller(offer);
    seller.update(offer);
    this.sensor ??= offer.profile?.sensor;
    return this.listed ??= { seller, proofs: new Proofs(nodes, seller, committee, signal) };
  }

  /** Fails if the offer cannot meet the demand of the user, and warns if it may not. */
  private async signatureTerms(times = this.demandedTimes): Promise<SignatureTerms> {
    await this.listing();
    const { sensor, options: { sensorSignature, onNote } } = this;
    const period = times && { since: times[0], until: times[1] };
    const terms = { sensor, sensorSignature, period };
    const fault = await call("signatureOfOffer", terms);
    if (sensorSignature !== undefined && sensor?.partial && !this.hasWarned) {
      this.hasWarned = true;
      onNote(PARTLY_SIGNED);
    }
    if (!fault) return terms;
    // A subscription waits, because a new offer names its sensor only after its first chunk.
    const code = this.options.terms ? "refused" : "sensor_signature";
    throw new RefusedError(code, `${fault}; choose another offer`);
  }

  private async price(): Promise<string | null> {
    try {
      return (await this.lookUp()).seller.offer.price;
    } catch (error) {
      unlessEnded(error);
      this.failure = error;
      return null;
    }
  }

  private async requestClose(): Promise<boolean> {
    const plan = { counter: this.keeper.channel.counter, spendMax: "0" };
    const code = await this.askSeller((deadline) => drain(this.session({ ...plan, deadline })));
    return code === "closed";
  }

  /** Returns nothing if the seller does not answer. */
  private async askSeller<T>(ask: (deadline: AbortSignal) => Promise<T>): Promise<T | undefined> {
    const limit = new TimeLimit(ANSWER_MS, this.options.signal);
    limit.start();
    try {
      return await ask(limit.signal);
    } catch (error) {
      this.options.signal?.throwIfAborted();
      if (!(error instanceof UnreachableError || limit.signal.aborted)) throw error;
      this.options.onNote(`the seller does not answer: ${describe(error)}`);
      return undefined;
    } finally {
      limit.end();
    }
  }

  /** Returns the code of the session's end. */
  private async *session({ deadline, ...goal }: SessionGoal): AsyncGenerator<KeptChunk, string> {
    const { keeper, channels } = this;
    const { level = "gateway", exposure, beforePayment, onNote, onPaid } = this.options;
    const signal = deadline ?? this.options.signal;
    const { seller, proofs } = await this.listing();
    await channels.beginTally(seller.offer);
    const handle = await call("buyerStart", {
      ...goal, ...await proofs.trusted(), offer: seller.offer, channel: keeper.channel, level,
      signer: await this.ledger.poster.signer(signal), exposure: exposure?.toString(),
      // A session that only fetches keys asks for no readings.
      ...goal.machine !== undefined && await this.signatureTerms(deadline && [0, 0]),
    });
    const ticksMax = BigInt(goal.spendMax) / BigInt(keeper.channel.price);
    const session = new Session({
      seller, proofs, handle, signal, triesOnce: deadline !== undefined,
      async save(counter) {
        await passTurnOfMonth(signal);
        await beforePayment?.();
        await keeper.saveCounter(counter);
        onPaid?.(keeper.spent);
      },
      isExhausted: () => goal.machine !== undefined && keeper.channel.counter.paid >= ticksMax,
      isOpen: () => deadline ? channels.isOpen() : this.lookUp().then(() => channels.extend()),
    });
    let code = "";
    for await (const event of session.run()) {
      if (event.kind === "end") code = event.code;
      else if (event.kind === "note") onNote(event.text);
      else if (event.kind === "resent") await keeper.saveResent(event.above);
      else if (event.kind === "chunk") yield await keeper.keep(event.chunk).then(() => event.chunk);
      else {
        await this.reportMissing(event.chunks, UNDELIVERED);
        await keeper.exclude([event.chunks]);
      }
    }
    return code;
  }
}

/** Fails unless a purchase has ended with its last chunk or at its limit. */
export function requireRegular({ code, text }: Ending): void {
  if (code !== "stopped" && code !== "spending_limit") throw new RefusedError(code, text);
}

/** Throws each error except that of an offer that has ended. */
export function unlessEnded(error: unknown): undefined {
  if (!(error instanceof NotFoundError)) throw error;
}

async function drain<T>(steps: AsyncGenerator<unknown, T>): Promise<T> {
  for (;;) {
    const step = await steps.next();
    if (step.done) return step.value;
  }
}
