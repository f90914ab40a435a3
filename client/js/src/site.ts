// Payments of a site: the site signs for its owner, and keeps the ids.
//
// Invariant: each payment has an id, so the call can be repeated after each error.

import type { Problem } from "./api.js";
import { toText } from "./bytes.js";
import { RefusedError, UnreachableError, UsageError, type WeftError } from "./errors.js";
import { type CallOptions, collect, open, parse, refusal, requireTls } from "./http.js";
import type { Sent } from "./payments.js";

export interface SitePaymentOptions extends CallOptions {
  /** The URL of the site: `https://HOST:4883`, or plain HTTP on this machine. */
  site: string;
  /** A login of the owner, which begins with `login_`. */
  login: string;
  /** Your own id, as for `weft send --once`. A repeat pays nothing, and gives the first result. */
  once: string;
  /** A public text for the receiver, of at most 64 bytes. */
  reference?: string;
  /** Answers the error `unconfirmed` of a restored site: this id is not paid yet. */
  confirmUnpaid?: boolean;
}

/** A payment that took effect. */
export type SitePayment = Sent;

/** The status with which a site refuses a payment, or reports it as open. */
const CONFLICT = 409;

/**
 * Pays base units from the account of a site to an address. After an error whose `result` is `open`,
 * repeat the call with the same id.
 */
export async function sendFromSite(
  to: string, amount: bigint | number, options: SitePaymentOptions,
): Promise<SitePayment> {
  const { site, login: token, once: id, reference, confirmUnpaid, signal } = options;
  requireTls(site, "site");
  if (typeof amount === "number" && !Number.isSafeInteger(amount)) {
    throw new UsageError(`the amount ${amount} is no exact integer; pass base units as a bigint`);
  }
  const payment = { id, to, amount: String(amount), reference, confirm_unpaid: confirmUnpaid };
  const body = new TextEncoder().encode(JSON.stringify(payment));
  const request = { path: "/site/v1/payments", token, body, waits: true, accepts: CONFLICT, signal };
  let answer: SitePayment | (Problem & Pick<WeftError, "result" | "body">);
  try {
    answer = parse(toText(await collect(await open(site.replace(/\/+$/, ""), request))));
  } catch (error) {
    if (error instanceof UnreachableError) {
      const next = "the payment may take effect; repeat it with the same id";
      throw Object.assign(new UnreachableError(site, error.cause, next), { result: "open" });
    }
    // A proxy can fail after it has passed the request on.
    if (error instanceof RefusedError && (error.status ?? 0) >= 500) error.result = "open";
    throw error;
  }
  if ("code" in answer) {
    throw Object.assign(refusal(answer), { result: answer.result, body: answer.body });
  }
  const { sequence, commit, repeat } = answer;
  return { id: answer.id, body: answer.body, sequence, commit, repeat };
}
