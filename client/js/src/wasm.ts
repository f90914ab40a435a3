// Calls into the WebAssembly of client/js/wasm, which has all rules of the protocol.
//
// Bytes are hexadecimal text, and times are ms since the Unix epoch.

import type { BodyStatus, Outcome, Row } from "./api.js";
import { toBytes, toText } from "./bytes.js";
import { UsageError, WeftError, describe } from "./errors.js";
import type {
  Answer, BillEntry, BuyerInput, BuyerOutput, Evidence, Funds, Goal, Listed, LocateGoal, Lookup,
  PeriodPrice, PlannerAction, PlannerInput, SessionPlan, Step,
} from "./market/steps.js";
import type {
  BudgetMonth, Channel, Counter, KeptChunk, ListedOffer, Marked, OfferTerms, Range, SignatureTerms,
  Terms,
} from "./market/types.js";
import { type ModuleName, platform } from "./platform.js";
import type { Selector } from "./selector.js";

export interface Signer { key: string; address: string; network: string }
export interface Sealed { body: string; sequence: number; bytes: string }
export interface Transaction { id: string; bytes: string }

export interface Trusted { trust: string; genesis: string }
export interface Validity { time: number; expires: number }

type Question = "lastCommit" | "account" | "body" | "consumer";
type Refusal = Outcome & { kind: "refused" };
type Span = [since: number, until: number];

interface Functions {
  address(request: { id: string; account?: string; prefix: string }): string;
  attach(request: {
    sealed: string; tips: string[]; previous?: string; anchor: string; workBits: number;
    random: string;
  }): Transaction | null;
  batches(request: { stream: string; drafts: string[] }): { draft: string; count: number }[];
  billApply(request: { tally: string; entries: BillEntry[]; now: number }): string;
  billDelay(now: number): number;
  billLine(request: { line: string; prefix: string }): {
    month: string | null; partner: string; stream: string; unit: string; price: string;
    paid: number; undelivered: number; lapsed: number; unconfirmed: number;
  };
  billOpen(request: { offer: ListedOffer; address: string; network: string; paid: number }): string;
  billSum(request: { lines: string[]; tallies: string[] }): string[];
  buyerEnd(handle: number): null;
  buyerStart(request: Trusted & SessionPlan & {
    offer: ListedOffer; channel: Channel; signer: Signer; exposure?: string; level: string;
    machine?: number;
  } & SignatureTerms): number;
  /** Each returns the reason for a refusal. */
  signatureOfOffer(request: SignatureTerms): string | null;
  signatureOfReading(request: Marked & { sensorSignature: string }):
    { text: string; endsPurchase: boolean } | null;
  buyerStep(request: { handle: number; now: number; input: BuyerInput }): BuyerOutput;
  callDigest(text: string): string;
  cells(texts: string[]): string[];
  channelChange(request: Validity & { id: string; expiry?: number }): string;
  channelOpen(request: Validity & { offer: ListedOffer; channel: Terms; expiry: number }): string;
  channelSettle(request: { counter: Counter; claimed?: number; isPerChunk: boolean }): {
    ticks: number; gap: Range; isOutdated: boolean;
  };
  channelSkip(request: { counter: Counter; to: number }): { counter: Counter; gap: Range };
  chunkExport(request: { handle: number; chunk: KeptChunk }): boolean[];
  chunkExportEnd(handle: number): null;
  chunkExportStart(nothing: null): number;
  chunkHold(request: { handle: number; offer?: number; chunk: KeptChunk }): null;
  chunkHoldEnd(handle: number): null;
  chunkHoldStart(request: { since?: number }): number;
  chunkKeptProof(request: Trusted & {
    offer: ListedOffer; chunk: number; proof: string; handovers: string[]; lowest: number;
  }): { body: string; kept: string } | null;
  chunkOf(content: string): number | null;
  chunkProven(request: Trusted & Evidence & { offer: ListedOffer; body: string }): boolean;
  chunkSet(request: { ranges: Range[]; without?: Range[] }): Range[];
  claimedIds(proof: string): [id: string, body: string];
  claimedSpan(proof: string): Span;
  commitment(secret: string): string;
  decode(request: { stream: string; contentType: number; content: string; time: number }): Row[];
  examine(request: {
    sequence: number; expires: number; sealed?: string; ageMs?: number; answers: object[];
  }): { kind: Question | "applied" | "pruned" | "obstructed" | "open" } | Refusal;
  filter(request: { pattern: string; name?: string }): {
    hasWildcard: boolean; covering: string; matches: boolean;
  };
  joinRanges(proofs: string[]): string;
  key(file: string): { id: string; publicKey: string; text: string };
  nextSequence(request: { next: number; counter: number; restart?: object }): number;
  periodAffords(request: { cost: PeriodPrice; limit: string }): boolean;
  periodMissing(request: {
    cost: PeriodPrice; guard: string; kept: [sequence: number, batch: string, readings: number][];
  }): { missing: number; gaps: Range[] };
  plannerEnd(handle: number): null;
  plannerStart(request: {
    budget: string; maxPrice: string; per: string; month?: BudgetMonth; listed: Listed;
    bought: (Funds & { terms: OfferTerms })[];
  }): number;
  plannerStep(request: { handle: number; now: number; currency: string; inputs: PlannerInput[] }): {
    actions: PlannerAction[]; hasEnded: boolean;
  };
  plannerStore(text: string): string;
  purchaseEnd(handle: number): null;
  purchaseStart(goal: Goal & { guard?: string } | LocateGoal): number;
  purchaseStep(request: { handle: number; answer?: Answer; first?: number }): Step;
  reading(request: {
    stream: string; contentType: string; content: string; time: number; now: number;
  }): string;
  register(signer: Signer): Sealed;
  sample(request: Trusted & {
    offer: ListedOffer; frames: string; proofs: Evidence[];
  }): KeptChunk[];
  sampleBatches(request: { offer: ListedOffer; frames: string }): Lookup[];
  seal(request: { signer: Signer; first: number; drafts: string[] }): Sealed[];
  selects(request: Selector & { row: Row }): boolean;
  status(status: Partial<BodyStatus>): {
    needsAttachment: boolean; isSettled: boolean; isRevocable: boolean; isConclusive: boolean;
    isApplied: boolean; lacksChannel: boolean;
  };
  transfer(request: {
    to: string; prefix: string; amount: string; reference: string; time: number; expires: number;
    beacon?: string;
  }): string;
  trust(file: string): null;
  verify(request: { trust: string; proof: string }): {
    genesis: string; id: string; body: string; issuer: string; commit: number; applied: boolean;
    outcome: string; notBefore: number | null; notAfter: number;
    readings: { stream: string; id: string; body: string; rows: Row[] }[];
    payments: { to: string; amount: string; reference: string }[];
  };
  verifyRange(request: { trust: string; proof: string; sensorSignature?: string }): {
    genesis: string; issuer: string; stream: string; span: Span; commit: number; later: number;
    unopened: number; longestGap: Span; largestDelayMs: number; halts: Span[]; haltsSince: number;
    longestPause: Span | null; leaves: [committed: number, rows: Row[]][]; sensors: string[];
  };
}

interface Exports {
  memory: WebAssembly.Memory;
  weft_buffer(length: number): number;
  weft_call(): number;
}

/** The functions of the second module, which has the feature `market`. */
const MARKET =
  /^(bill|buyer|channel|chunk|period|planner|purchase|sample|signature)|^(cells|commitment)$/;

const loaded: Partial<Record<ModuleName, Promise<Exports>>> = {};

/** Calls a function. Invalid arguments throw a `Failure`. Calls of a module keep their order. */
export async function call<Name extends keyof Functions>(
  name: Name,
  argument: Parameters<Functions[Name]>[0],
  Failure: new (cause: string) => WeftError = UsageError,
): Promise<ReturnType<Functions[Name]>> {
  const moduleName = MARKET.test(name) ? "market" : "ledger";
  const module = await (loaded[moduleName] ??= load(moduleName));
  const buffer = (length: number) => {
    // First, because the call can replace the memory.
    const address = module.weft_buffer(length);
    return new Uint8Array(module.memory.buffer, address, length);
  };
  const request = toBytes(JSON.stringify({ name, argument }));
  buffer(request.length).set(request);
  const result = JSON.parse(toText(buffer(module.weft_call())));
  if ("error" in result) throw new Failure(result.error);
  return result.ok;
}

async function load(name: ModuleName): Promise<Exports> {
  try {
    const { instance } = await WebAssembly.instantiate(await platform.readWasm(name));
    return instance.exports as unknown as Exports;
  } catch (cause) {
    loaded[name] = undefined;
    const next = "serve all files of the package, and allow WebAssembly on the page";
    throw new WeftError("failed", `cannot load WebAssembly: ${describe(cause)}; ${next}`, { cause });
  }
}
