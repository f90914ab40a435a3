// The installed package with one real node, beside commands of `weft`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { after, describe, test } from "node:test";

import { checkCommands } from "./commands.mjs";
import {
  client, eventually, killAll, listen, program, start, startNetwork, take, weft,
} from "./installed.mjs";
import { checkBundleAndRange } from "./ranges.mjs";
import { checkIdsAfterRestore, checkKeyInMemory } from "./repeats.mjs";
import { checkSeries } from "./series.mjs";

const { Client, Key, NotFoundError, PendingError, UnreachableError, UsageError, verify } = client;
const node = await startNetwork("--set api.readers=tokens");
process.env.WEFT_TOKEN = (await weft("token new all --all --config net/node0.toml")).token;

/** @param {string} key the name of a new key file */
async function withKeyFile(key) {
  await weft(`key new ${key}`);
  return new Client(node.api, { key });
}

/** @typedef {"request" | "answer" | number} Loss a number replaces the answer by that status */

/**
 * Starts a proxy of the node that loses requests, or their answers.
 * @param {(method?: string, url?: string) => Loss | false} loses
 */
function lossy(loses) {
  return listen(createServer((asked, answer) => {
    const { method, headers } = asked;
    const lost = loses(method, asked.url);
    if (lost === "request") return void answer.destroy();
    const forwarded = asked.pipe(request(node.api + asked.url, { method, headers }));
    once(forwarded, "response").then(([response]) => {
      const lose = () => typeof lost === "number" ? answer.writeHead(lost).end() : answer.destroy();
      if (lost) response.resume().on("end", lose);
      else response.pipe(answer.writeHead(response.statusCode, response.headers));
    }, () => answer.destroy());
  }));
}

describe("client", { concurrency: true, timeout: 180_000 }, () => {
  after(killAll);

  test("posts each kind of value, and reads, lists and proves it", async () => {
    const own = new Client();
    const sent = [21.5, "öffnen\n\n", { engine: { rpm: 900 } }, new Uint8Array([255]), 2n ** 63n];
    const time = Date.now() - 60_000;
    const posts = sent.map((value, at) => own.post("kind/a b", value, { time: time + at }));
    const [first] = await Promise.all(posts);
    assert.equal(await own.address(), (await weft("address")).address);
    await own.flush();
    await eventually(async () => (await own.streams("kind/#"))[0]?.readings === sent.length);
    const read = await own.read("kind/+", { since: "1h" });
    assert.deepEqual(read.map((one) => one.data ?? one.values), [
      { "a b": 21.5 }, { "a b": sent[1] }, { "engine.rpm": 900 }, sent[3], { "a b": `${sent[4]}` },
    ]);
    const range = { since: new Date(time + 1), until: time + 3 };
    assert.deepEqual(await own.read("kind/a b", range), read.slice(1, 3));
    const proof = await own.proof(first.id);
    assert.deepEqual((await verify(proof, await own.genesis())).readings, [read[0]]);
    writeFileSync("proof", proof);
    assert.equal((await weft("verify proof --committee net/genesis.toml")).id, first.id);
    await assert.rejects(own.read("kind/none"), NotFoundError);
  });

  test("follows and proves the members of a bundle, and proves a range", () =>
    checkBundleAndRange(node.api));

  test("keeps the series of a stream apart, and summarises them", () => checkSeries(node.api));

  test("sends a command with a token, once", () => checkCommands(node.api));

  test("warns once of each stream that a pattern omits", async (context) => {
    const warn = context.mock.method(console, "warn");
    const warnings = () => warn.mock.calls.filter((call) =>
      String(call.arguments[0]).startsWith('"twins/b" is omitted')).length;
    const [one, other, reader] =
      await Promise.all([1, 2, 3].map((number) => withKeyFile(`twin${number}.key`)));
    for (const poster of [one, other]) await poster.wait((await poster.post("twins/b", 1)).body);
    await one.wait((await one.post("twins/a", 2)).body);
    await eventually(async () => (await reader.streams("twins/a"))[0]?.readings === 1);
    const calls = [
      () => reader.read("twins/*"),
      () => reader.series("twins/*"),
      () => take(reader.follow("twins/*", { after: "0" }), 1),
    ];
    for (const [earlier, call] of calls.entries()) {
      assert.deepEqual((await call()).map(({ stream }) => stream), ["twins/a"]);
      assert.equal(warnings(), earlier + 1);
    }
  });

  test("publishes to a new stream at a site only on request", async () => {
    let isClosed = false;
    const proxy = await lossy((_, url) => isClosed && Boolean(url?.includes("/readings")) && 401);
    const site = await listen(createServer(async (asked, answer) => {
      const { method, headers, url } = asked;
      if (url !== "/v1/tips") {
        const forwarded = asked.pipe(request(proxy + url, { method, headers }));
        const [response] = await once(forwarded, "response");
        return void response.pipe(answer.writeHead(response.statusCode, response.headers));
      }
      const tips = await (await fetch(node.api + url)).json();
      answer.end(JSON.stringify({ ...tips, site: true }));
    }));
    const key = await Key.generate();
    const refusal = { name: "UsageError", message: /public: true/ };
    const first = new Client(site, { key });
    await assert.rejects(first.post("named/a", 1), refusal);
    await Promise.all([first.post("named/a", 2, { public: true }), first.post("named/a", 3)]);
    await first.flush();
    await eventually(async () => (await first.streams("named/a"))[0]?.readings === 2);
    await new Client(site, { key }).post("named/a", 4);
    for (const stream of ["named/b", "named/*"]) {
      await assert.rejects(first.postMany(stream, [5, 6], { batch: true }), refusal);
    }
    isClosed = true;
    await assert.rejects(new Client(site, { key }).post("named/a", 7), refusal);
  });

  test("refuses a node before 0.4.0, and no node that hides its version", async () => {
    const tips = await (await fetch(`${node.api}/v1/tips`)).json();
    /** @type {string[]} */
    const asked = [];
    /** @param {string} [version] */
    const released = (version) => listen(createServer(({ url = "" }, answer) => {
      asked.push(url);
      if (url === "/v1/tips") answer.end(JSON.stringify({ ...tips, version: undefined }));
      else answer.writeHead(version ? 200 : 404).end(JSON.stringify({ version }));
    }));
    const key = await Key.generate();
    const old = await released("0.3.0");
    const refusal = { code: "outdated", message: /runs 0\.3\.0, .* 0\.4\.0 or later; upgrade/ };
    await assert.rejects(new Client(old, { key }).post("outdated/n", 1), refusal);
    assert.deepEqual(asked, ["/v1/tips", "/v1/status"]);
    const address = await new Client(`${old},${node.api}`, { key }).address();
    for (const version of ["0.4.0", "0.10.0", undefined]) {
      assert.equal(await new Client(await released(version), { key }).address(), address);
    }
  });

  test("supplies its key to a node that lacks it", async () => {
    const key = await Key.generate();
    await new Client(node.api, { key }).post("supplied/n", 1);
    let isSupplied = false;
    const proxy = await listen(createServer((asked, answer) => {
      const { method, headers, url = "" } = asked;
      if (method === "POST" && !isSupplied && !url.endsWith("/key")) {
        const problem = JSON.stringify({ status: 422, code: "unknown_key", detail: "unknown key" });
        return void answer.writeHead(422, { "content-type": "application/json" }).end(problem);
      }
      asked.pipe(request(node.api + url, { method, headers }, (response) => {
        isSupplied ||= url.endsWith("/key") && response.statusCode === 200;
        response.pipe(answer.writeHead(response.statusCode ?? 502, response.headers));
      }));
    }));
    await new Client(proxy, { key }).post("supplied/n", 2);
    assert.ok(isSupplied);
  });

  test("follows one issuer in order with a stream token, and resumes inside a body", async () => {
    const [own, other] = [await withKeyFile("order.key"), await withKeyFile("other.key")];
    const { token } = await weft("token new order --read order/* --config net/node0.toml");
    const key = "order.key";
    const reader = new Client([await lossy(() => "request"), node.host], { token, key });
    const numbers = [...Array(1_240).keys()];
    const followed = take(reader.follow("order/*", { after: "0" }), numbers.length);
    await own.wait((await own.postMany("order/n", numbers.slice(0, 20)))[0].body);
    const batch = await own.postMany("order/n", numbers.slice(20, 40), { batch: true });
    assert.deepEqual([batch.length, new Set(batch.map(({ body }) => body)).size], [20, 1]);
    await other.wait((await other.post("order/n", -1)).body);
    for (let at = 40; at < numbers.length; at += 200) {
      const pack = numbers.slice(at, at + 200).map((v) => ({ n: "n", v, t: 1.7e9 + v }));
      await own.post("order/n", pack, { type: "senml-json" });
    }
    const readings = await followed;
    assert.deepEqual(readings.map((one) => one.value), numbers);
    for (const at of [0, 39, 40, 238]) {
      const resumed = reader.follow("order/n", { after: readings[at].cursor });
      assert.deepEqual(await take(resumed, 2), readings.slice(at + 1, at + 3));
    }
    const all = reader.follow("order/n", { after: "0", issuer: "all" });
    assert.ok((await take(all, 41)).some((one) => one.value === -1));
    await eventually(async () => (await reader.read("order/n")).length === numbers.length);
    const third = new Client(node.api, { key: await Key.generate() });
    await assert.rejects(third.read("order/n"), { code: "ambiguous" });
    await assert.rejects(third.follow("order/n", { after: "0" }).next(), { code: "ambiguous" });
    assert.deepEqual(await third.read("order/*"), []);
    await assert.rejects(third.read(`${await own.address()}/order/n`), /published no device/);
    /** @type {boolean[]} */
    const hasStart = [];
    const watched = new Client(await lossy((_, url) => {
      if (url?.startsWith("/v1/readings")) hasStart.push(url.includes("since="));
      return false;
    }), { key });
    const scanned = [];
    for await (const { value } of watched.scan("order/n", { since: 1.6e9, last: 1_100 })) {
      if (scanned.push(value) > 1) continue;
      await own.post("order/n", -2);
      await eventually(async () => (await own.read("order/n", { last: 1 }))[0].value === -2);
    }
    assert.deepEqual(scanned, [...numbers.slice(180), ...numbers.slice(0, 40)]);
    assert.deepEqual(hasStart, [true, false], "a moving start could pass the cursor");
    await assert.rejects(reader.follow("secret").next(), { code: "forbidden", status: 403 });
    const signal = AbortSignal.timeout(100);
    await assert.rejects(reader.follow("order/n", { signal }).next(), { name: "TimeoutError" });
  });

  test("pays exactly and once, also if an answer or a request is lost", async () => {
    /** @type {Loss[]} */
    const losses = [];
    const proxy = await lossy((method) => method === "POST" && (losses.pop() ?? false));
    const payer = new Client(proxy, { key: "net/faucet.key", retryMs: 0 });
    const patient = new Client(proxy, { key: "net/faucet.key" });
    const payee = new Client(node.api, { key: await Key.generate() });
    const to = await payee.address();
    const amount = await payer.balance() / 2n + 1n;
    const { body } = await patient.send(to, amount, { reference: "invoice 7" });
    const proven = await verify(await payee.proof(body), await payee.genesis());
    assert.deepEqual(proven.payments, [{ to, amount, reference: "invoice 7" }]);
    losses.push("request", "answer");
    await patient.send(to, "10");
    losses.push("request");
    const lost = await payer.send(to, 1).catch((error) => error);
    assert.ok(lost instanceof PendingError);
    // The node does not know the sequence of the lost body; the key's counter does.
    await weft(`send ${to} 100 --key net/faucet.key`);
    await payer.wait(lost.body);
    assert.equal(await payee.balance(), amount + 111n);
    const refused = { code: "insufficient", result: "refused" };
    await assert.rejects(patient.send(to, 2n ** 64n - 1n), refused);

    // The commands and this package share the ids of a key file.
    losses.push("request");
    const open = await payer.send(to, 1_000, { once: "Nr. 7" }).catch((error) => error);
    assert.equal(open.result, "open");
    const command = start(program, [
      "--json", "send", to, "1000", "--key", "net/faucet.key", "--once", "Nr. 7",
    ]);
    await command.next(`"body":"${open.body}"`);
    assert.equal((await patient.send(to, 1_000n, { once: "Nr. 7" })).body, open.body);
    await assert.rejects(patient.send(to, 999, { once: "Nr. 7" }), { code: "id_used" });
    const { id } = await patient.send(to, 2_000, { once: "8" });
    assert.equal((await weft(`send ${to} 2000 --key net/faucet.key --once 8`)).id, id);
    await assert.rejects(payee.send(to, 1, { once: "9" }), UsageError);
    assert.equal(await payee.balance(), amount + 3_111n);
    const cut = await lossy((_, url) => Boolean(url?.includes("wait=")) && "request");
    const hasty = new Client(cut, { key: "net/faucet.key", timeout: 300 });
    await assert.rejects(hasty.send(to, 1), /no outcome within 300 ms/);
  });

  test("continues the payment of a key in memory only after its process has left", async () => {
    const silent = await lossy((_, url) => Boolean(url?.includes("wait=")) && "request");
    await checkKeyInMemory(node.api, silent);
  });

  test("an id pays once more after a restore has undone its payment", checkIdsAfterRestore);

  test("each failure of a payment that a node got is a PendingError", async () => {
    const own = await withKeyFile("pending.key");
    await own.post("pending", 1);
    const to = await new Client(node.api, { key: await Key.generate() }).address();
    /** @type {(Loss | "abort")[][]} */
    const failures = [[500, 403], ["answer", 400], [200], ["abort"]];
    for (const route of ["/v1/transactions/batch", "/v1/bodies/"]) {
      for (const [...losses] of failures) {
        const controller = new AbortController();
        const proxy = await lossy((_, url) => {
          const loss = url?.startsWith(route) && losses.shift();
          if (loss !== "abort") return loss ?? false;
          controller.abort();
          return "request";
        });
        const payer = new Client(proxy, { key: "pending.key" });
        const failed = await payer.send(to, 5_000, controller).catch((error) => error);
        assert.ok(failed instanceof PendingError, `${route}: ${failed}`);
        await assert.rejects(payer.wait(failed.body), { code: "insufficient" });
      }
    }
  });

  test("an applied and pruned payment stays open after a restart of the sequences", async () => {
    const get = async (/** @type {string} */ path) => (await fetch(node.api + path)).json();
    const own = await withKeyFile("high.key");
    const address = await own.address();
    await weft(`send ${address} 9000 --key net/demo0.key`);
    await own.wait((await own.post("high", 1)).body);
    await eventually(async () => (await get("/v1/network")).config.protocol >= 8);
    const { genesis } = await get("/v1/tips");
    writeFileSync("high.key.next", JSON.stringify({ [genesis]: 2 ** 50 }));
    const to = await new Client(node.api, { key: await Key.generate() }).address();
    const pay = (/** @type {string} */ url) => new Client(url, { key: "high.key", retryMs: 0 })
      .send(to, 2_000, { once: "rent" }).catch((error) => error);
    const { body } = await pay(await lossy((method) => method === "POST" && "answer"));
    await own.wait(body);
    // A copy of the key has no journal, so the command leaves the payment open.
    copyFileSync("high.key", "high-copy.key");
    await weft("key new low.key");
    await weft("rotate --key high-copy.key --to low.key");
    assert.ok((await get(`/v1/accounts/${address}`)).consumed < 2 ** 50);

    // The same node a day later, when it has pruned the payment.
    const later = await listen(createServer(async ({ url = "" }, answer) => {
      let value = await get(url);
      if (url.startsWith("/v1/bodies/")) value = { status: 404, code: "pruned", detail: "pruned" };
      if (url.includes("/history")) value = { bodies: [] };
      if (value.finality) value.finality.time += 86_400_000;
      answer.writeHead(Number(value.status) || 200, { "content-type": "application/json" });
      answer.end(JSON.stringify(value));
    }));
    const repeat = await pay(later);
    assert.deepEqual([repeat.result, repeat.code, repeat.body], ["open", "late", body]);
    assert.match(repeat.message, /archive node/);
    assert.ok((await pay(node.api)).commit > 0);
    assert.equal(await own.balance(), 7_000n);
  });

  test("flush reports a reading that lost its sequence", async () => {
    const own = await withKeyFile("first.key");
    await own.post("twice", 1);
    copyFileSync("first.key", "copy.key");
    let isDue = true;
    const slow = await listen(createServer(async (asked, answer) => {
      const { method, headers } = asked;
      if (method === "POST" && isDue) {
        isDue = false;
        await own.post("twice", 2);
        await own.flush();
      }
      asked.pipe(request(node.api + asked.url, { method, headers }, (response) => {
        response.pipe(answer.writeHead(response.statusCode ?? 502, response.headers));
      }));
    }));
    const copy = new Client(slow, { key: "copy.key" });
    const { body } = await copy.post("twice", 3);
    await assert.rejects(copy.flush(), { code: "seq_used", result: "refused", body });
  });

  test("waits for the lock of a command, and signs with a rotated key", async () => {
    const own = await withKeyFile("shared.key");
    const command = start(program, "--json post shared - --key shared.key".split(" "));
    command.input.write("0\n");
    await command.next('"id"');
    const signal = AbortSignal.timeout(300);
    await assert.rejects(own.post("shared", -1, { signal }), { name: "TimeoutError" });
    const waiting = own.post("shared", 2);
    command.input.end("1\n");
    assert.equal((await waiting).sequence, 2);
    const next = await withKeyFile("next.key");
    await weft("rotate --key shared.key --to next.key");
    await next.wait((await next.post("shared", 3)).body);
    assert.equal(await next.address(), await own.address());
    await assert.rejects(own.post("shared", 4), { code: "bad_key" });
  });

  test("refuses invalid input before a sequence is used", async () => {
    const own = await withKeyFile("invalid.key");
    const to = await own.address();
    writeFileSync("empty.key", "", { mode: 0o600 });
    const values = [NaN, { a: [Infinity] }, new Map(), Promise.resolve(1), "x".repeat(25_000)];
    const calls = [
      ...values.map((value) => own.postMany("a", [1, value])),
      ...["", "a\n", "a".repeat(65)].map((stream) => own.post(stream, 1)),
      ...[Date.now() / 1000, new Date(""), -1].map((time) => own.post("a", 1, { time })),
      ...[0, -1, 1.5, 2 ** 53, "1e3", "", 2n ** 64n].map((amount) => own.send(to, amount)),
      ...["none.key", "empty.key", "."].map((key) => new Client(node.api, { key }).post("a", 1)),
      own.post("a", "{", { type: "json" }),
      own.send(to.slice(0, -1), 1),
      own.follow("a", { after: "17" }).next(),
    ];
    await Promise.all(calls.map((call, at) => assert.rejects(call, UsageError, `call ${at}`)));
    assert.equal((await own.post("a", 1)).sequence, 1);
    const down = new Client(await lossy(() => "request"), { retryMs: 0 });
    await assert.rejects(down.streams(), UnreachableError);
    await assert.rejects(new Client(node.api, { token: "" }).streams(), { code: "unauthorized" });
  });
});
