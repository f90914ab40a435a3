// The buyer over HTTP: the TypeScript client, with the WebAssembly that nodes serve.
//
// Arguments: the WebAssembly, the offer, the key file, and the spending limit.

import { readFile } from "node:fs/promises";
import { setTimeout } from "node:timers/promises";

import { Client } from "../../client/js/src/node/index.js";
import { platform } from "../../client/js/src/platform.js";

const [wasm = "", offer = "", key, maxSpend = ""] = process.argv.slice(2);
platform.readWasm = async () => new Uint8Array(await readFile(wasm)).buffer;

const client = new Client(undefined, { key });

/** As under a service manager: a call ends with an error if no node answers for a while. */
async function buy(): Promise<void> {
  for (;; await setTimeout(500)) {
    // The file exists after a recovery of the committee.
    const committee = await readFile("web-committee.toml").catch(() => undefined);
    const options = { maxSpend, committee, firstChunk: 0, directory: "web-buyer" };
    try {
      for await (const { text, chunk } of client.purchase(offer, options)) {
        const { rows } = await client.bill(options);
        const billed = rows.reduce((sum, { amount, lapsed }) => sum + Number(amount - lapsed), 0);
        console.log(JSON.stringify({ text, chunk, billed }));
      }
    } catch (error) {
      console.error(String(error));
    }
  }
}

void buy();
