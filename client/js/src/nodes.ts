// Failover: sends each request to the node that answered last, or else to the next one.
//
// Invariant: all answers come from nodes with the genesis of the first answer, and of a
// supported release.

import type { Status, Tips } from "./api.js";
import { Backoff } from "./backoff.js";
import { toText } from "./bytes.js";
import { RefusedError, UsageError, WeftError, hasCode, isTransient } from "./errors.js";
import { type Chunks, type Request, collect, notANode, open, parse } from "./http.js";

/** Time for which the first contact is retried: the node may be starting. */
const START_PATIENCE_MS = 5_000;

/** The oldest release that this package works with. */
const OLDEST_RELEASE = "0.4.0";

export type Network = Pick<Tips, "genesis" | "network" | "prefix" | "site" | "version">;

/** One node, with the reader token. */
export class Endpoint {
  /** Unknown after a failure, because another network may start at the same address. */
  network?: Network;

  constructor(readonly url: string, private readonly token?: string) {}

  get hasToken(): boolean {
    return Boolean(this.token);
  }

  open(request: Request): Promise<Chunks> {
    return open(this.url, { token: this.token, ...request });
  }

  async bytes(request: Request): Promise<Uint8Array> {
    return collect(await this.open(request));
  }

  async json<T>(request: Request): Promise<T> {
    return parse(toText(await this.bytes(request)));
  }
}

export class Nodes {
  /** The first listed node. */
  readonly first: Endpoint;
  /** In the order of the next tries. */
  private endpoints: Endpoint[];
  private genesis?: string;

  constructor(addresses: string, token: string | undefined, readonly patienceMs: number) {
    const urls = addresses.split(/[\s,]+/).filter(Boolean).map(toUrl);
    this.endpoints = urls.map((url) => new Endpoint(url, token));
    if (!this.endpoints[0]) throw new UsageError("the list of nodes is empty; pass an address");
    this.first = this.endpoints[0];
  }

  network(signal?: AbortSignal): Promise<Network> {
    return this.retry((node) => this.identify(node, signal), signal);
  }

  json<T>(request: Request): Promise<T> {
    return this.retry((node) => node.json(request), request.signal);
  }

  bytes(request: Request): Promise<Uint8Array> {
    return this.retry((node) => node.bytes(request), request.signal);
  }

  /** The time of the node that answered last, or else of this machine. Never fails. */
  async clock(signal?: AbortSignal): Promise<number> {
    let date = "";
    const onHeaders = (headers: Headers) => void (date = headers.get("date") ?? "");
    await this.endpoints[0]?.bytes({ path: "/healthz", onHeaders, signal }).catch(() => undefined);
    return Date.parse(date) || Date.now();
  }

  /** Repeats `attempt` after transient errors: at least once per node, then until the deadline. */
  async retry<T>(attempt: (node: Endpoint) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const limitMs = this.genesis ? Infinity : START_PATIENCE_MS;
    const backoff = new Backoff(Math.min(this.patienceMs, limitMs), signal);
    for (;;) {
      const errors = [];
      for (const node of this.endpoints) {
        try {
          await this.identify(node, signal);
          return await attempt(node);
        } catch (error) {
          if (!isTransient(error) && !hasCode(error, "other_network", "outdated")) throw error;
          errors.push(error);
          this.demote(node);
        }
      }
      const transient = errors.filter(isTransient);
      if (transient.length === 0) throw errors[0];
      await backoff.pause(transient.find((one) => one instanceof RefusedError) ?? transient[0]);
    }
  }

  /** Moves a node that failed to the end of the order. */
  demote(node: Endpoint): void {
    node.network = undefined;
    this.endpoints = [...this.endpoints.filter((other) => other !== node), node];
  }

  private async identify(node: Endpoint, signal?: AbortSignal): Promise<Network> {
    const network = node.network ?? await node.json<Tips | null>({ path: "/v1/tips", signal });
    if (!network?.genesis) throw notANode(`${node.url} names no network`);
    if (!node.network) await refuseOutdated(node, network, signal);
    this.genesis ??= network.genesis;
    if (network.genesis !== this.genesis) {
      const cause = `${node.url} has the genesis ${network.genesis}, not ${this.genesis}`;
      throw new RefusedError("other_network", `${cause}; use one client per network`);
    }
    return (node.network = network);
  }
}

/** A server that states no version, such as a proxy with few routes, is not refused. */
async function refuseOutdated(node: Endpoint, { version }: Network, signal?: AbortSignal) {
  try {
    version ??= (await node.json<Status | null>({ path: "/v1/status", signal }))?.version;
  } catch (error) {
    if (isTransient(error) || !(error instanceof WeftError)) throw error;
  }
  const numbers = /^\d+\.\d+\.\d+/.exec(version ?? "")?.[0];
  if (numbers && numbers.localeCompare(OLDEST_RELEASE, "en", { numeric: true }) < 0) {
    const cause = `the node at ${node.url} runs ${version}, and this program needs`
      + ` ${OLDEST_RELEASE} or later`;
    throw new WeftError("outdated", `${cause}; upgrade that node or site, or select another one`);
  }
}

function toUrl(address: string): string {
  const text = address.includes("://") ? address : `http://${address}`;
  const url = URL.parse(text);
  if (url?.username || url?.password) {
    throw new UsageError(`the address of ${url.host} has credentials; use the option token`);
  }
  if (!url || !/^https?:$/.test(url.protocol) || url.search) {
    throw new UsageError(`invalid node ${JSON.stringify(address)}; write http://HOST:PORT`);
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}
