// Drafts: checked bodies without a sequence, from the values of a program.

import type { Commit } from "./api.js";
import { type Bytes, toHex } from "./bytes.js";
import { NotFoundError, UsageError, describe } from "./errors.js";
import type { CallOptions } from "./http.js";
import type { Nodes } from "./nodes.js";
import { call } from "./wasm.js";

/** Numbers and strings are posted as text, bytes as `raw`, and all other values as JSON. */
export type Value = number | bigint | string | boolean | object;

export interface PostOptions extends CallOptions {
  /** Time of the measurement; a number counts ms since the Unix epoch. Default: now. */
  time?: Date | number;
  /** Content type, if it does not follow from the value. */
  type?: "text" | "raw" | "json" | "cbor" | "senml-json" | "senml-cbor";
  /**
   * Confirms that each partner may read the stream, for good. A site needs this for the first post
   * of the account to a stream.
   */
  public?: boolean;
}

export interface PostManyOptions extends PostOptions {
  /** Posts up to 256 values per transaction. The values of one batch get equal results. */
  batch?: boolean;
}

export interface Batch {
  draft: string;
  /** Number of readings. */
  count: number;
}

export interface Transfer { to: string; amount: bigint | number | string; reference: string }

export interface Payment {
  draft: string;
  expires: number;
  /** Amount and receiver, in the words of the Rust library, which compares them. */
  summary: string;
}

/** Time for which a payment can take effect, as for `weft send`. */
const PAYMENT_LIFETIME_MS = 600_000;

/** Drafts per call of the WebAssembly, whose memory never shrinks. */
const PACKED_MAX = 1_024;

export function draftReading(stream: string, value: Value, options: PostOptions): Promise<string> {
  const now = Date.now();
  const time = Math.floor(Number(options.time ?? now));
  if (!Number.isFinite(time)) throw new UsageError(`invalid time ${options.time}; pass a Date`);
  const [type, content] = encode(value);
  const contentType = options.type ?? type;
  return call("reading", { stream, contentType, content: toHex(content), time, now });
}

/** Packs the drafts of readings into batches, in their order. */
export async function draftBatches(stream: string, drafts: string[]): Promise<Batch[]> {
  const batches = [];
  for (let at = 0; at < drafts.length; at += PACKED_MAX) {
    batches.push(...await call("batches", { stream, drafts: drafts.slice(at, at + PACKED_MAX) }));
  }
  return batches;
}

export async function draftTransfer(
  nodes: Nodes, { to, amount, reference }: Transfer, signal?: AbortSignal,
): Promise<Payment> {
  if (typeof amount === "number" && !Number.isSafeInteger(amount)) {
    throw new UsageError(`the amount ${amount} is no exact integer; pass base units as a bigint`);
  }
  const { prefix } = await nodes.network(signal);
  const { time, expires, commit } = await validity(nodes, signal);
  const beacon = commit?.reference;
  const fields = { to, prefix, amount: String(amount), reference, time, expires, beacon };
  const draft = await call("transfer", fields);
  return { draft, expires, summary: `payment of ${BigInt(amount)} to ${to.trim().toLowerCase()}` };
}

/** The time and the expiry of a body that moves money, with the newest commit. */
export async function validity(nodes: Nodes, signal?: AbortSignal) {
  const commit = await nodes.json<Commit>({ path: "/v1/commits/latest", signal }).catch((error) => {
    if (!(error instanceof NotFoundError)) throw error;
    return undefined;
  });
  const time = Date.now();
  return { time, expires: Math.max(time, commit?.time ?? 0) + PAYMENT_LIFETIME_MS, commit };
}

function encode(value: Value): [type: string, content: Bytes] {
  if (typeof value === "string" || typeof value === "bigint") return ["text", String(value)];
  if (value instanceof ArrayBuffer || value instanceof Uint8Array) return ["raw", value];
  try {
    if (value === undefined || value === null) throw new Error("the value is missing");
    return [typeof value === "number" ? "text" : "json", JSON.stringify(value, refuseLoss)];
  } catch (error) {
    const next = "pass finite numbers, strings, plain objects, arrays or a Uint8Array";
    throw new UsageError(`invalid reading: ${describe(error)}; ${next}`);
  }
}

/** JSON would turn NaN into null, and a Map or a Promise into `{}`. */
function refuseLoss(_name: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (Number.isFinite(value) || /^(Object|Array|String|Boolean|Null|Undefined)$/.test(kind)) {
    return value;
  }
  throw new Error(`JSON has no ${kind === "Number" ? value : kind}`);
}
