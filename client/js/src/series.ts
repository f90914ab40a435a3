// Series: minimum, mean, maximum and more per interval, which the node calculates from its index.

import type { SeriesPage } from "./api.js";
import { NotFoundError, UsageError } from "./errors.js";
import { type NameOptions, type Selection, warnOfOmission } from "./names.js";
import type { Endpoint, Nodes } from "./nodes.js";
import { type RangeLimits, checkNames, requireAll, toParameter } from "./query.js";
import { type SelectorOptions, selectorQuery } from "./selector.js";

export interface SeriesOptions extends NameOptions, RangeLimits, SelectorOptions {
  /** Length of an interval, in ms or as `"15m"`, `"1d"` or `"1mo"`. Default: the whole range. */
  every?: number | string;
  /** Time zone of days and of times without an offset, such as `"Europe/Berlin"`. Default: UTC. */
  zone?: string;
}

/** One quantity of one sensor. Numbers in another unit are another series. */
export interface Series {
  stream: string;
  tags: Record<string, string>;
  field: string;
  unit: string | null;
  /** The intervals that have numbers, the oldest first. */
  intervals: Summary[];
}

/** The numbers of one series in one interval. */
export interface Summary {
  /** Start of the interval. Without `every`: the time of the oldest number. */
  time: Date;
  count: number;
  min: number;
  /** Null if the sum overflows. */
  mean: number | null;
  max: number;
  sum: number | null;
  first: number;
  last: number;
  firstTime: Date;
  lastTime: Date;
}

/** Intervals of all series of one call. */
const INTERVALS_MAX = 2_000_000;

export async function fetchSeries(
  nodes: Nodes, selection: Selection, options: SeriesOptions,
): Promise<Series[]> {
  const all: Series[] = [];
  const ambiguous = new Set<string>();
  let intervals = 0;
  for await (const page of pages(nodes, selection, options)) {
    for (const series of page.series) {
      intervals += series.intervals.length;
      all.push(toSeries(series));
    }
    if (intervals > INTERVALS_MAX) {
      const next = "select longer intervals, a shorter range, or fewer streams and fields";
      throw new UsageError(`the series have more than ${INTERVALS_MAX} intervals; ${next}`);
    }
    for (const name of page.truncated) {
      console.warn(`${JSON.stringify(name)} exceeds a limit of series, so some are missing`);
    }
    for (const { stream, since, until } of page.erased) {
      const [from, to] = [since, until].map((time) => new Date(time).toJSON());
      console.warn(`the owner erased ${JSON.stringify(stream)} from ${from} until ${to}`);
    }
    for (const stream of page.ambiguous) ambiguous.add(stream);
  }
  if (all.length === 0 || options.onOtherIssuers) await checkNames(nodes, selection, options);
  else for (const stream of ambiguous) warnOfOmission({ stream, isAmbiguous: true });
  return all;
}

async function* pages(
  nodes: Nodes, selection: Selection, options: SeriesOptions,
): AsyncGenerator<SeriesPage, void> {
  const { name: stream, issuer, caller } = selection;
  const { every, zone, partial, signal } = options;
  const [since, until] = [options.since, options.until].map(toParameter);
  const range = { stream, issuer, caller, since, until };
  const query = { ...range, every, zone, ...selectorQuery(options) };
  let checked: Endpoint | undefined;
  async function fetchPage(node: Endpoint, after?: string): Promise<SeriesPage> {
    const request = { path: "/v1/series", query: { ...query, after }, waits: true, signal };
    const page = await node.json<SeriesPage>(request).catch(async (error) => {
      if (!(error instanceof NotFoundError)) throw error;
      // Reports an unknown name as a read does.
      await checkNames(nodes, selection, { signal });
      throw error;
    });
    if (page.pruned_before && !partial && node !== checked) await requireAll(node, range, signal);
    checked = node;
    return page;
  }
  let after: string | undefined;
  do {
    const page = await nodes.retry((node) => fetchPage(node, after), signal);
    yield page;
    after = page.next ?? undefined;
  } while (after !== undefined);
}

function toSeries({ stream, tags, field, unit, intervals }: SeriesPage["series"][number]): Series {
  const summaries = intervals.map((one): Summary => {
    const { count, min, mean, max, sum, first, last } = one;
    const times = { firstTime: new Date(one.first_time), lastTime: new Date(one.last_time) };
    return { time: new Date(one.time), count, min, mean, max, sum, first, last, ...times };
  });
  return { stream, tags, field, unit, intervals: summaries };
}
