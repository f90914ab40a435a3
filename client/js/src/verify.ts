// Offline verification of proofs.

import { type Bytes, toBytes, toHex } from "./bytes.js";
import { ProofError, UsageError } from "./errors.js";
import { type Reading, toReading } from "./reading.js";
import { call } from "./wasm.js";

/** Statements of a valid proof. */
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

/** A longer input is refused. A proof has some kilobytes, and as many per handover. */
const INPUT_BYTES_MAX = 16 << 20;

/**
 * Verifies a proof without a node, and throws a `ProofError` if the proof is invalid.
 *
 * @param trust Content of a file of `weft committee save`, or the result of `Client.genesis`.
 */
export async function verify(proof: ArrayBuffer | ArrayBufferView, trust: Bytes): Promise<Proven> {
  if (toBytes(proof).length + toBytes(trust).length > INPUT_BYTES_MAX) {
    throw new UsageError(`proof and committee exceed ${INPUT_BYTES_MAX} bytes; check both files`);
  }
  const request = { trust: toHex(trust), proof: toHex(proof) };
  // Separately, because an invalid committee is no fault of the proof.
  await call("trust", request.trust);
  const { stream, rows, ...proven } = await call("verify", request, ProofError);
  return {
    ...proven,
    notBefore: proven.notBefore === null ? undefined : new Date(proven.notBefore),
    notAfter: new Date(proven.notAfter),
    readings: rows.map((row) => toReading({ ...proven, stream }, row)),
    payments: proven.payments.map((payment) => ({ ...payment, amount: BigInt(payment.amount) })),
  };
}
