// Offers: their search at a node, and their form for programs.

import { UsageError } from "../errors.js";
import type { CallOptions, Request } from "../http.js";
import type { Nodes } from "../nodes.js";
import type { ListedOffer, OfferTerms } from "./types.js";

export interface OfferOptions extends CallOptions {
  /** Words that title, stream, fields and description must have together. */
  words?: string;
  /** Unit of one of the fields, in any known spelling. */
  unit?: string;
  /** Latitude, longitude and a radius in km, 50 by default. The nearest offer is then the first. */
  near?: readonly [lat: number, lon: number, km?: number];
  /** Pattern of stream names, with `*`, `+` or `#`. */
  pattern?: string;
  /** Address of the seller. */
  seller?: string;
}

/** A stream for sale. Any account can offer a name: check `seller`. */
export interface Offer {
  id: string;
  seller: string;
  stream: string;
  title: string;
  /** Price of one `unit`, in base units. */
  price: bigint;
  unit: string;
  expiry: Date;
  /** Ledger time of the newest batch. */
  newestBatch?: Date;
  /** Estimate from the newest batches. */
  pricePerDay?: number;
  /**
   * The sensor that signs the readings itself; a purchase verifies that. With `isPartial`, the offer
   * also has other readings. `manufacturer` is the account that vouches for the key on the ledger.
   * Signatures do not prove completeness.
   */
  sensor?: { address: string; isPartial: boolean; manufacturer?: string };
  /** Statements of the shop: its name and contact, and the prices in real money. */
  shop?: { seller?: string; contact?: string; price?: string; pricePerDay?: string };
  /** Statements of the seller, which nobody has checked. */
  claims: {
    description: string;
    fields: { name: string; unit?: string }[];
    intervalMs?: number;
    since?: Date;
    place?: { lat: number; lon: number };
    licence?: string;
  };
}

const PAGE_ITEMS = 200;

export async function searchOffers(nodes: Nodes, options: OfferOptions): Promise<Offer[]> {
  const { words: q, unit, near, pattern, seller, signal } = options;
  const area = near?.filter((number) => number !== undefined).join(",");
  const query = { q, unit, near: area, pattern, seller, activity: 1 };
  const offers = (await listOffers(nodes, query, signal)).map(toOffer);
  if (!near) return offers;
  return offers.sort((one, other) => closeness(other, near) - closeness(one, near));
}

export function listOffers(
  nodes: Nodes, search: NonNullable<Request["query"]>, signal?: AbortSignal,
): Promise<ListedOffer[]> {
  const query = { ...search, limit: PAGE_ITEMS };
  return nodes.retry(async (node) => {
    const found = [];
    for (let after = "0"; ;) {
      const request = { path: "/v1/market/offers", query: { ...query, after }, signal };
      const page = await node.json<{ offers: ListedOffer[]; next: string }>(request);
      found.push(...page.offers);
      if (page.next === after) return found;
      after = page.next;
    }
  }, signal);
}

export function fetchOffer(
  nodes: Nodes, offer: Offer | string, signal?: AbortSignal,
): Promise<ListedOffer> {
  return nodes.json({ path: `/v1/market/offers/${offerId(offer)}`, signal });
}

export function offerId(offer: Offer | string): string {
  const id = typeof offer === "string" ? offer.trim().toLowerCase() : offer?.id;
  if (/^[0-9a-f]{64}$/.test(id)) return id;
  throw new UsageError(`invalid offer ${String(id)}; pass one of offers(), or its whole id`);
}

export function toTerms({ id, seller, source, stream, unit, price }: ListedOffer): OfferTerms {
  return { id, seller, source, stream, unit, price };
}

function toOffer({ id, seller, stream, title, unit, profile = {}, ...more }: ListedOffer): Offer {
  const { fields = [], interval_ms: intervalMs, since, place, licence } = profile;
  const start = since === undefined ? undefined : new Date(since);
  return {
    id, seller, stream, title, unit,
    price: BigInt(more.price),
    expiry: new Date(more.expiry),
    newestBatch: more.activity && new Date(more.activity.committed),
    pricePerDay: more.activity?.price_per_day ?? undefined,
    sensor: profile.sensor && {
      address: profile.sensor.address, isPartial: profile.sensor.partial ?? false,
      manufacturer: more.manufacturer,
    },
    ...(more.shop && { shop: toShop(more.shop) }),
    claims: {
      description: more.description ?? "", fields, intervalMs, since: start, place, licence,
    },
  };
}

function toShop(stated: NonNullable<ListedOffer["shop"]>): Offer["shop"] {
  return {
    seller: stated.seller ?? undefined,
    contact: stated.contact ?? undefined,
    price: stated.price ?? undefined,
    pricePerDay: stated.price_per_day ?? undefined,
  };
}

/** The cosine of the angle between two places. */
function closeness({ claims: { place } }: Offer, [lat, lon]: NonNullable<OfferOptions["near"]>) {
  if (!place) return -1;
  const [one, other] = [lat * Math.PI / 180, place.lat * Math.PI / 180];
  const across = Math.cos((lon - place.lon) * Math.PI / 180);
  return Math.sin(one) * Math.sin(other) + Math.cos(one) * Math.cos(other) * across;
}
