// Inputs and outputs of the state machines in the WebAssembly. Amounts are decimal text.
//
// market/src/purchase/steps.rs and market/src/subscription/planner.rs explain each of them.

import type {
  BudgetMonth, Counter, KeptChunk, OfferTerms, PaidChunk, Period, PurchaseRecord, Range,
} from "./types.js";

export type Goal =
  | HoldGoal
  | { kind: "quote"; times: Range }
  | { kind: "live"; limit: string; from?: number }
  | { kind: "period"; limit: string; chunks: Range[] }
  | { kind: "refund" };

/** `since` is the start of a subscription. */
export interface LocateGoal { kind: "locate"; chunks: Range; since?: number }

export interface Gap {
  chunks: Range;
  since?: number | null;
  until?: number | null;
  cause?: string | null;
  /** Whether the readings are older than the subscription, and so no loss. */
  isUnwanted?: boolean;
}

export interface HoldGoal {
  kind: "hold";
  /** Handle of the kept chunks. */
  handle: number;
  awaited: Range[];
  subscribed?: Subscribed;
  /** The first wanted chunk of a purchase that is no subscription. */
  first?: number;
  readKept(offer: number, sequence: number): Promise<KeptChunk | null>;
}

export type Subscribed =
  | { kind: "since"; since: number }
  | { kind: "at"; next: number }
  | { kind: "after" } & Predecessor;

interface Predecessor {
  since: number; next: number; isOutdated: boolean; missing: Range[]; index: number; kept: number[];
}

export interface Held {
  chunks: Range[]; guard: string; start: number; waiting: string | null; notes: string[];
  gaps: { chunks: Range; cause: string; canLocate: boolean }[];
}

/** The result of each goal. A refund lists the channels that stay open. */
export interface Results {
  hold: Held; quote: PeriodPrice; live: Ending; period: Ending; refund: string[];
}

export interface Ending { code: string; text: string }

export interface PeriodPrice {
  chunks: Range[];
  readings: number;
  newReadings: number;
  prunedReadings: number;
  prunedUntil: number;
  bordersGap: boolean;
  price: string;
  spent: string;
  /** The lowest limit that buys the period. */
  limit: string;
}

export interface SessionPlan { counter: Counter; spendMax: string; end?: number | null }

/** A step that yields no chunks. */
export type Task =
  | { kind: "offer" | "depositMin" | "deposits" | "stock" | "survey" | "read" }
  | { kind: "extend" | "close" | "awaitClose" | "report" }
  | { kind: "run"; times: Range; chunks: Range }
  | { kind: "provable"; from: number }
  | { kind: "kept"; offer: number; sequence: number }
  | { kind: "pass" | "batchOf"; chunk: number }
  | { kind: "skip"; to: number }
  | { kind: "move"; first: number; isLive: boolean }
  | { kind: "open"; deposit: string; first: number }
  | { kind: "pause"; timeMs: number; cause: string | null };

export type Step =
  | Task
  | { kind: "isRecorded"; chunk: number }
  | { kind: "session"; plan: SessionPlan }
  | { kind: "done"; result: unknown }
  | { kind: "failed" };

export type Answer =
  | ["offer" | "depositMin" | "batchOf", string | null]
  | ["deposits", string[]]
  | ["stock" | "run", Period]
  | ["provable" | "sessionOver", number]
  | ["kept", KeptChunk | null]
  | ["records", PurchaseRecord]
  | ["whether", boolean]
  | ["resumed", null]
  | ["failed", { cause: string; isTransient: boolean }];

/** The body that a seller has named as the batch of a chunk. */
export interface Lookup { body: string; chunk: number | null }

/** The unverified proof of a node, or a batch from the verified proof of the seller, or neither. */
export interface Evidence { proof?: string; kept?: string }

export type BuyerInput =
  | { kind: "up"; challenge: string; next: string }
  | { kind: "frames"; frames: string }
  | { kind: "batch"; body: string } & Evidence
  | { kind: "synced"; ticket: number }
  | { kind: "down" | "settled" | "stop" };

export type BuyerEvent =
  | { kind: "chunk"; chunk: KeptChunk }
  | { kind: "gap"; chunks: Range }
  | { kind: "resent"; above: number }
  | { kind: "note"; text: string }
  | { kind: "end"; code: string };

export interface BuyerOutput {
  write: { ticket: number; counter: Counter } | null;
  hello: string;
  frames: string;
  /** Batches whose proofs the buyer needs, for the committee of `epoch`. */
  looks: Lookup[];
  epoch: number;
  events: BuyerEvent[];
  closes: boolean;
  redialMs: number | null;
}

export type BillEntry =
  | ["paid", Counter]
  | ["delivered", PaidChunk]
  | ["resent" | "claimed", number]
  | ["ended", number | undefined];

export interface Funds { spent: string; locked: string; exposed: string }

export interface Listed { offers: OfferTerms[]; depositMin: string }

export interface Backlog { firstTicks: number; ticks: number }

export type PlannerInput =
  | { kind: "offers" } & Listed
  | { kind: "funds" | "done" | "failed" | "repeated"; offer: string; backlog?: Backlog } & Funds
  | { kind: "close" };

export type OfferTask =
  | { kind: "probe" | "refund"; offer: string }
  | { kind: "buy"; offer: string; limit: string };

export type PlannerAction =
  | OfferTask
  | { kind: "stop"; offer: string }
  | { kind: "store"; month: BudgetMonth }
  | { kind: "report"; text: string };
