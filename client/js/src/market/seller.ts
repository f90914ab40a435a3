// A seller over HTTP: its sample, its prices, its proofs, and the requests of a session with x402.
//
// Invariant: no request to a seller has the reader token of a node.

import { fromHex, toBytes, toHex, toText } from "../bytes.js";
import { NotFoundError, RefusedError, UnreachableError, isTransient } from "../errors.js";
import { type Request, collect, open } from "../http.js";
import { ENDLESS, type ListedOffer, type Period, type Range } from "./types.js";

/** The first request of a session has `challenge`, and each other one has `secret`. */
export interface Payment { challenge?: string; secret?: string; next: string; frames: string }

/** The body of an answer 402. `frames` are the last ones of a session. */
interface Requirements { accepts?: { extra?: { challenge?: string } }[]; frames?: unknown }

/** Longer terms would not fit into the header of a payment. */
const TERMS_CHARS_MAX = 2_048;

/** The first byte of a JSON object, with which no frame begins. */
const BRACE = 0x7b;

const NEXT_STEP = "the seller may be stopped; a page with https needs a seller with https";

const OUTDATED = "the seller is older than 0.4.0, so nothing is bought from it; " +
  "ask its operator to upgrade it, or choose another offer";

export class Seller {
  /** In the order of the next tries. */
  private urls: string[] = [];
  /** The terms of the last challenge, which each payment repeats. */
  private accepted?: object;

  constructor(public offer: ListedOffer) {
    this.update(offer);
  }

  /** Takes the present addresses of the offer. The one that has answered stays the first. */
  update(offer: ListedOffer): void {
    const named = offer.profile?.url;
    const urls = named ? [named] : offer.addresses.map((address) => `http://${address}`);
    this.urls = [...new Set([...this.urls.filter((url) => urls.includes(url)), ...urls])];
    this.offer = offer;
  }

  async sample(signal?: AbortSignal): Promise<string> {
    return toHex(await this.request({ path: "sample", signal }));
  }

  /** Each purchase asks this before its first deposit or payment. */
  async period(wanted: { times?: Range; chunks?: Range }, signal?: AbortSignal): Promise<Period> {
    const [since, until] = wanted.times ?? [];
    const [first, end] = wanted.chunks ?? [];
    const query = { since, until, first, end, measured: "true" };
    const period = parse<Period>(await this.request({ path: "period", query, signal }));
    if (!period || !isValid(period, wanted.chunks)) {
      throw new RefusedError("refused", "the seller has sent an invalid price; try another offer");
    }
    if (period.supply === undefined) throw new RefusedError("outdated_seller", OUTDATED);
    const isFile = period.supply === "loading" || period.supply === "finished";
    return isFile ? period : { ...period, supply: "live" };
  }

  /** The unverified proof of a chunk's batch, or else the next chunk that can have one. */
  async proof(chunk: number, signal?: AbortSignal): Promise<{ proof?: string; next: number }> {
    const answer = await this.request({ path: `proofs/${chunk}`, signal });
    const { proof, next } = parse<{ proof?: unknown; next?: unknown }>(answer) ?? {};
    if (isHex(proof)) return { proof, next: ENDLESS };
    return { next: isCount(next) && next > chunk ? next : ENDLESS };
  }

  async challenge(signal?: AbortSignal): Promise<string> {
    const answer = await this.request({ path: "chunks", accepts: 402, signal });
    const terms = parse<Requirements>(answer)?.accepts?.[0];
    const challenge = terms?.extra?.challenge;
    const hasChallenge = isHex(challenge) && challenge.length === 64;
    if (!hasChallenge || JSON.stringify(terms).length > TERMS_CHARS_MAX) {
      throw new UnreachableError(this.urls[0] ?? "", "the answer has no challenge", NEXT_STEP);
    }
    this.accepted = terms;
    return challenge;
  }

  /**
   * Sends frames, and returns those of the seller, or nothing if the seller has no such session. A
   * request is valid once, so none is retried.
   */
  async exchange(payload: Payment, hello: string, signal?: AbortSignal) {
    const json = toBytes(JSON.stringify({ x402Version: 2, accepted: this.accepted, payload }));
    const headers = { "payment-signature": json.toBase64() };
    const body = fromHex(hello);
    const request = { path: "chunks", headers, body, waits: true, accepts: 402, signal };
    const answer = await this.request(request, this.urls.slice(0, 1));
    if (answer[0] !== BRACE) return toHex(answer);
    const frames = parse<Requirements>(answer)?.frames;
    return isHex(frames) ? frames : undefined;
  }

  private async request(request: Request, urls = this.urls): Promise<Uint8Array> {
    const path = `/v1/offers/${this.offer.id}/${request.path}`;
    let failure: unknown = "the offer has no address";
    for (const url of urls) {
      try {
        const bytes = await collect(await open(url, { ...request, path }));
        this.urls = [url, ...this.urls.filter((other) => other !== url)];
        return bytes;
      } catch (error) {
        if (!isTransient(error) && !(error instanceof NotFoundError)) throw error;
        failure = error;
      }
    }
    throw new UnreachableError(`the seller at ${urls.join(", ")}`, failure, NEXT_STEP);
  }
}

function isValid(period: Period, among: Range = [0, ENDLESS]): boolean {
  const { first, end, readings, ticks, earliest, latest } = period;
  return [first, end, readings, ticks].every(isCount)
    && [earliest, latest].every((time) => Number.isInteger(time) && time >= 0)
    && (first >= end || (first >= among[0] && end <= among[1]));
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}

function isHex(value: unknown): value is string {
  return typeof value === "string" && value.length % 2 === 0 && /^[0-9a-f]+$/.test(value);
}

function parse<T>(bytes: Uint8Array): T | undefined {
  try {
    return JSON.parse(toText(bytes));
  } catch {
    return undefined;
  }
}
