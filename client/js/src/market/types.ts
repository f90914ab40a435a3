// Data of purchases: the answers of nodes and sellers, and the stored records.

/** An offer in the answer of a node. Amounts are decimal text. */
export interface ListedOffer {
  id: string;
  seller: string;
  source: string;
  stream: string;
  title: string;
  unit: string;
  price: string;
  sample_readings: number;
  endpoint: string;
  addresses: string[];
  expiry: number;
  description?: string;
  profile?: {
    fields?: { name: string; unit?: string }[]; interval_ms?: number; since?: number;
    place?: { lat: number; lon: number }; licence?: string; url?: string; sensor?: OfferSensor;
  };
  manufacturer?: string;
  activity?: { committed: number; last_reading: number; price_per_day: number | null };
  shop?: Record<"seller" | "contact" | "price" | "price_per_day", string | null>;
}

/** The sensor that signs the readings of an offer. `partial`: the offer also has other readings. */
export interface OfferSensor { address: string; partial?: boolean }

/** The sensor that an offer names, and the demand of the user on the readings of a period. */
export interface SignatureTerms {
  sensor?: OfferSensor;
  sensorSignature?: string;
  period?: { since: number; until: number };
}

export type Mark = "signed" | "undated" | "unsigned";

export interface Marked { signature?: Mark; sensor?: string }

export type OfferTerms =
  Pick<ListedOffer, "id" | "seller" | "source" | "stream" | "unit" | "price">;

/** Whether further readings come: without an end, from a file that still loads, or none. */
export type Supply = "live" | "loading" | "finished";

/** The first run of chunks that a request selects, with its readings, price and times. */
export interface Period {
  first: number; end: number; readings: number; ticks: number; earliest: number; latest: number;
  supply: Supply;
}

/** The end of a range that has none. */
export const ENDLESS = Number.MAX_SAFE_INTEGER;

/** Sequences of chunks, or times. The end is exclusive. */
export type Range = [first: number, end: number];

export interface PaidChunk { index: number; ticks: number; sequence: number; batch: string }

/** The payments of a channel, with the paid chunks whose keys are missing. */
export interface Counter {
  paid: number;
  next: number;
  unkeyed: PaidChunk[];
  /** The highest payment that was taken back for a restored seller, which can still claim it. */
  released?: number;
}

/** The terms of a channel follow from these values and from the offer. */
export interface Terms { secret: string; deposit: string; price: string }

export interface Channel extends Terms {
  id: string;
  counter: Counter;
  /** The highest claim that the ledger has shown. */
  claimed?: number;
  /** The months of the payments, encoded. */
  tally?: string;
  /** The signed body, until the ledger shows the channel. */
  opening?: { sequence: number; bytes: string; expires: number };
}

export interface BudgetMonth { end: number; spentBefore: string }

/** All that one account has paid for one offer. An early record ends with `channel`. */
export interface PurchaseRecord {
  version: 1;
  stream?: string;
  /** The amount that earlier channels have paid. */
  spent: string;
  /** The paid chunks, ascending. */
  bought: Range[];
  /** The next chunk of a purchase without a period. */
  position?: number;
  channel?: Channel;
  genesis?: string;
  terms?: OfferTerms;
  /** Chunks that are given up, and not reported yet. */
  gaps?: Range[];
  /** Whether a newer copy of the store has bought an unknown number of chunks from `position`. */
  isOutdated?: boolean;
  /** Names of the other stores of the same stream and source. */
  related?: string[];
  /** The bill of the earlier channels, as encoded lines. */
  bill?: string[];
  /** The part of `spent` that `bill` covers. An earlier release has paid the rest. */
  billed?: string;
  /** Name of the store of the subscription that buys this offer. */
  owner?: string;
  /** Highest for the offer of the stream that this subscription has bought last. */
  rank?: number;
  /** The first chunk that the program of that subscription has not taken. */
  yielded?: number;
  /** Only in the store of a subscription itself, which has no payments. */
  subscription?: { since: number; month: BudgetMonth };
}

export interface StoredRecord { name: string; record: PurchaseRecord }

export interface KeptChunk {
  sequence: number;
  batch: string;
  readings: [time: number, contentType: number, content: string][];
  /** The mark of each reading, as verified at the purchase. Absent without signatures. */
  signatures?: { sensor: string; marks: Mark[] };
}

export interface StoreName { directory: string; address: string; offer: string }

/** The folder for new stores, and all folders in the order of the search for a store. */
export interface MarketFolders { home: string; all: string[] }

/** Each write is durable at its return. */
export interface PurchaseStore {
  /** The record at the time of the open. */
  readonly record?: PurchaseRecord;
  /** Fails if another user has taken over. */
  save(record: PurchaseRecord): Promise<void>;
  /** Only where another user can take over. Fails if one has. */
  confirm?(): Promise<void>;
  keep(chunk: KeptChunk): Promise<void>;
  /** Yields the kept chunks, of which some can repeat. */
  chunks(): AsyncGenerator<KeptChunk, void>;
  close(): Promise<void>;
}
