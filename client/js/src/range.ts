// Range proofs: all readings that an issuer committed to a counted stream in a span of ledger time.

import type { Count, ReadingPage, Status } from "./api.js";
import { type Bytes, fromHex, toHex } from "./bytes.js";
import { NotFoundError, ProofError, UsageError } from "./errors.js";
import type { Request } from "./http.js";
import { type NameOptions, type Selection, checkIssuers } from "./names.js";
import type { Nodes } from "./nodes.js";
import { type Content, toContent } from "./reading.js";
import { INPUT_BYTES_MAX, type ProofOptions, toClaim, waitForProof } from "./verify.js";
import { call } from "./wasm.js";

export interface RangeOptions extends NameOptions, ProofOptions {
  /** First ledger time, as a date or in ms. Default: the earliest that the node can prove. */
  since?: Date | number;
  /** First ledger time after the span. Default: now, or the end of the count. */
  until?: Date | number;
}

/**
 * The statement that a proof must make. A proof of a shorter span, or of the same stream name of
 * another account, is valid too.
 */
export interface RangeCheck {
  /** An address. */
  issuer?: string;
  stream?: string;
  /** The proven span must contain this start and this end. */
  since?: Date | number;
  until?: Date | number;
  /** Requires that a sensor has signed each reading itself: `"any"`, or its address. */
  sensorSignature?: string;
}

/** A part of time, without its end. */
export interface Interval { since: Date; until: Date }

/** Statements of a valid range proof. */
export interface ProvenRange extends Interval {
  /** What is proved, in words: all that the issuer committed to the stream in the span. */
  statement: string;
  /** Genesis id of the trusted network. */
  genesis: string;
  issuer: string;
  stream: string;
  /** The commit whose state the proof has. */
  commit: number;
  summary: RangeSummary;
  /** Addresses of the sensors that have signed readings themselves. */
  sensors: string[];
  /** In the order of the ledger, with the times that the issuer stated. */
  readings: CountedReading[];
}

/** Signs that the issuer has dropped or delayed readings before it committed them. */
export interface RangeSummary {
  /** The longest part of the span without a reading, in the time of the device. */
  longestGap: Interval;
  /** The longest time between two readings, also outside of the span, as in an import. */
  longestPause: Interval | null;
  /** The longest time from a reading to its commit. */
  largestDelayMs: number;
  /** Number of sealed batches without their plaintext. Their readings and gaps are unknown. */
  unopened: number;
  /** Number of readings and batches after the span, up to `commit`. Some can be late ones. */
  later: number;
  /** The halts of the ledger that overlap the span. The list is complete from `haltsSince` on. */
  halts: Interval[];
  haltsSince: Date;
}

export interface CountedReading extends Content {
  /** Ledger time of the commit. */
  committed: Date;
}

/**
 * Verifies a range proof without a node, and throws a `ProofError` if the proof is invalid or
 * states less than `check` requires.
 *
 * @param trust Content of a file of `weft committee save`, or the result of `Client.genesis`.
 */
export async function verifyRange(
  proof: ArrayBuffer | ArrayBufferView, trust: Bytes, check: RangeCheck = {},
): Promise<ProvenRange> {
  const claim = { ...await toClaim(proof, trust), sensorSignature: check.sensorSignature };
  const proven = await call("verifyRange", claim, ProofError);
  const { genesis, issuer, stream, commit, largestDelayMs, unopened, later } = proven;
  const { since, until } = toInterval(proven.span);
  const span = `from ${since.toISOString()} until ${until.toISOString()}`;
  const statement = `all that ${issuer} committed to ${stream} ${span}`;
  const [first, end] = proven.span;
  const from = toMillis("since", check.since);
  const to = toMillis("until", check.until);
  const isRequired = (check.issuer?.toLowerCase() ?? issuer) === issuer
    && (check.stream ?? stream) === stream
    && (from === undefined || (first <= from && from < end))
    && (to === undefined || (first < to && to <= end));
  if (!isRequired) throw new ProofError(`it shows only ${statement}`);
  return {
    statement, genesis, issuer, stream, since, until, commit, sensors: proven.sensors,
    summary: {
      longestGap: toInterval(proven.longestGap), largestDelayMs, unopened, later,
      longestPause: proven.longestPause && toInterval(proven.longestPause),
      halts: proven.halts.map(toInterval), haltsSince: new Date(proven.haltsSince),
    },
    readings: proven.leaves.flatMap(([committed, rows]) =>
      rows.map((row) => ({ ...toContent(row), committed: new Date(committed) }))),
  };
}

/** Fetches the parts of a proof, and joins them. Refuses the proof of another span. */
export async function fetchRange(
  nodes: Nodes, selection: Selection, options: RangeOptions,
): Promise<Uint8Array> {
  const { epoch: trust, signal } = options;
  let since = toMillis("since", options.since);
  const end = toMillis("until", options.until);
  const query = { stream: selection.name, issuer: await findIssuer(nodes, selection, options) };
  const count = await findCount(nodes, { path: "/v1/counts", query, signal }, since ?? end);
  const until = end ?? count.end
    ?? (await nodes.json<Status>({ path: "/v1/status", signal })).finality.time + 1;
  since ??= count.provable_since;
  if (until < since) throw new UsageError("the span ends before it begins; pass a later `until`");
  const parts = [];
  let length = 0;
  do {
    const request = { path: "/v1/ranges", query: { ...query, since, until, trust }, signal };
    const bytes = await waitForProof(nodes, request);
    length += bytes.length;
    if (length > INPUT_BYTES_MAX) {
      const next = "pass a shorter span, or use `weft proof`";
      throw new UsageError(`the range proof exceeds ${INPUT_BYTES_MAX} bytes; ${next}`);
    }
    const part = toHex(bytes);
    const [from, to] = await call("claimedSpan", part, ProofError);
    if (from !== since || to > until || (to <= from && to !== until)) {
      throw new ProofError("the node sent the proof of another span");
    }
    parts.push(part);
    since = to;
  } while (since < until);
  return fromHex(await call("joinRanges", parts));
}

/** Returns the address that posts the readings which the selection means. */
async function findIssuer(nodes: Nodes, selection: Selection, options: RangeOptions) {
  const { name: stream, issuer, caller } = selection;
  if (issuer && /^t?weft1[a-z0-9]{58,}$/i.test(issuer)) return issuer;
  const query = { stream, issuer, caller, last: 1 };
  const request = { path: "/v1/readings", query, signal: options.signal };
  const page = await nodes.json<ReadingPage>(request);
  checkIssuers(stream, page, false, options);
  if (page.issuer) return page.issuer;
  const cause = `no single account posts to ${JSON.stringify(stream)}`;
  throw new NotFoundError("not_found", `${cause}; pass its address as issuer`);
}

/** Returns the last count that began before `time`, or else the first one. */
async function findCount(nodes: Nodes, request: Request, time = Infinity): Promise<Count> {
  const { counts } = await nodes.json<{ counts: Count[] }>(request);
  counts.sort((one, other) => one.start - other.start);
  const count = counts.filter(({ start }) => start < time).at(-1) ?? counts[0];
  if (count) return count;
  const cause = `the ledger does not count ${JSON.stringify(request.query?.stream)}`;
  throw new NotFoundError("not_counted", `${cause}; its issuer or owner can start a count`);
}

function toMillis(name: string, time: Date | number | undefined): number | undefined {
  const ms = time instanceof Date ? time.getTime() : time;
  if (ms === undefined || (Number.isSafeInteger(ms) && ms >= 0)) return ms;
  throw new UsageError(`invalid ${name} ${String(time)}; pass a Date, or ms since 1970`);
}

function toInterval([since, until]: [number, number]): Interval {
  return { since: new Date(since), until: new Date(until) };
}
