// Proofs of the batches of an offer: from the node, or from the seller if the node has pruned them.
//
// Invariant: a proof of the seller counts only after the WebAssembly has verified it.

import type { ReadingPage } from "../api.js";
import { type Bytes, toHex } from "../bytes.js";
import { ProofError, RefusedError, UnreachableError } from "../errors.js";
import type { Nodes } from "../nodes.js";
import { fetchUnchecked } from "../verify.js";
import { type Trusted, call } from "../wasm.js";
import type { Seller } from "./seller.js";
import type { Evidence, Lookup } from "./steps.js";
import { ENDLESS } from "./types.js";

interface Epoch { next?: number | null; handover?: string | null }

/** Most requests in a search for the first chunk with a proof. */
const PROBES_MAX = 8;

export class Proofs {
  private anchor?: Trusted;

  constructor(
    private readonly nodes: Nodes,
    private readonly seller: Seller,
    private readonly committee?: Bytes,
    private readonly signal?: AbortSignal,
  ) {}

  /** The given committee, or else the genesis that the node states. */
  async trusted(): Promise<Trusted> {
    const { nodes, committee, signal } = this;
    return this.anchor ??= {
      trust: toHex(committee ?? await nodes.bytes({ path: "/v1/genesis", signal })),
      genesis: (await nodes.network(signal)).genesis,
    };
  }

  /** Fetches the evidence of a batch, for a verifier that trusts the committee of `epoch`. */
  async find({ body, chunk }: Lookup, epoch = 0): Promise<Evidence> {
    const { nodes, signal } = this;
    const proof = await fetchUnchecked(nodes, body, { epoch, signal }).catch(unless(404, 410));
    if (proof) return { proof: toHex(proof) };
    if (chunk === null) return {};
    const answer = await this.seller.proof(chunk, signal).catch((error) => {
      // The buyer repeats the lookup of a missing batch.
      if (!(error instanceof UnreachableError)) throw error;
    });
    const proved = await this.verify(chunk, answer?.proof);
    return proved?.body === body ? { kept: proved.kept } : {};
  }

  /** Whether the source of the offer has sealed this batch for its stream. */
  async isOffered(lookup: Lookup): Promise<boolean> {
    // A site withholds only the batches that are not for sale.
    const evidence = await this.find(lookup).catch(unless(401, 403));
    const request = { ...await this.trusted(), ...evidence, body: lookup.body };
    return call("chunkProven", { ...request, offer: this.seller.offer }, ProofError);
  }

  /** The first chunk at or after `from` whose batch the node or the seller proves. */
  async firstProvable(from: number): Promise<number> {
    const atNode = Math.max(from, await this.firstAtNode());
    let chunk = from;
    for (let count = 0; count < PROBES_MAX && chunk < atNode; count++) {
      const { proof, next } = await this.seller.proof(chunk, this.signal);
      if (await this.verify(chunk, proof)) return chunk;
      chunk = next;
    }
    return atNode;
  }

  private async firstAtNode(): Promise<number> {
    const { stream, source } = this.seller.offer;
    const query = { stream, issuer: source, since: 0, limit: 1 };
    const request = { path: "/v1/readings", query, signal: this.signal };
    // A site proves the batches of its offers to everybody, but lists them only after a login.
    const page = await this.nodes.json<ReadingPage>(request).catch(unless(401, 403));
    if (!page?.pruned_before) return 0;
    const [first] = page.readings;
    if (!first) return ENDLESS;
    return await call("chunkOf", first.data ?? toHex(first.text ?? "")) ?? 0;
  }

  private async verify(chunk: number, proof?: string) {
    if (!proof) return null;
    const request = { path: "/v1/status", signal: this.signal };
    const { finality } = await this.nodes.json<{ finality: { lowest: number } }>(request);
    return call("chunkKeptProof", {
      ...await this.trusted(), offer: this.seller.offer, chunk, proof,
      lowest: finality.lowest, handovers: await this.handovers(),
    }, ProofError);
  }

  private async handovers(): Promise<string[]> {
    const all = [];
    for (let number = 0; ;) {
      const request = { path: `/v1/network/configs/${number}`, signal: this.signal };
      const epoch: Epoch | undefined = await this.nodes.json<Epoch>(request).catch(unless(404));
      if (epoch?.handover) all.push(epoch.handover);
      if (!epoch?.next || epoch.next <= number) return all;
      number = epoch.next;
    }
  }
}

/** A handler that throws each error, unless it is a refusal with one of `statuses`. */
function unless(...statuses: number[]) {
  return (error: unknown): undefined => {
    if (!(error instanceof RefusedError && statuses.includes(error.status ?? 0))) throw error;
  };
}
