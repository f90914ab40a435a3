// Entry for the market page of a node, which serves the WebAssembly as a file beside the bundle.
//
// The module with the buyer also has all other functions.

import { platform } from "../platform.js";

platform.readWasm = async () => {
  const answer = await fetch(new URL("client.wasm", import.meta.url));
  return answer.arrayBuffer();
};

export { Client, Key, billToCsv, toCsv } from "../index.js";
export { storedOffers } from "../market/database.js";
