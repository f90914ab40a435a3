// Channels of a purchase: opens, extends and settles the one channel of a record, on the ledger.
//
// Invariant: the secret and the signed body of a channel are stored before the body leaves. A body
// that is given up locks at most a deposit, which returns at its expiry: its secret pays nothing.

import { sleep } from "../backoff.js";
import { randomBytes, toHex } from "../bytes.js";
import { validity } from "../draft.js";
import { NotFoundError, withoutEffect } from "../errors.js";
import type { Nodes } from "../nodes.js";
import type { Poster } from "../poster.js";
import type { Submitter } from "../submitter.js";
import { type Sealed, call } from "../wasm.js";
import { fetchCurrency, fundingAdvice } from "./currency.js";
import type { RecordKeeper } from "./record.js";
import type { Channel, ListedOffer } from "./types.js";

export interface Ledger { nodes: Nodes; poster: Poster; submitter: Submitter }

interface ChannelState { state: string; claimed: number; expiry: number }

const LIFETIME_MS = 24 * 3_600_000;

/** Checks of a close that the seller has promised, and the pause between them. */
const [CLOSE_CHECKS, CLOSE_PAUSE_MS] = [100, 100];

/** The least amount that a channel locks. */
export async function fetchDepositMin({ nodes }: Ledger, signal?: AbortSignal): Promise<string> {
  const request = { path: "/v1/network", signal };
  return (await nodes.json<{ config: { params: { dust: string } } }>(request)).config.params.dust;
}

export class Channels {
  /** The channel that this run has signed. */
  private signed?: string;

  constructor(
    private readonly ledger: Ledger,
    private readonly keeper: RecordKeeper,
    private readonly signal?: AbortSignal,
  ) {}

  /** Opens a channel with `amount`, or with the minimum deposit if that is more. */
  async open(offer: ListedOffer, amount: bigint, next: number): Promise<void> {
    const { ledger: { nodes }, signal } = this;
    const least = BigInt(await fetchDepositMin(this.ledger, signal));
    const deposit = String(amount > least ? amount : least);
    const terms = { secret: toHex(randomBytes(64)), deposit, price: offer.price };
    const { time, expires, commit } = await validity(nodes, signal);
    const expiry = (commit?.time ?? time) + LIFETIME_MS;
    const draft = await call("channelOpen", { offer, channel: terms, time, expires, expiry });
    const { body: id, sequence, bytes } = await this.sign(draft);
    this.signed = id;
    const counter = { paid: 0, next, unkeyed: [] };
    const channel = { ...terms, id, counter, opening: { sequence, bytes, expires } };
    await this.keeper.save({ channel });
    await this.survey();
  }

  /** Completes the opening of the channel, and settles a channel that has ended. */
  async survey(): Promise<void> {
    const { keeper } = this;
    if (!keeper.record.channel) return;
    const { id, opening } = keeper.channel;
    if (opening && (id === this.signed || !await this.lookUp())) await this.submit(opening);
    const found = await this.lookUp();
    if (!isOpen(found)) await keeper.settle(found?.claimed);
    else if (opening) await keeper.save({ channel: { ...keeper.channel, opening: undefined } });
  }

  async isOpen(): Promise<boolean> {
    return isOpen(await this.lookUp());
  }

  /** As `isOpen`, for the channel of another store. */
  async isOtherOpen({ id }: Channel): Promise<boolean> {
    return isOpen(await this.fetchState(id));
  }

  /** Moves the expiry once half of the lifetime is left. Returns whether the channel is open. */
  async extend(): Promise<boolean> {
    const found = await this.lookUp();
    if (!found || !isOpen(found)) return false;
    const { time, expires, commit } = await validity(this.ledger.nodes, this.signal);
    const now = commit?.time ?? time;
    if (found.expiry < now + LIFETIME_MS / 2) {
      await this.change({ id: this.keeper.channel.id, time, expires, expiry: now + LIFETIME_MS });
    }
    return true;
  }

  async waitForClose(): Promise<boolean> {
    for (let count = 0; count < CLOSE_CHECKS; count++) {
      if (!await this.isOpen()) return true;
      await sleep(CLOSE_PAUSE_MS, this.signal);
    }
    return false;
  }

  /** Ends the channel without its seller, and forgets it. The rest returns within 25 hours. */
  async withdraw(): Promise<void> {
    const { time, expires } = await validity(this.ledger.nodes, this.signal);
    await this.change({ id: this.keeper.channel.id, time, expires });
    const found = await this.lookUp();
    // A newer copy of the store can have paid more.
    const isKnown = !isOpen(found) || (found?.claimed ?? 0) > this.keeper.channel.counter.paid;
    await this.keeper.settle(isKnown ? found?.claimed : undefined);
  }

  /** Stages a tally for a channel without one. */
  async beginTally(offer: ListedOffer): Promise<void> {
    const { channel } = this.keeper;
    if (channel.tally) return;
    const { address, network } = await this.ledger.poster.signer(this.signal);
    const tally = await call("billOpen", { offer, address, network, paid: channel.counter.paid });
    this.keeper.stage({ channel: { ...channel, tally } });
  }

  /** Stages the deliveries and the claims that the tally lacks. */
  async updateTally(): Promise<void> {
    const { keeper } = this;
    if (!keeper.record.channel) return;
    const found = await this.lookUp();
    await keeper.findArrived();
    if (isOpen(found)) return;
    keeper.stage({ channel: await keeper.tallied([["ended", found?.claimed]]) });
  }

  private async submit(opening: NonNullable<Channel["opening"]>): Promise<void> {
    const { ledger, keeper, signal } = this;
    const { id, deposit } = keeper.channel;
    const { commit } = await validity(ledger.nodes, signal);
    if ((commit?.time ?? 0) > opening.expires) return;
    const { isApplied, outcome } = await ledger.submitter.execute({ ...opening, body: id }, signal);
    if (isApplied) return;
    await keeper.save({ channel: undefined });
    if (outcome.code !== "insufficient") throw withoutEffect(id, outcome, "refused");
    const least = await fetchDepositMin(ledger, signal);
    const address = await ledger.poster.address(signal);
    const advice = fundingAdvice(await fetchCurrency(ledger.nodes, signal), address);
    const detail = `insufficient balance for a deposit of ${deposit}; the minimum deposit is ` +
      `${least}, and its unused part returns; ${advice}`;
    throw withoutEffect(id, { ...outcome, detail }, "refused");
  }

  private async change(request: { id: string; time: number; expires: number; expiry?: number }) {
    const sealed = await this.sign(await call("channelChange", request));
    const result = await this.ledger.submitter.execute(sealed, this.signal);
    if (result.isApplied || result.lacksChannel) return;
    throw withoutEffect(sealed.body, result.outcome, "refused");
  }

  private async sign(draft: string): Promise<Sealed> {
    let sealed: Sealed[] = [];
    const work = async ({ sign }: { sign(drafts: string[]): Promise<Sealed[]> }) => {
      sealed = await sign([draft]);
    };
    await this.ledger.poster.lock(work, true, this.signal);
    return sealed[0] as Sealed;
  }

  /** Also stages the claim of the channel. */
  private async lookUp(): Promise<ChannelState | undefined> {
    const { keeper } = this;
    const found = await this.fetchState(keeper.channel.id);
    if (found) keeper.stage({ channel: { ...keeper.channel, claimed: found.claimed } });
    return found;
  }

  private fetchState(id: string): Promise<ChannelState | undefined> {
    const request = { path: `/v1/market/channels/${id}`, signal: this.signal };
    return this.ledger.nodes.json<ChannelState>(request).catch((error) => {
      if (!(error instanceof NotFoundError)) throw error;
      return undefined;
    });
  }
}

function isOpen(found?: ChannelState): boolean {
  return found !== undefined && !["closed", "expired"].includes(found.state);
}
