// Cases of client.mjs for bundles and counted streams, also for the verifier of the explorer.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";

import { bind } from "../../web/explorer/verify/wasm.js";
import { client, eventually, listen, root, take, wasm, weft } from "./installed.mjs";

const { Client, Key, ProofError, verify, verifyRange } = client;
/** @param {string} name */
const load = async (name) =>
  bind((await WebAssembly.instantiate(readFileSync(`${root}/web/explorer/${name}`))).instance);
const explorer = await load("verifier.wasm");
const rangePage = await load("report.wasm");

/** @type {(value: number, bytes: number) => Buffer} */
const little = (value, bytes) => Buffer.from(BigUint64Array.of(BigInt(value)).buffer, 0, bytes);

/**
 * Posts a bundle of texts as a gateway does, and returns its body id.
 * @param {string} api
 * @param {string} keyFile
 * @param {[stream: string, text: string][]} readings
 */
async function postBundle(api, keyFile, readings) {
  const time = Date.now();
  const members = readings.map(([stream, text], at) => {
    const data = Buffer.from(`${String.fromCharCode(stream.length)}${stream}\0\0${text}`);
    return Buffer.concat([little(time + at, 8), little(data.length, 2), data]);
  });
  const bundle = Buffer.concat([Buffer.alloc(16, 7), little(members.length, 2), ...members]);
  const empty = { stream: "a", contentType: "text", content: "", time, now: time };
  // The payload of this reading has 9 bytes.
  const head = (await wasm.call("reading", empty)).slice(0, -18);
  const payload = Buffer.concat([little(33, 1), little(bundle.length, 4), bundle]);
  const { network } = await (await fetch(`${api}/v1/tips`)).json();
  const address = await new Client(api, { key: keyFile }).address();
  const signer = { key: (await Key.from(readFileSync(keyFile))).secret(), address, network };
  const drafts = [head + payload.toString("hex")];
  const [sealed] = await wasm.call("seal", { signer, first: 1000, drafts });
  const body = Buffer.from(sealed.bytes, "hex");
  assert.ok((await fetch(`${api}/v1/bodies`, { method: "POST", body })).ok);
  return sealed.body;
}

/**
 * Starts a proxy that changes the addresses of requests.
 * @param {string} api
 * @param {(url: URL) => void} change
 */
function redirecting(api, change) {
  return listen(createServer(async (asked, answer) => {
    const url = new URL(api + asked.url);
    change(url);
    const headers = { authorization: asked.headers.authorization ?? "" };
    const response = await fetch(url, { headers });
    answer.writeHead(response.status).end(Buffer.from(await response.arrayBuffer()));
  }));
}

/** @param {string} api of a network in the folder net */
export async function checkBundleAndRange(api) {
  const key = "net/demo1.key";
  const own = new Client(api, { key });
  const genesis = await own.genesis();
  const issuer = await own.address();
  await assert.rejects(own.rangeProof("cold/temp", { issuer }), { code: "not_counted" });
  await weft(`count start cold/temp --key ${key}`);
  await own.wait((await own.post("cold/temp", 1)).body);
  const bundle =
    await postBundle(api, key, [["cold/temp", "2"], ["cold/door", "open"], ["cold/temp", "3"]]);
  const followed = await take(own.follow("cold/*", { after: "0" }), 4);
  assert.deepEqual(followed.map(({ text }) => text), ["1", "2", "open", "3"]);
  const resumed = own.follow("cold/temp", { after: followed[1].cursor });
  assert.deepEqual(await take(resumed, 1), followed.slice(3));
  await eventually(async () => (await own.read("cold/*").catch(() => [])).length === 4);
  const members = (await own.read("cold/*")).slice(1);
  assert.deepEqual((await verify(await own.proof(bundle), genesis)).readings, members);

  const { token } = await weft("token new cold --read cold/temp --config net/node0.toml");
  const reader = new Client(api, { token, key });
  const proof = await reader.proof(members[2].body);
  assert.deepEqual((await verify(proof, genesis)).readings, members.slice(2));
  const { id, member, applied, said } = explorer.checkProof(genesis, proof).proven;
  assert.deepEqual([id, member, applied, said.text], [members[2].id, 2, true, "3"]);
  const swapping = await redirecting(api, (url) => {
    url.pathname = url.pathname.replace(members[2].id, members[0].id);
  });
  await assert.rejects(new Client(swapping).proof(members[2].id), ProofError);
  await checkRange(api, reader, { issuer, stream: "cold/temp" });
}

/**
 * @param {string} api
 * @param {import("../../client/js/src/client.js").Client} reader
 * @param {{issuer: string, stream: string}} check
 */
async function checkRange(api, reader, check) {
  const { stream } = check;
  const genesis = await reader.genesis();
  const file = await reader.rangeProof(stream);
  const range = await verifyRange(file, genesis, check);
  const { since, until, readings } = range;
  assert.deepEqual(readings.map(({ value }) => value), [1, 2, 3]);
  assert.ok(range.statement.startsWith(`all that ${check.issuer} committed to ${stream} from `));
  writeFileSync("range", file);
  await weft("verify range --committee net/genesis.toml");
  for (const other of [{ stream: "cold/door" }, { issuer: "" }, { until: +until + 1 }]) {
    await assert.rejects(verifyRange(file, genesis, other), ProofError);
  }

  // A node ends a part early if its readings are large.
  const split = +readings[0].committed + 1;
  const splitting = await redirecting(api, ({ searchParams: query }) => {
    if (query.get("since") === String(+since)) query.set("until", String(split));
  });
  const joined = await new Client(splitting).rangeProof(stream, { ...check, since, until });
  assert.ok(joined.length > file.length);
  assert.deepEqual((await verifyRange(joined, genesis, { since, until })).readings, readings);
  const late = await redirecting(api, ({ searchParams: query }) => {
    if (query.has("since")) query.set("since", String(split));
  });
  await assert.rejects(new Client(late).rangeProof(stream, check), ProofError);

  const parts = [{ until: split }, { since: split, until }];
  const [first, next] = await Promise.all(parts.map((span) => reader.rangeProof(stream, span)));
  assert.deepEqual((await verifyRange(first, genesis)).readings[0], readings[0]);
  const [appended] = rangePage.call("weft_range_append", [first, next]).proven;
  const { proven } = rangePage.call("weft_range", [genesis, Buffer.from(appended, "base64")]);
  assert.deepEqual([proven.span, proven.readings.length], [[+since, +until], readings.length]);
  const at = Buffer.from(file).lastIndexOf("\x01\x003") + 2;
  const changed = file.with(at, "4".charCodeAt(0));
  await assert.rejects(verifyRange(changed, genesis), /missing, added or altered/);
  assert.equal(rangePage.call("weft_range", [genesis, changed]).code, "range");
}
