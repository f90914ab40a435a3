// Follower: the final readings of a stream or pattern, each once, in the order of the ledger.
//
// Invariant: a position names a commit, never a node's log, so it outlasts a crash and a failover.

import type { ReadingPage, ReadingsEvent, Signer, Status } from "./api.js";
import { sleep } from "./backoff.js";
import {
  RefusedError, UnreachableError, UsageError, type WeftError, hasCode, isTransient,
} from "./errors.js";
import { parseEvents } from "./events.js";
import { type Chunks, type Request, parse } from "./http.js";
import {
  type NameOptions, type Omission, type Selection, checkIssuers, warnOfOmission,
} from "./names.js";
import type { Endpoint, Nodes } from "./nodes.js";
import { type FollowedReading, isSealed, sealedError, toReading } from "./reading.js";
import { type SelectorOptions, toSelector } from "./selector.js";
import { call } from "./wasm.js";

export interface FollowOptions extends NameOptions, SelectorOptions {
  /** The cursor of a reading, or `"0"` for all stored readings. Default: new readings only. */
  after?: string;
  /** Reports a lost connection. The follower reconnects without a limit. */
  onDisconnect?: (error: WeftError) => void;
}

const RECONNECT_PAUSE_MS = 200;

/** Streams whose signers are remembered. Beyond this number, the node is asked again. */
const STREAMS_MAX = 65_536;

/** Time for which an answer of the node admits an issuer. */
const ADMITTED_MS = 60_000;

/** Time for which it refuses the same issuer. Short, because an owner can name a new signer. */
const REFUSED_MS = 2_000;

export async function* follow(
  nodes: Nodes, selection: Selection, options: FollowOptions,
): AsyncGenerator<FollowedReading, void> {
  const { signal, onDisconnect } = options;
  const { name: pattern, issuer, caller } = selection;
  const stream = (await call("filter", { pattern })).hasWildcard ? undefined : pattern;
  const isSelected = selector(nodes, selection, stream === undefined, options);
  const series = toSelector(options);
  const isAll = series.tags.length === 0 && series.fields.length === 0;
  const start = await findStart(nodes, options);
  let after = start.eventId;
  let hasWarned = false;
  for (let node: Endpoint | undefined, events; ;) {
    try {
      // The ids of `certified` keep the position of a quiet stream ahead of pruning.
      const kinds = "readings,certified";
      // The follower selects the sensor itself, so that it can report the other issuers.
      const query = { stream, kinds, after, caller, issuer: issuer ?? (stream && "all") };
      const request = { path: "/v1/events", query, waits: true, signal };
      [node, events] = await nodes.retry((next) => subscribe(next, request), signal);
      for await (const { event, id, data } of parseEvents(events)) {
        const final = event === "readings" && parse<ReadingsEvent>(data);
        if (final && await isSelected(final)) {
          const { commit, decoded } = final;
          const leaf = final.number ?? final.leaf;
          for (const [row, content] of decoded.entries()) {
            if (commit === start.commit && leaf === start.leaf && row <= start.row) continue;
            signal?.throwIfAborted();
            if (isSealed(content)) {
              if (stream !== undefined) throw sealedError(stream);
              if (!hasWarned) console.warn(`skipped: ${sealedError(final.stream).message}`);
              hasWarned = true;
              continue;
            }
            if (!isAll && !(await call("selects", { ...series, row: content }))) continue;
            yield { ...toReading(final, content), cursor: `${commit}.${leaf}.${row}` };
          }
        }
        after = id ?? after;
      }
      throw new UnreachableError(node.url, "the event stream ended");
    } catch (error) {
      if (!node || !isTransient(error)) throw error;
      nodes.demote(node);
      onDisconnect?.(error);
      await sleep(RECONNECT_PAUSE_MS, signal);
    }
  }
}

/** Returns the parts of the cursor, and the id of the event before its transaction. */
async function findStart(nodes: Nodes, { after, signal }: FollowOptions) {
  const cursor = String(after ?? "0").trim();
  if (!/^(0|[1-9]\d{0,14}\.\d{1,9}\.\d{1,9})$/.test(cursor)) {
    throw new UsageError(`invalid cursor ${JSON.stringify(cursor)}; pass that of a reading`);
  }
  const [commit = 0, leaf = 0, row = 0] = cursor.split(".").map(Number);
  const complete = after === undefined || after === null
    ? (await nodes.json<Status>({ path: "/v1/status", signal })).finality.committed
    : Math.max(commit - 1, 0);
  return { commit, leaf, row, eventId: `0.${complete}.${leaf}` };
}

/** The answer of a node about one stream, and the issuer whose reading caused the request. */
interface KnownSigners { signers: Signer[]; answeredAt: number; askedFor: string }

/** Returns the test for what the feed of a node does not apply: a pattern, and a short name. */
function selector(nodes: Nodes, selection: Selection, isPattern: boolean, options: FollowOptions) {
  const { name: pattern, caller } = selection;
  const streams = new Map<string, KnownSigners>();
  const warned = new Set<string>();
  function warnOnce(omission: Omission): void {
    if (warned.has(omission.stream) || warned.size === STREAMS_MAX) return;
    warned.add(omission.stream);
    warnOfOmission(omission);
  }
  const { onOtherIssuers = warnOnce } = options;
  async function lookUp(stream: string, issuer: string, earlier: Signer[]): Promise<Signer[]> {
    const query = { stream, caller, last: 1 };
    const request = { path: "/v1/readings", query, signal: options.signal };
    const page = await nodes.json<ReadingPage>(request);
    checkIssuers(stream, page, isPattern || earlier.length > 0, { onOtherIssuers });
    // No stranger interrupts a follower by making the name ambiguous.
    if (page.resolution.by === "ambiguous") return earlier;
    const { signers } = page.resolution;
    return signers.length > 0 ? signers : [{ issuer }];
  }
  return async ({ stream, issuer, committed }: ReadingsEvent): Promise<boolean> => {
    const known = streams.get(stream);
    if (!known && !(await call("filter", { pattern, name: stream })).matches) return false;
    if (selection.issuer) return true;
    const counts = (one: Signer) => one.issuer === issuer && committed <= (one.until ?? Infinity);
    const ageMs = performance.now() - (known?.answeredAt ?? 0);
    if (known?.signers.some(counts) && ageMs < ADMITTED_MS) return true;
    if (known?.askedFor === issuer && ageMs < REFUSED_MS) return false;
    const signers = await lookUp(stream, issuer, known?.signers ?? []);
    if (!known && streams.size === STREAMS_MAX) streams.clear();
    streams.set(stream, { signers, answeredAt: performance.now(), askedFor: issuer });
    return signers.some(counts);
  };
}

async function subscribe(node: Endpoint, request: Request): Promise<[Endpoint, Chunks]> {
  try {
    return [node, await node.open(request)];
  } catch (error) {
    // Nodes before 0.5.0 send all issuers by default, and refuse that word.
    if (hasCode(error, "parameter") && request.query?.issuer === "all") {
      return subscribe(node, { ...request, query: { ...request.query, issuer: undefined } });
    }
    if (hasCode(error, "cursor")) {
      // Transient: this node may still fetch the commit, and another node may have the commit.
      const cause = `${node.url} has not reached the cursor; check that its network is the same`;
      throw new RefusedError("cursor", cause, 503);
    }
    throw error;
  }
}
