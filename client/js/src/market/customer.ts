// Customer of a shop: the token for its own statement, and the proofs of its payments.
//
// The token is a signed payment to the account itself, which no ledger can apply: it has expired,
// and names another network. `account_token.rs` of the Rust library has the rule.

import { fromHex, toHex } from "../bytes.js";
import { validity } from "../draft.js";
import { ProofError, UsageError } from "../errors.js";
import type { CallOptions } from "../http.js";
import { type StatementOptions, fetchStatement } from "../statement.js";
import { type Proven, fetchProof, verify } from "../verify.js";
import { call } from "../wasm.js";
import type { Ledger } from "./channels.js";
import { fetchCurrency } from "./currency.js";

export type PaymentProofOptions = CallOptions & Pick<StatementOptions, "since">;

/** A top-up, a deposit, or a payment from a deposit. */
export interface PaymentProof {
  /** Ledger time of the payment. */
  time: Date;
  /** A file for `verify` and `weft verify`. */
  proof: Uint8Array;
  /** Its statements, verified against the genesis that the shop states. */
  proven: Proven;
}

/** Returns a token for the key's own payments, unless the client has a token or the node no shop. */
export async function accountToken(
  { nodes, poster }: Ledger, signal?: AbortSignal,
): Promise<string | undefined> {
  if (nodes.first.hasToken || !(await fetchCurrency(nodes, signal)).account) return undefined;
  const signer = await poster.signer(signal);
  const { prefix } = await nodes.network(signal);
  const time = (await validity(nodes, signal)).commit?.time ?? 0;
  const payment = { to: signer.address, prefix, amount: "1", reference: "", time, expires: 1 };
  const drafts = [await call("transfer", payment)];
  const network = toHex(fromHex(signer.network).map((byte) => ~byte));
  // A body with sequence 0 contains the first key, which the ledger may not have yet.
  const { id } = await call("key", toHex(signer.key));
  const first = await call("address", { id, prefix }) === signer.address ? 0 : 1;
  const [sealed] = await call("seal", { signer: { ...signer, network }, first, drafts });
  const bytes = fromHex(sealed?.bytes ?? "");
  return `account_${bytes.toBase64({ alphabet: "base64url", omitPadding: true })}`;
}

export async function paymentProofs(
  ledger: Ledger, { since, signal }: PaymentProofOptions,
): Promise<PaymentProof[]> {
  const { nodes, poster } = ledger;
  const token = await accountToken(ledger, signal);
  if (!token) {
    throw new UsageError("only a customer of a shop gets these proofs; use statement() and proof()");
  }
  const address = await poster.address(signal);
  const { entries } = await fetchStatement(nodes, address, { since, signal }, token);
  const genesis = await nodes.bytes({ path: "/v1/genesis", signal });
  const proofs = [];
  for (const [commit, time] of new Map(entries.map((entry) => [entry.commit, entry.time]))) {
    const request = { path: `/v1/market/payments/${commit}`, token, signal };
    for (const body of (await nodes.json<{ bodies: string[] }>(request)).bodies) {
      const proof = await fetchProof(nodes, body, { signal }, token);
      const proven = await verify(proof, genesis);
      if (!proven.applied) throw new ProofError(`the payment ${body} had no effect`);
      proofs.push({ time, proof, proven });
    }
  }
  return proofs;
}
