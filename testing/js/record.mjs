// Writes core/tests/data/clients.txt: keys, signed readings, and proofs of a real network.
//
//     WEFT_ARCHIVE=$(sh client/js/pack.sh target/js) node testing/js/record.mjs

import { readFileSync, writeFileSync } from "node:fs";

import { client, killAll, root, startNetwork, wasm, weft } from "./installed.mjs";

const HEAD = `\
# Vectors of clients, for Rust, C, Python and TypeScript. Written by testing/js/record.mjs.
#
# value NAME HEX
# key CASE KEYFILE ADDRESS
# reading CASE KEYFILE SEQUENCE TIME_MS STREAM CONTENT_TYPE CONTENT SEALED
# proof CASE RESULT TRUST PROOF [ISSUER STREAM CONTENT]
#
# KEYFILE, CONTENT, SEALED, TRUST and PROOF name values; - is empty. Readings are signed for the
# value \`network\`. RESULT is \`ok\` or \`invalid\`.
`;
const TIME = 1_760_000_000_000;
const TYPES = { text: 0, raw: 42, json: 50 };

/** @param {string | Uint8Array} content */
const hex = (content) => Buffer.from(content).toString("hex");

const node = await startNetwork();
const { network } = await (await fetch(`${node.api}/v1/tips`)).json();
const seed = new Uint8Array(32).map((_, at) => 8 * at);
/** @type {Record<string, string>} */
const values = { network, text: hex("21.5"), json: hex('{"°C":-0.5}'), raw: "00ff80" };
const cases = [];

for (const [name, content] of Object.entries({
  raw: seed,
  "ml-dsa-44": `scheme = "ml-dsa-44"\nseed = "${hex(seed)}"\n`,
  "ml-dsa-65": `scheme = "ml-dsa-65"\nseed = "${hex(seed)}"\n`,
  edited: `# hall 7\r\nseed='${hex(seed)}'\r\nscheme='ml-dsa-44'`,
})) {
  writeFileSync(`${name}.key`, content, { mode: 0o600 });
  values[`${name}.key`] = hex(content);
  cases.push(`key ${name} ${name}.key ${(await weft(`address --key ${name}.key`)).address}`);
}

const own = new client.Client(node.api, { key: "raw.key" });
const key = (await client.Key.from(seed)).secret();
const address = await own.address();

/**
 * @param {string} issuer
 * @param {number} first
 * @param {string} stream
 * @param {string} contentType also the name of the content
 */
async function seal(issuer, first, stream, contentType) {
  const reading = { stream, contentType, content: values[contentType], time: TIME, now: TIME };
  const drafts = [await wasm.call("reading", reading)];
  return (await wasm.call("seal", { signer: { key, address: issuer, network }, first, drafts }))[0];
}

values["registration.sealed"] = (await wasm.call("register", { key, address, network })).bytes;
cases.push("reading registration raw.key 0 0 device 42 - registration.sealed");
for (const [at, [name, type]] of Object.entries(TYPES).entries()) {
  const sequence = 2 ** (20 * at);
  values[`${name}.sealed`] = (await seal(address, sequence, "küche/temp", name)).bytes;
  const reading = `${sequence} ${TIME} küche/temp ${type} ${name}`;
  cases.push(`reading ${name} raw.key ${reading} ${name}.sealed`);
}

const proof = hex(await own.proof((await own.post("hall/temp", 21.5)).body));
const foreign = await seal((await weft("address --key net/faucet.key")).address, 7, "a", "text");
await fetch(`${node.api}/v1/bodies`, { method: "POST", body: Buffer.from(foreign.bytes, "hex") });
await weft("committee save committee");
const grants = readFileSync(`${root}/core/tests/data/grants.txt`, "utf8");
Object.assign(values, {
  genesis: hex(await own.genesis()),
  committee: hex(readFileSync("committee")),
  "other.genesis": /^value genesis (\w+)/m.exec(grants)?.[1],
  "reading.proof": proof,
  "changed.proof": proof.replace(hex("21.5"), hex("21.6")),
  "foreign.proof": hex(await own.proof(foreign.body)),
});
cases.push(
  `proof genesis ok genesis reading.proof ${address} hall/temp text`,
  `proof committee ok committee reading.proof ${address} hall/temp text`,
  "proof changed invalid committee changed.proof",
  "proof foreign-key invalid committee foreign.proof",
  "proof other-network invalid other.genesis reading.proof",
);
const lines = Object.entries(values).map(([name, value]) => `value ${name} ${value}`);
writeFileSync(`${root}/core/tests/data/clients.txt`, [HEAD, ...lines, "", ...cases, ""].join("\n"));
killAll();
