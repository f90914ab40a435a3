// Proofs of transactions: their download, and their verification without a node.

import { Backoff } from "./backoff.js";
import { type Bytes, toBytes, toHex } from "./bytes.js";
import { ProofError, UsageError, hasCode } from "./errors.js";
import type { CallOptions, Request } from "./http.js";
import type { Nodes } from "./nodes.js";
import { type Reading, toReading } from "./reading.js";
import { call } from "./wasm.js";

export interface ProofOptions extends CallOptions {
  /** Epoch of the committee that the verifier trusts. Default 0, the genesis. */
  epoch?: number;
}

/** Statements of a valid proof. A member of a bundle has its own `id` and `body`. */
export interface Proven {
  /** Genesis id of the trusted network. */
  genesis: string;
  id: string;
  body: string;
  /** The account that signed. Compare it with the expected one: anyone can post to any stream. */
  issuer: string;
  commit: number;
  /** Whether the body took effect. If not, `readings` and `payments` are empty. */
  applied: boolean;
  /** The outcome in words. */
  outcome: string;
  /** Ledger times between which the body was signed. */
  notBefore?: Date;
  notAfter: Date;
  /** Readings with the times that the issuer stated. */
  readings: Reading[];
  payments: Payment[];
}

export interface Payment {
  to: string;
  /** In base units. */
  amount: bigint;
  reference: string;
}

/** A longer input is refused. The proof of a transaction has some kilobytes per handover. */
export const INPUT_BYTES_MAX = 16 << 20;

/** A node of 0.4.0 sends the proof of a bundle only to a client that states this protocol. */
const PROTOCOL = 8;

/**
 * Verifies a proof without a node, and throws a `ProofError` if the proof is invalid.
 *
 * @param trust Content of a file of `weft committee save`, or the result of `Client.genesis`.
 */
export async function verify(proof: ArrayBuffer | ArrayBufferView, trust: Bytes): Promise<Proven> {
  const proven = await call("verify", await toClaim(proof, trust), ProofError);
  return {
    ...proven,
    notBefore: proven.notBefore === null ? undefined : new Date(proven.notBefore),
    notAfter: new Date(proven.notAfter),
    readings: proven.readings.flatMap(({ rows, ...origin }) =>
      rows.map((row) => toReading({ ...origin, issuer: proven.issuer }, row))),
    payments: proven.payments.map((payment) => ({ ...payment, amount: BigInt(payment.amount) })),
  };
}

/** Checks the arguments of a verification. An invalid committee is no fault of the proof. */
export async function toClaim(
  proof: ArrayBuffer | ArrayBufferView, trust: Bytes,
): Promise<{ trust: string; proof: string }> {
  if (toBytes(proof).length + toBytes(trust).length > INPUT_BYTES_MAX) {
    const next = "check both files, or use `weft verify`";
    throw new UsageError(`proof and committee exceed ${INPUT_BYTES_MAX} bytes; ${next}`);
  }
  const claim = { trust: toHex(trust), proof: toHex(proof) };
  await call("trust", claim.trust);
  return claim;
}

/** Fetches the proof of a transaction, a body or a member. Refuses the proof of another id. */
export async function fetchProof(
  nodes: Nodes, id: string, options: ProofOptions, token?: string,
): Promise<Uint8Array> {
  const proof = await fetchUnchecked(nodes, id, options, token);
  const ids = await call("claimedIds", toHex(proof), ProofError);
  if (ids.includes(id.toLowerCase())) return proof;
  throw new ProofError(`the node sent the proof of ${ids[0]}, not of ${id}`);
}

/** As `fetchProof`, for a caller that compares the id when it verifies the proof. */
export function fetchUnchecked(
  nodes: Nodes, id: string, { epoch, signal }: ProofOptions, token?: string,
): Promise<Uint8Array> {
  const path = `/v1/proofs/${encodeURIComponent(id)}`;
  const query = { trust: epoch, protocol: PROTOCOL };
  return waitForProof(nodes, { path, query, signal, ...(token && { token }) });
}

/** Repeats a request for a proof until the validators have signed what the proof needs. */
export async function waitForProof(nodes: Nodes, request: Request): Promise<Uint8Array> {
  const backoff = new Backoff(nodes.patienceMs, request.signal);
  for (;;) {
    try {
      return await nodes.bytes(request);
    } catch (error) {
      if (!hasCode(error, "not_final", "not_proven")) throw error;
      await backoff.pause(error);
    }
  }
}
