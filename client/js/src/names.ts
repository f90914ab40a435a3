// Stream names: the node decides which sensor a name means. This module states the request.

import type { ReadingPage } from "./api.js";
import { RefusedError, UsageError } from "./errors.js";
import type { CallOptions } from "./http.js";

export interface NameOptions extends CallOptions {
  /**
   * An address, a published name as `DEVICE` or `OWNER/DEVICE`, or `"all"`. Default: the device or
   * the readings of the client's key, or else the oldest published name, or else the only issuer.
   */
  issuer?: string;
  /** Reports a stream whose readings of other accounts are omitted. Default: `console.warn`. */
  onOtherIssuers?: (omission: Omission) => void;
}

/** A stream to which accounts post that are not selected. */
export interface Omission {
  stream: string;
  /** The first 16 issuers of the stream. */
  issuers: string[];
  /** Whether no account is selected. A pattern then omits the stream, and a single name fails. */
  isAmbiguous: boolean;
}

/** The parameters with which a node resolves a name or a pattern. */
export interface Selection { name: string; issuer?: string; caller?: string }

/** An address and a further level are too long for a stream name. */
const FULL_NAME = /^(t?weft1[a-z0-9]{58,})\/(([^/]*).*)$/is;

/** Turns `OWNER/DEVICE/STREAM` into the stream `DEVICE/STREAM` of the issuer `OWNER/DEVICE`. */
export function select(text: string, issuer?: string, caller?: string): Selection {
  const [, owner, name, device] = FULL_NAME.exec(text) ?? [];
  if (name === undefined) return { name: text, issuer, caller };
  if (issuer) throw new UsageError(`${text} names an owner; omit the owner or the issuer`);
  return { name, issuer: `${owner}/${device}` };
}

/** Reports omitted issuers. Throws for an ambiguous name, unless a pattern has selected it. */
export function checkIssuers(
  stream: string, page: ReadingPage, isMatch: boolean,
  { onOtherIssuers = warnOfOmission }: NameOptions,
): void {
  if (!page.resolution.other_issuers) return;
  const issuers = (page.issuers ?? []).map(({ issuer }) => issuer);
  const isAmbiguous = page.resolution.by === "ambiguous";
  if (isAmbiguous && !isMatch) {
    const cause = `several accounts post to ${JSON.stringify(stream)}, whose name is not published`;
    const next = `set issuer to "all", or to one of ${issuers.join(", ")}`;
    throw new RefusedError("ambiguous", `${cause}; ${next}`, 409);
  }
  onOtherIssuers({ stream, issuers, isAmbiguous });
}

export function warnOfOmission({ stream, isAmbiguous }: Omit<Omission, "issuers">): void {
  const name = JSON.stringify(stream);
  const cause = isAmbiguous
    ? `${name} is omitted, because several accounts post to it`
    : `readings that other accounts have posted to ${name} are omitted`;
  console.warn(`${cause}; set issuer to an address, or to "all"`);
}
