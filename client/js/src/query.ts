// Queries by time, and the list of streams. Their cursors are valid at each node.

import type { FinalReading, ReadingPage, StreamPage } from "./api.js";
import { NotFoundError, UsageError } from "./errors.js";
import type { Request } from "./http.js";
import { type NameOptions, type Selection, checkIssuers } from "./names.js";
import type { Endpoint, Nodes } from "./nodes.js";
import { type Reading, isSealed, sealedError, toReading } from "./reading.js";
import { type SelectorOptions, selectorQuery } from "./selector.js";
import { call } from "./wasm.js";

export interface RangeLimits {
  /** Start, inclusive: a date, a Unix time, RFC 3339, or a span before now such as `"1h"`. */
  since?: Date | number | string;
  /** End, exclusive. */
  until?: Date | number | string;
  /** Accepts a range of which the node has deleted a part, instead of the error `pruned`. */
  partial?: boolean;
}

export interface ReadOptions extends NameOptions, RangeLimits, SelectorOptions {
  /** Limits the range to this many newest readings of each stream. */
  last?: number;
  /** Applies `last` to each set of tags, in place of the whole stream. */
  perSeries?: boolean;
  /** Selects the first reading of each interval and series. `Client.series` has the extremes. */
  everyMs?: number;
}

/** A stream, with the figures of the sensor that its name means. */
export interface Stream {
  name: string;
  /** Empty if the name is ambiguous. */
  issuer: string;
  /** Number of accounts whose readings are omitted. */
  otherIssuers: number;
  /** Number of stored readings. */
  readings: number;
  /** Missing for a private or paid stream. */
  last?: Reading;
}

const PAGE_ITEMS = 1_000;

export async function* scan(
  nodes: Nodes, selection: Selection, options: ReadOptions,
): AsyncGenerator<Reading, void> {
  const { hasWildcard } = await call("filter", { pattern: selection.name });
  const all = { ...selection, issuer: undefined };
  const streams = hasWildcard ? await listStreams(nodes, all, options.signal) : [];
  // A pattern without streams fails as an unknown name does.
  const isMatch = streams.length > 0;
  let sealed: string | undefined;
  let hasReadings = false;
  for (const { name } of isMatch ? streams : [selection]) {
    for await (const row of scanStream(nodes, { ...selection, name }, isMatch, options)) {
      if (isSealed(row)) {
        sealed = name;
        continue;
      }
      hasReadings = true;
      yield toReading(row, row);
    }
  }
  if (sealed !== undefined) {
    if (!hasReadings) throw sealedError(sealed);
    console.warn(`skipped: ${sealedError(sealed).message}`);
  } else if (!hasReadings && (options.tags || options.fields)) {
    // No selector matches a sealed batch.
    await checkNames(nodes, selection, { signal: options.signal });
  }
}

/** Fails or reports as `scan` does for unknown, ambiguous and sealed streams. */
export async function checkNames(
  nodes: Nodes, selection: Selection, { signal, onOtherIssuers }: NameOptions,
): Promise<void> {
  const newest = scan(nodes, selection, { last: 1, partial: true, signal, onOtherIssuers });
  while (!(await newest.next()).done);
}

async function* scanStream(
  nodes: Nodes, { name: stream, issuer, caller }: Selection, isMatch: boolean, options: ReadOptions,
): AsyncGenerator<FinalReading, void> {
  const { last, everyMs: every, partial, signal } = options;
  const [since, until] = [options.since, options.until].map(toParameter);
  const per = options.perSeries ? "series" : undefined;
  const range = { stream, since, until, last, every, issuer, per, ...selectorQuery(options) };
  let checked: Endpoint | undefined;
  // After a cursor, a node also returns readings that arrived since the first page.
  let remaining = per ? Infinity : last ?? Infinity;
  for (let after: string | undefined; ;) {
    // The cursor replaces the start: a span such as `1h` moves with the clock, past the cursor.
    const start = after ? { after, since: undefined } : {};
    const query = { ...range, ...start, caller, final: 1, limit: PAGE_ITEMS };
    const page = await nodes.retry(async (node) => {
      const request = { path: "/v1/readings", query, signal };
      const page = await node.json<ReadingPage>(request);
      if (page.pruned_before && !partial && node !== checked && hasSensor(page)) {
        await requireAll(node, { ...range, caller }, signal);
      }
      checked = node;
      return page;
    }, signal);
    if (page.issuer_count === 0) {
      const cause = `the stream ${JSON.stringify(stream)} has no final readings`;
      throw new NotFoundError("not_found", `${cause}; streams() lists the names`);
    }
    if (after === undefined) checkIssuers(stream, page, isMatch, options);
    yield* page.readings.slice(0, remaining);
    remaining -= page.readings.length;
    if (!page.more || remaining <= 0) return;
    after = page.next;
    // Another node can have other issuers, but has the same published names.
    if (!page.resolution.owner) range.issuer ??= page.issuer ?? undefined;
  }
}

export async function listStreams(
  nodes: Nodes, { name: pattern, issuer, caller }: Selection, signal?: AbortSignal,
): Promise<Stream[]> {
  const { covering } = await call("filter", { pattern });
  const streams = [];
  for (let after: string | undefined; ;) {
    const query = { pattern: covering, issuer, caller, after };
    const page: StreamPage = await nodes.json({ path: "/v1/streams", query, signal });
    for (const { name, issuer, resolution, readings, last } of page.streams) {
      if (!(await call("filter", { pattern, name })).matches) continue;
      const otherIssuers = resolution.other_issuers;
      const newest = last && !isSealed(last) ? toReading(last, last) : undefined;
      streams.push({ name, issuer, otherIssuers, readings, last: newest });
    }
    if (!page.more) return streams;
    after = page.next;
  }
}

/** False if the stream has only readings that are not selected, for which an export fails. */
function hasSensor({ resolution, issuer_count }: ReadingPage): boolean {
  return !resolution.other_issuers || resolution.other_issuers !== issuer_count;
}

/** Lets the node decide whether a range is complete: its export refuses a pruned range. */
export async function requireAll(node: Endpoint, range: Request["query"], signal?: AbortSignal) {
  const rows = await node.open({ path: "/v1/readings.csv", query: { ...range, long: 1 }, signal });
  await rows.return();
}

export function toParameter(time: RangeLimits["since"]): string | number | undefined {
  if (!(time instanceof Date)) return time;
  if (Number.isNaN(time.getTime())) throw new UsageError("since or until is an invalid Date");
  return time.toISOString();
}
