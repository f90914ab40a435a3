// Commands: sends a defined command to a device of a gateway, with a command token.
//
// Invariant: one call makes one request, so no lost answer switches a device twice.

import { toText } from "./bytes.js";
import { RefusedError, UnreachableError, UsageError } from "./errors.js";
import { type CallOptions, collect, open, parse, requireTls } from "./http.js";

/** The longest expiry within which an answer arrives before the request counts as silent. */
const EXPIRES_MAX_MS = 40_000;

/** Codes of a gateway for a command that may have arrived. */
const OPEN_CODES = ["no_acknowledgement", "no_answer", "interrupted", "unknown_id"];

export interface CommandOptions extends CallOptions {
  /** The URL of the gateway: `https://HOST:4883`, or plain HTTP on this machine. */
  gateway: string;
  /** The secret of `weft command token`. */
  token: string;
  /** The value, for a command that takes one. */
  value?: string | number;
  /** An own id. A repeat with the same id sends nothing, and returns the first result. */
  id?: string;
  /** The time within which the command must arrive: 10,000 by default, from 2,000 to 40,000. */
  expiresMs?: number;
}

/** A command that has reached its device, as far as the device tells. */
export interface CommandReport {
  id: string;
  result: "sent" | "acknowledged" | "answered";
  /** Whether this is the result of an earlier call with the same id. */
  repeat: boolean;
  answer: string | null;
}

/**
 * Sends a command of `weft command define`. After an error whose `result` is `open`, the command
 * may have arrived, so repeat it only with the same id.
 */
export async function sendCommand(
  device: string, name: string, options: CommandOptions,
): Promise<CommandReport> {
  const { gateway, token, value, id, expiresMs = 10_000, signal } = options;
  requireTls(gateway, "gateway");
  if (!Number.isInteger(expiresMs) || expiresMs < 0 || expiresMs > EXPIRES_MAX_MS) {
    throw new UsageError(`expiresMs: pass a whole number from 0 to ${EXPIRES_MAX_MS}`);
  }
  const path = `/commands/${encodeURIComponent(device)}/${encodeURIComponent(name)}`;
  const body = new TextEncoder().encode(JSON.stringify({ value, id, expires: `${expiresMs}ms` }));
  try {
    const answer = await open(gateway.replace(/\/+$/, ""), { path, token, body, waits: true, signal });
    const report = parse<CommandReport>(toText(await collect(answer)));
    return { id: report.id, result: report.result, repeat: report.repeat, answer: report.answer };
  } catch (error) {
    if (error instanceof UnreachableError) {
      const cause = error.cause;
      const next = "the command may have arrived; check the device, or repeat it with the same id";
      throw Object.assign(new UnreachableError(gateway, cause, next), { result: "open" });
    }
    if (error instanceof RefusedError) {
      const isOpen = OPEN_CODES.includes(error.code) || [502, 504].includes(error.status ?? 0);
      error.result = isOpen ? "open" : "refused";
    }
    throw error;
  }
}
