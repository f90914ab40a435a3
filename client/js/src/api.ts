// Answers of a node (docs/reference/api.md), as far as this package reads them.

export interface Problem { status: number; code: string; detail: string; retry_after_ms?: number }
export interface Outcome { code: string; detail: string }
export interface Status { version?: string; finality: { committed: number; time: number } }
export interface Commit { time: number; reference: string }
export interface SubmittedBodies { submitted: { id: string }[]; refused?: Problem }
export interface NamedValue { name: string; value?: number; text?: string; unit?: string }
export interface Origin { stream: string; issuer: string; id: string; body: string }
export interface RawContent { time: number; content_type: number; text?: string; data?: string }
export interface Row extends RawContent { values: NamedValue[] }
export interface ReadingsEvent extends Origin {
  commit: number;
  leaf: number;
  /** The leaf if each member of a bundle counts as a transaction. */
  number?: number;
  committed: number;
  decoded: Row[];
}
export interface Count { start: number; end?: number | null; provable_since: number }
export interface Signer { issuer: string; until?: number | null }
export interface Resolution {
  by: string;
  owner?: string | null;
  signers: Signer[];
  other_issuers: number;
}
export interface FinalReading extends Origin, Row {}
export interface LiveReading extends RawContent { batch: string; chunk: number; place: number }

export interface Account {
  exists: boolean;
  balance: string;
  key: string;
  next: number;
  registered: boolean;
  consumed: number;
  gaps: { first: number; end: number }[];
  /** Present if a change of the key has lowered the sequences. */
  restart?: { commit: number; bytes: string };
  commit: number;
}

export interface BodyStatus {
  id: string;
  state: string;
  commit: number;
  leaf?: number;
  outcome?: Outcome;
  stale?: boolean;
  winner?: string;
}

export interface BodyDetails extends BodyStatus {
  issuer: string;
  sequence: number;
  expires: number;
}

export interface HistoryPage { bodies: (BodyStatus & { body: string; sequence: number })[] }

export interface Tips {
  genesis: string;
  network: string;
  prefix: string;
  tips: string[];
  anchor: string;
  work_bits: number;
  /** Missing up to 0.4.0, which states it only in the status. */
  version?: string;
  /** Present at a site. */
  site?: boolean;
}

export interface ReadingPage {
  readings: FinalReading[];
  next: string;
  more?: boolean;
  issuer?: string | null;
  issuers?: { issuer: string }[];
  issuer_count?: number;
  resolution: Resolution;
  pruned_before?: number | null;
}

export interface SeriesPage {
  series: {
    stream: string;
    tags: Record<string, string>;
    field: string;
    unit: string | null;
    intervals: {
      time: number; count: number; min: number; mean: number | null; max: number;
      sum: number | null; first: number; last: number; first_time: number; last_time: number;
    }[];
  }[];
  next: string | null;
  truncated: string[];
  ambiguous: string[];
  erased: { stream: string; since: number; until: number }[];
  pruned_before: number | null;
}

export interface StreamPage {
  streams: {
    name: string;
    issuer: string;
    resolution: Resolution;
    readings: number;
    last?: FinalReading | null;
  }[];
  next: string;
  more: boolean;
}
