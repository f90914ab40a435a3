// Host of the page: a separate node, a site, or the buyers' port of a site, which is its shop.

import { at, json } from "./node.js";
import { readerToken, storedLogin } from "./token.js";

export const isMarketPage = location.pathname.endsWith("/market");

/** Only a site has the explorer at `/explorer`. @type {"node" | "site" | "shop"} */
export let host = location.pathname.endsWith("/explorer") ? "site" : "node";

/** Each host has the market page at the same path, so that page must ask. */
export async function findHost() {
  if (!isMarketPage) return;
  const answer = await fetch(at("/v1/status")).catch(() => undefined);
  const stated = answer?.headers.get("weft-site");
  // A site that sells nothing refuses its status to outsiders.
  const isClosedSite = answer?.headers.get("www-authenticate")?.includes('realm="weft site"');
  if (stated === "shop") host = "shop";
  else if (stated || isClosedSite) host = "site";
}

/** The explorer, relative to each page. At a site, `/` leads to the console. */
export const explorerPath = () => (host === "site" ? "explorer" : "./");

/** The role of the login with which the explorer asks. @returns {Promise<string | undefined>} */
export async function loginRole() {
  if (host !== "site" || isMarketPage || readerToken() || !storedLogin()) return undefined;
  return (await json("/site/v1/session")).role;
}
