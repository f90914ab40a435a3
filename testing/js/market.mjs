// Purchases of the installed package from a real seller, over HTTP, through a proxy that fails.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { buffer } from "node:stream/consumers";
import { after, test } from "node:test";

import {
  client, eventually, killAll, listen, program, root, start, startNetwork, take, weft,
} from "./installed.mjs";

const { Client, billToCsv, toCsv } = client;
const [COUNT, PRICE, KILLS] = [600, 2n, process.argv.includes("--all") ? 10 : 3];

const node = await startNetwork("--set currency.name=credits");
await eventually(async () => (await fetch(`${node.api}/readyz`)).ok);
after(killAll);

/** @type {{url: string, init: RequestInit}[]} */
const payments = [];
let [target, lost] = ["", 0];
/** @type {((frames: Buffer, payload: Record<string, string>, hello: Buffer) => Buffer) | null} */
let rewrite = null;
/** @type {{status: number, success: boolean, extra?: {commitmentId: string}}[]} */
const settlements = [];
let forgesProofs = false;
let disguisesChunks = false;
let isOutdated = false;

/** Records each payment, and loses the answers of the next `lost` of them. */
const proxy = await listen(createServer(async (asked, answer) => {
  const [signature, body] = [String(asked.headers["payment-signature"]), await buffer(asked)];
  const post = { method: "POST", headers: { "payment-signature": signature }, body };
  const request = { url: target + asked.url, init: asked.method === "POST" ? post : {} };
  if (asked.method === "POST") payments.push(request);
  const response = await fetch(request.url, request.init).catch(() => undefined);
  const isTick = asked.method === "POST" && JSON.parse(atob(signature)).payload.frames;
  if (!response || (isTick && lost > 0 && lost--)) return void answer.destroy();
  const frames = Buffer.from(await response.arrayBuffer());
  const settled = response.headers.get("payment-response");
  if (settled) settlements.push({ status: response.status, ...JSON.parse(atob(settled)) });
  if (forgesProofs && asked.url?.includes("/proofs/")) frames.write("00000000", frames.length >> 1);
  if (disguisesChunks && asked.method === "GET" && frames.includes('"earliest"')) {
    return void answer.end(JSON.stringify({ ...JSON.parse(String(frames)), earliest: 1 }));
  }
  if (isOutdated && asked.url?.includes("/period")) {
    return void answer.end(JSON.stringify({ ...JSON.parse(String(frames)), supply: undefined }));
  }
  answer.writeHead(response.status).end(rewrite && asked.method === "POST" && response.ok
    ? rewrite(frames, JSON.parse(atob(signature)).payload, body) : frames);
}));

/** @param {string} what */
async function sell(what, price = PRICE, key = "demo0") {
  const terms = `--price ${price} --key net/${key}.key --listen 127.0.0.1:0 --url ${proxy}`;
  const seller = start(program, `--json market sell ${what} ${terms}`.split(" "));
  const { offer, addresses } = await seller.next('"open"');
  target = `http://${addresses[0]}`;
  const published = async (/** @type {number} */ wanted) => {
    for (let count = 0; count < wanted;) count += (await seller.next("published")).readings;
  };
  return { ...seller, offer, published };
}

/** @param {string} key the name of a new key file */
async function funded(key) {
  await weft(`key new ${key}`);
  const buyer = new Client(undefined, { key });
  await weft(`send ${await buyer.address()} 10000 --key net/faucet.key`);
  return buyer;
}

/**
 * A node prunes only after hours, so this proxy hides the history of ours. Returns its URL.
 * @param {() => number} lowest the oldest commit that the node claims to have
 */
function hideHistory(lowest) {
  return listen(createServer((asked, answer) => {
    const [route] = (asked.url ?? "").split("?");
    const send = (/** @type {object} */ value) => answer.end(JSON.stringify(value));
    if (route.startsWith("/v1/proofs/")) return answer.writeHead(410).end();
    if (route === "/v1/readings") return send({ readings: [], pruned_before: 1 });
    if (route === "/v1/status") return send({ finality: { lowest: lowest() } });
    const { method, headers } = asked;
    const passed = forward(node.api + asked.url, { method, headers }, (response) =>
      response.pipe(answer.writeHead(response.statusCode ?? 502, response.headers)));
    return asked.pipe(passed.on("error", () => answer.destroy()));
  }));
}

test("a stranger finds a stream, and pays for each reading of a period once", async () => {
  const time = (/** @type {number} */ at) => new Date(Date.UTC(2026, 0, 1, 0, at));
  const rows = Array.from({ length: COUNT }, (_, at) => `${time(at).toISOString()},${at},=1+1`);
  writeFileSync("air.csv", ["time,temp (°C),note", ...rows].join("\n"));
  const terms = "--place 52.5,13.4 --sample 10 --sample-delay 0";
  const seller = await sell(`roof/air --csv air.csv --time time ${terms}`);
  await seller.published(COUNT);
  const buyer = await funded("period.key");
  const find = () => buyer.offers({ words: "temperature", near: [52.4, 13.1] });
  await eventually(async () => (await find()).length === 1);
  const [offer] = await find();
  assert.deepEqual(await buyer.offers({ near: [48.1, 11.6] }), []);
  assert.equal((await buyer.sample(offer)).length, 10);

  const period = { since: "2026-01-01 06:00", until: time(480) };
  await assert.rejects(take(buyer.purchase(offer, { ...period, maxSpend: 9 }), 1), /nothing was/);
  lost = 2;
  const options = { ...period, maxSpend: 5000, onNote() {} };
  assert.equal((await take(buyer.purchase(offer, options), Infinity)).length, 120);
  const whole = { ...options, since: "2026-01-01" };
  const csv = (await toCsv(buyer.purchase(offer, whole))).trim().split("\n");
  assert.deepEqual([csv.length, csv[0]], [481, "time,stream,note,temp (°C),time (field)"]);
  assert.ok(csv[1].startsWith("2026-01-01T00:00:00.000Z,roof/air,'=1+1,0,"), csv[1]);
  const { readings, newReadings, spent } = await buyer.quote(offer, whole);
  assert.deepEqual([newReadings, spent], [0, PRICE * BigInt(readings)]);
  assert.equal(await buyer.balance(), 10000n - spent);
  const { opening, closing, entries } = await buyer.statement();
  assert.equal(entries.reduce((sum, { change }) => sum + change, opening), closing);
  assert.equal(closing, 10000n - spent);

  assert.ok(settlements.some(({ extra }) => /^[0-9a-f]{64}:[1-9]/.test(extra?.commitmentId ?? "")));
  for (const { status, success } of settlements) assert.equal(status, success ? 200 : 402);

  // An observer repeats each request.
  for (const { url, init } of payments) assert.equal((await fetch(url, init)).status, 402);
  await seller.kill("SIGTERM");
});

/**
 * Writes a table with one reading per hour, and returns the arguments that sell it.
 * @param {string} stream
 */
function table(stream, first = 0) {
  const rows = Array.from({ length: 48 }, (_, at) => `${1_767_225_600 + at * 3600},${first + at}`);
  writeFileSync(`${stream}.csv`, ["time,temp", ...rows].join("\n"));
  return `${stream} --csv ${stream}.csv --time time`;
}

/**
 * Leaves only the fields that release 0.2.0 has stored.
 * @param {string} directory
 */
function makeEarly(directory) {
  for (const name of readdirSync(directory).filter((name) => name.endsWith(".json"))) {
    const record = JSON.parse(readFileSync(`${directory}/${name}`, "utf8"));
    const early = JSON.stringify(record, ["version", "stream", "spent", "bought"]);
    writeFileSync(`${directory}/${name}`, early);
  }
}

test("a file is bought whole for its quoted price, and once across prices", async () => {
  const first = await sell(table("shed"));
  await first.published(48);
  const buyer = await funded("prices.key");
  const day = { since: "2026-01-01", until: "2026-01-02" };
  const { price, newReadings } = await buyer.quote(first.offer, day);
  const rest = 3n * BigInt(48 - newReadings);
  for (const directory of ["new", "early"]) {
    await take(buyer.purchase(first.offer, { ...day, directory, maxSpend: price }), Infinity);
  }
  makeEarly("early");
  await first.kill("SIGTERM");
  const second = await sell(table("shed"), 3n);
  for (const directory of ["new", "early"]) {
    const readings = await take(buyer.purchase(second.offer, { directory, maxSpend: rest }), 99);
    assert.deepEqual(readings.map(({ values }) => values.temp), [...Array(48).keys()]);
    assert.deepEqual((await buyer.bought(second.offer, { directory })).readings, readings);
    const { rows } = await buyer.bill({ directory });
    assert.deepEqual(rows.map(({ amount }) => amount), [price, rest]);
  }
  assert.equal(await buyer.balance(), 10000n - 2n * (price + rest));
  const csv = await billToCsv(await buyer.bill({ directory: "new" }));
  assert.match(csv, /^\d{4}-\d\d,bought,\w+,\w+,,shed,net-reading,/m);
  assert.ok(csv.endsWith(`,${rest / 3n},3,${rest},credits,0,0,0\n`), csv);

  await weft("key new poor.key");
  const poor = new Client(undefined, { key: "poor.key" }).purchase(second.offer, { maxSpend: 144 });
  await assert.rejects(take(poor, 1), /the minimum deposit is 1000/);
  await second.kill();

  // Another account offers other readings with the same name and times.
  const other = await sell(`${table("shed", 100)} --dir other`, PRICE, "demo1");
  await other.published(48);
  for (const directory of ["new", "early"]) {
    assert.equal((await buyer.quote(other.offer, { directory })).newReadings, 48);
  }
  await other.kill();
});

test("the stored record of a subscription gives its bill", async () => {
  const buyer = new Client(undefined, { key: "net/demo1.key" });
  const record = JSON.parse(readFileSync(`${root}/testing/compat/files/web-offer.json`, "utf8"));
  const { genesis } = await (await fetch(`${node.api}/v1/tips`)).json();
  const path = `stored/web-${"0".repeat(32)}-${(await buyer.address()).slice(-16)}.json`;
  mkdirSync("stored");
  writeFileSync(path, JSON.stringify({ ...record, genesis }));
  const { rows } = await buyer.bill({ directory: "stored", month: "2027-01" });
  assert.deepEqual(rows.map(({ stream, amount }) => [stream, amount]), [["fleet/a", 6n]]);
});

test("a period selects within a pack, and the seller proves what a node has pruned", async () => {
  const seller = await sell("logger - --content-type senml-json");
  const pack = Array.from({ length: 6 }, (_, v) => ({ n: "t", v, t: 1_767_225_600 + v * 3600 }));
  seller.input.write(`${JSON.stringify(pack)}\n`);
  await seller.published(1);
  let lowest = 1;
  const pruned = await hideHistory(() => lowest);
  await funded("pruned.key");
  const buyer = new Client(pruned, { key: "pruned.key" });
  const options = { since: "2026-01-01 02:00", until: "2026-01-01 04:00", maxSpend: 99 };
  const buy = () => take(buyer.purchase(seller.offer, options), Infinity);
  await eventually(async () => (await fetch(`${target}/v1/offers/${seller.offer}/proofs/0`)).ok);
  isOutdated = true;
  await assert.rejects(buy(), { code: "outdated_seller" });
  isOutdated = false;
  // Within its history, only the node counts.
  await assert.rejects(buy(), /has no valid ones; nothing was locked/);
  lowest = 1e9;
  forgesProofs = true;
  await assert.rejects(buy(), /has no valid ones; nothing was locked/);
  forgesProofs = false;
  assert.deepEqual((await buy()).map(({ value }) => value), [2, 3]);
  await seller.kill();
});

test("a seller of many streams proves the pruned batches of a bundle", async () => {
  await eventually(async () => (await weft("network")).config.protocol >= 8);
  const owner = "--key net/demo0.key";
  const ports = ["mqtt", "http", "coap"].map((name) => `--set=${name}.listen=127.0.0.1:0`);
  const gateway = start(program, ["--json", "gateway", "--node", node.api, ...ports]);
  const { http } = await gateway.next('"ready"');
  // The command needs a fixed UDP port. The system has just given out this number for TCP.
  const readers = new URL(http).host;
  const { token } = await weft(`device new van --private --claim --listen ${readers} ${owner}`);
  const headers = { authorization: `Bearer ${token}` };
  const post = (/** @type {string} */ stream, /** @type {string} */ body) => eventually(async () =>
    (await fetch(`${http}/up/van/${stream}`, { method: "POST", headers, body })).ok);
  /** @type {number[]} */
  const sent = [];
  const sendBoth = async () => {
    await Promise.all(["air", "oil"].map((stream) => post(stream, String(sent.length))));
    sent.push(sent.length);
  };
  await sendBoth();
  for (const stream of ["air", "oil"]) {
    await eventually(async () => !!await weft(`read van/${stream} ${owner}`).catch(() => null));
  }
  const seller = await sell("van/# --per net-reading");
  const hasMemberProof = async () => {
    const proof = () => fetch(`${target}/v1/offers/${seller.offer}/proofs/${sent.length - 1}`);
    await eventually(async () => (await proof()).ok);
    const file = Buffer.from((await (await proof()).json()).proof, "hex");
    return String(file).startsWith("weft.prf\x03");
  };
  await seller.published(2);
  // Batches share a bundle only if they are ready at the same moment.
  while (!await hasMemberProof()) {
    assert.ok(sent.length < 20, "the seller posts no bundle");
    await sendBoth();
    await seller.published(2);
  }

  await funded("bundle.key");
  const buyer = new Client(await hideHistory(() => 1e9), { key: "bundle.key" });
  const purchase = buyer.purchase(seller.offer, { since: "1h", maxSpend: 99 });
  assert.deepEqual((await take(purchase, sent.length)).map(({ value }) => value), sent);
  await seller.kill();
  await gateway.kill();
});

test("a subscription follows new streams and prices, within its budget", async () => {
  const { address: seller } = await weft("key show net/demo0.key");
  /** @type {(stream: string, price: number, values: number[]) => Promise<() => unknown>} */
  const offer = async (stream, price, values) => {
    const terms = `--price ${price} --key net/demo0.key --listen 127.0.0.1:0`;
    const running = start(program, `--json market sell ${stream} - ${terms}`.split(" "));
    running.input.write(`${values.join("\n")}\n`);
    for (let count = 0; count < values.length; count++) await running.next("published");
    return () => running.kill("SIGTERM");
  };
  const buyer = await funded("fleet.key");
  /** @type {string[]} */
  const notes = [];
  const onNote = (/** @type {string} */ note) => void notes.push(note);
  const options = { seller, budget: 3500, maxPrice: 3, since: "1h", directory: "fleet", onNote };
  const stopFirst = await offer("fleet/a", 2, [1, 2, 3]);
  await offer("fleet/dear", 4, [99]);
  const poor = buyer.subscribe("fleet/#", { ...options, budget: 999 });
  await assert.rejects(take(poor, 1), /the budget of 999 is below 1000/);
  const values = (await take(buyer.subscribe("fleet/#", options), 2)).map(({ value }) => value);
  assert.deepEqual(values, [1, 2]);

  // The first run has not finished its second chunk.
  values.pop();
  for await (const { value } of buyer.subscribe("fleet/#", { ...options, refund: true })) {
    assert.ok(await buyer.balance() >= 10000n - 3500n);
    if (values.push(Number(value)) === 7) break;
    if (value !== 3) continue;
    await stopFirst();
    await offer("fleet/a", 3, [4, 5]);
    await offer("fleet/b", 1, [6, 7]);
  }
  assert.deepEqual(values.sort(), [1, 2, 3, 4, 5, 6, 7]);
  assert.ok(notes.some((note) => note.includes('"fleet/dear": its price is 4 credits')));
  const { rows } = await buyer.bill({ directory: "fleet" });
  const billed = rows.map((row) => `${row.stream} ${row.quantity} x ${row.unitPrice}`);
  assert.deepEqual(billed, ["fleet/a 3 x 2", "fleet/a 2 x 3", "fleet/b 2 x 1"]);
  assert.equal(await buyer.balance(), 10000n - 14n);
});

/** Withholds each key, ends the session at a payment, and then wants it for a later chunk. */
function withholder() {
  /** @type {Record<number, number>} the lengths of Welcome, Key and Error */
  const lengths = { 18: 49, 20: 41, 32: 14 };
  let [keyed, replaces] = [0n, false];
  /** @type {NonNullable<typeof rewrite>} */
  const withhold = (frames, payload, hello) => {
    if (payload.challenge) {
      keyed = hello.readBigUInt64LE(53);
      replaces = hello.readBigUInt64LE(45) > keyed;
    }
    const expiring = Buffer.from([32, 7, ...Array(12).fill(0)]);
    if (payload.frames.startsWith("01") && !replaces) return expiring;
    const sent = [];
    for (let at = 0; at < frames.length;) {
      const length = lengths[frames[at]] ?? 5 + frames.readUInt32LE(at + 1);
      const frame = frames.subarray(at, at += length);
      const isChunk = frame[0] === 19 && replaces;
      if (frame[0] === 20 || (isChunk && frame.readBigUInt64LE(17) === keyed + 1n)) continue;
      if (isChunk) frame.writeBigUInt64LE(keyed + 1n, 17);
      sent.push(frame);
    }
    return Buffer.concat(sent);
  };
  return withhold;
}

test("a seller that sends no key gets the price of one chunk, over all runs", async () => {
  const [seller, buyer] = [await sell("yard/temp -"), await funded("cheated.key")];
  seller.input.write("1\n".repeat(9));
  for (let count = 0; count < 9; count++) await seller.next("published");
  rewrite = withholder();
  for (let run = 0; run < 3; run++) {
    const readings = buyer.purchase(seller.offer, { maxSpend: 5000, firstChunk: 0, onNote() {} });
    await assert.rejects(take(readings, 1), { code: "cheated" });
  }
  rewrite = null;
  await buyer.refund(seller.offer);
  assert.equal(await buyer.balance(), 10000n - PRICE);

  // A caller without a channel keeps no session.
  const url = `${target}/v1/offers/${seller.offer}/chunks`;
  const { challenge } = (await (await fetch(url)).json()).accepts[0].extra;
  const payload = { challenge, next: "11".repeat(32), frames: `02${seller.offer}00` };
  const signature = btoa(JSON.stringify({ x402Version: 2, payload }));
  const { status, headers } =
    await fetch(url, { method: "POST", headers: { "payment-signature": signature } });
  assert.equal(JSON.parse(atob(headers.get("payment-response") ?? "")).success, false);
  assert.equal(status, 200, "an earlier client names no terms, and reads frames only with 200");
  await seller.kill();
});

test("neither false quotes nor readings that are sealed again are paid on and on", async () => {
  const buyer = await funded("repeats.key");
  const options = { maxSpend: 2000, firstChunk: 0, directory: "repeats" };
  const first = await sell("barn -");
  first.input.write("0\n1\n2\n");
  await first.published(3);
  await take(buyer.purchase(first.offer, { ...options, maxSpend: 2n * PRICE, onNote() {} }), 9);
  await first.kill("SIGTERM");
  const second = await sell("barn -", 3n);
  disguisesChunks = true;
  assert.equal((await buyer.quote(second.offer, options)).newReadings, 3);
  assert.equal((await take(buyer.purchase(second.offer, options), 1))[0].value, 2);
  disguisesChunks = false;
  assert.equal((await buyer.bought(second.offer, options)).spent, 3n);
  await second.kill();

  const terms = table("twice");
  const [head, ...rows] = readFileSync("twice.csv", "utf8").split("\n");
  writeFileSync("twice.csv", [head, ...rows, ...rows].join("\n"));
  const honest = await sell(terms);
  await honest.published(48);
  assert.equal((await buyer.quote(honest.offer, options)).readings, 48);
  await take(buyer.purchase(honest.offer, options), 48);
  await honest.kill("SIGTERM");
  // A seller in an empty folder cannot know that it has sold its input before.
  const seller = await sell("twice --csv - --time time --dir again");
  seller.input.write(`${[head, ...rows].join("\n")}\n`);
  await seller.published(48);
  const all = take(buyer.purchase(seller.offer, { ...options, onNote() {} }), 48);
  await assert.rejects(all, { code: "repeated_readings" });
  const { spent, readings } = await buyer.bought(seller.offer, options);
  assert.equal(readings.length, 48);
  assert.ok(spent <= PRICE * 16n, String(spent));
  await seller.kill();
});

test("a folder buys a stream either with the command line or with this package", async () => {
  const buyer = await funded("languages.key");
  const seller = await sell(table("loft"));
  await seller.published(48);
  const command = `market buy ${seller.offer} --max 2000 --key languages.key --dir`;
  /** @param {string} directory */
  const purchase = (directory) =>
    take(buyer.purchase(seller.offer, { maxSpend: 2000, directory }), Infinity);
  await weft(`${command} command --csv loft-bought.csv --since 2025-01-01`);
  await assert.rejects(purchase("command"), { code: "other_records" });
  assert.equal((await purchase("package")).length, 48);
  await assert.rejects(weft(`${command} package`), /a TypeScript program buys/);
  assert.equal(await buyer.balance(), 10000n - 2n * 48n * PRICE);
  await seller.kill();
});

test("an account pays once from any folder, also with those of an earlier release", async () => {
  const buyer = await funded("folders.key");
  const seller = await sell("cellar -");
  seller.input.write("1\n2\n3\n");
  await seller.published(3);
  const home = process.cwd();
  /** @type {(folder: string, work: () => Promise<unknown>) => Promise<void>} */
  const within = async (folder, work) => {
    mkdirSync(folder, { recursive: true });
    process.chdir(folder);
    await work().finally(() => process.chdir(home));
  };
  const options = { maxSpend: 2000, onNote() {} };
  for (const firstChunk of [0, 1]) {
    await within(`old${firstChunk}`, async () => {
      const earlier = { ...options, firstChunk, directory: "weft-market" };
      await take(buyer.purchase(seller.offer, { ...earlier, maxSpend: PRICE }), 9);
      await buyer.refund(seller.offer, earlier);
      await buyer.quote(seller.offer);
    });
  }
  for (const folder of ["fresh", "old1", "old0"]) {
    await within(folder, async () => {
      const readings = await take(buyer.purchase(seller.offer, { ...options, since: "1h" }), 9);
      assert.equal(readings.length, 3);
    });
  }
  assert.equal(await buyer.balance(), 10000n - 3n * PRICE);
  await seller.kill();
});

test("a subscription shares its directory, and reports a chunk that it has lost", async () => {
  const { address } = await weft("key show net/demo0.key");
  const buyer = await funded("shared.key");
  /** @type {string[]} */
  const notes = [];
  const place = { directory: "shared", onNote: (/** @type {string} */ it) => void notes.push(it) };
  const terms = { ...place, seller: address, budget: 5000, maxPrice: PRICE, since: "1h" };
  /** @param {() => boolean} isDone */
  const subscribeUntil = async (isDone) => {
    const stop = new AbortController();
    const readings = buyer.subscribe("silo", { ...terms, signal: stop.signal });
    const ended = assert.rejects(take(readings, 1));
    await eventually(async () => isDone());
    stop.abort();
    await ended;
  };
  const first = await sell("silo -");
  first.input.write("0\n1\n");
  await first.published(2);
  let isPaid = false;
  rewrite = (frames, payload) => {
    isPaid ||= payload.frames.startsWith("01");
    return isPaid ? Buffer.alloc(0) : frames;
  };
  await subscribeUntil(() => isPaid);
  rewrite = null;
  const options = { ...place, maxSpend: 1000, firstChunk: 0 };
  assert.equal((await take(buyer.purchase(first.offer, options), 1))[0].value, 1);
  assert.match(String(notes), /readings of .*Z are missing: another purchase/);

  // The new price is too high, so only the refund can report the chunk.
  await first.kill("SIGTERM");
  const second = await sell("silo -", 3n);
  await subscribeUntil(() => String(notes).includes("are missing: no key"));
  second.input.write("2\n");
  for await (const { value } of buyer.subscribe("silo", { ...terms, maxPrice: 3 })) {
    assert.equal(value, 2);
    await assert.rejects(take(buyer.purchase(second.offer, options), 1), /another purchase holds/);
    break;
  }
  await assert.rejects(take(buyer.subscribe("silo", { ...terms, since: "7d" }), 1), /not earlier/);
  const { spent, locked, readings } = await buyer.bought(second.offer, place);
  assert.deepEqual([spent, readings.map(({ value }) => value)], [3n, [1, 2]]);
  assert.deepEqual(await buyer.refund(second.offer, place), { amount: locked, isReturned: true });
  assert.equal(await buyer.balance(), 10000n - 2n * PRICE - 3n);
  await second.kill();
});

test("a restored directory reports the chunks of its newer copy, and skips them", async () => {
  const seller = await sell("tank - --count 2");
  const buyer = await funded("restored.key");
  seller.input.write("0\n1\n2\n3\n4\n5\n");
  await seller.published(6);
  const options = { maxSpend: 5000, directory: "newer" };
  await take(buyer.purchase(seller.offer, { ...options, firstChunk: 0 }), 1);
  cpSync("newer", "older", { recursive: true });
  await take(buyer.purchase(seller.offer, options), 6);
  await buyer.refund(seller.offer, options);
  const onNote = (/** @type {string} */ note) => {
    if (note.includes("are missing: a newer copy")) seller.input.write("6\n7\n");
  };
  const readings = buyer.purchase(seller.offer, { ...options, directory: "older", onNote });
  assert.equal((await take(readings, 1))[0].value, 6);
  await seller.kill();
});

test("kills of a live buyer cost nothing, and its deposit returns", async () => {
  const [seller, buyer] = [await sell("hall/temp -"), await funded("live.key")];
  writeFileSync("buyer.js", `import { Client } from "weft-client";
    const options = { maxSpend: 5000, firstChunk: 0 };
    for await (const { value } of new Client(undefined, { key: "live.key" })
      .purchase("${seller.offer}", options)) console.log(JSON.stringify({ value }));`);
  let sent = 0;
  for (let kill = 0; kill < KILLS; kill++) {
    const running = start(process.execPath, ["buyer.js"]);
    for (let count = 0; count < 10; count++) seller.input.write(`${sent++}\n`);
    await running.next(`"value":${sent - 6}}`);
    await running.kill();
  }
  const rest = buyer.purchase(seller.offer, { maxSpend: PRICE * BigInt(sent), onNote() {} });
  await take(rest, Infinity);
  const { readings, locked } = await buyer.bought(seller.offer);
  assert.deepEqual(readings.map(({ value }) => value), [...Array(sent).keys()]);
  assert.deepEqual(await buyer.refund(seller.offer), { amount: locked, isReturned: true });
  assert.equal(await buyer.balance(), 10000n - PRICE * BigInt(sent));

  await seller.kill();
  const late = take(buyer.purchase(seller.offer, { maxSpend: 5000, directory: "late" }), 1);
  await assert.rejects(late, { code: "unreachable" });
  assert.equal(await buyer.balance(), 10000n - PRICE * BigInt(sent));
});
