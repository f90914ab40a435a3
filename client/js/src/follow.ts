// Follower: the final readings of a stream or pattern, each once, in the order of the ledger.
//
// Invariant: a position names a commit, never a node's log, so it outlasts a crash and a failover.

import type { Origin, ReadingPage, ReadingsEvent, Status } from "./api.js";
import { sleep } from "./backoff.js";
import {
  RefusedError, UnreachableError, UsageError, type WeftError, describe, hasCode, isTransient,
} from "./errors.js";
import { parseEvents } from "./events.js";
import { type CallOptions, type Chunks, type Request, parse } from "./http.js";
import type { Endpoint, Nodes } from "./nodes.js";
import { type FollowedReading, toReading } from "./reading.js";
import { call } from "./wasm.js";

export interface FollowOptions extends CallOptions {
  /** The cursor of a reading, or `"0"` for all stored readings. Default: new readings only. */
  after?: string;
  /** An address, or `"all"`. Default: the account that posted to the stream first. */
  issuer?: string;
  /** Reports a lost connection. The follower reconnects without a limit. */
  onDisconnect?: (error: WeftError) => void;
}

const RECONNECT_PAUSE_MS = 200;

/** Streams whose default issuer is remembered. Beyond this number, the node is asked again. */
const ISSUERS_MAX = 65_536;

export async function* follow(
  nodes: Nodes, pattern: string, options: FollowOptions,
): AsyncGenerator<FollowedReading, void> {
  const { issuer, signal, onDisconnect } = options;
  const stream = (await call("filter", { pattern })).hasWildcard ? undefined : pattern;
  const isSelected = selector(nodes, pattern, options);
  const start = await findStart(nodes, options);
  let after = start.eventId;
  for (let node: Endpoint | undefined, events; ;) {
    try {
      // The ids of `certified` keep the position of a quiet stream ahead of pruning.
      const kinds = "readings,certified";
      const query = { stream, kinds, after, issuer: issuer === "all" ? undefined : issuer };
      const request = { path: "/v1/events", query, waits: true, signal };
      [node, events] = await nodes.retry((next) => subscribe(next, request), signal);
      for await (const { event, id, data } of parseEvents(events)) {
        const final = event === "readings" && parse<ReadingsEvent>(data);
        if (final && await isSelected(final)) {
          const { commit, leaf, decoded } = final;
          for (const [row, content] of decoded.entries()) {
            if (commit === start.commit && leaf === start.leaf && row <= start.row) continue;
            signal?.throwIfAborted();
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

/** Returns the test for the two conditions that a node does not apply: pattern and first issuer. */
function selector(nodes: Nodes, pattern: string, options: FollowOptions) {
  const issuers = new Map<string, string>();
  return async ({ stream, issuer }: Origin): Promise<boolean> => {
    if (!issuers.has(stream)) {
      if (!(await call("filter", { pattern, name: stream })).matches) return false;
      if (options.issuer) return true;
      const request = { path: "/v1/readings", query: { stream, last: 1 }, signal: options.signal };
      if (issuers.size === ISSUERS_MAX) issuers.clear();
      issuers.set(stream, (await nodes.json<ReadingPage>(request)).issuer ?? issuer);
    }
    return issuers.get(stream) === issuer;
  };
}

async function subscribe(node: Endpoint, request: Request): Promise<[Endpoint, Chunks]> {
  try {
    return [node, await node.open(request)];
  } catch (error) {
    if (hasCode(error, "cursor")) {
      // Transient: this node may still fetch the commit, and another node may have the commit.
      const cause = `${node.url} has not reached the cursor; check that its network is the same`;
      throw new RefusedError("cursor", cause, 503);
    }
    if (hasCode(error, "parameter") && describe(error).startsWith("kinds")) {
      const cause = `${node.url} has no feed of final readings; upgrade the node`;
      throw new RefusedError("parameter", cause, 400);
    }
    throw error;
  }
}
