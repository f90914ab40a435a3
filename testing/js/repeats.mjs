// Cases of client.mjs for repeats. testing/behaviours has those that all clients share.

import assert from "node:assert/strict";
import { cpSync, readFileSync, writeFileSync } from "node:fs";

import { client, eventually, run, start, startNode, weft } from "./installed.mjs";

const { Client, Key } = client;

/** @param {string} api */
async function newAddress(api) {
  return new Client(api, { key: await Key.generate(), token: "" }).address();
}

/**
 * A key in memory has its unanswered calls in the user's folder, so they outlast its process.
 * @param {string} api
 * @param {string} silent a proxy that passes no outcome on
 */
export async function checkKeyInMemory(api, silent) {
  const secret = readFileSync("net/demo2.key", "utf8");
  const own = new Client(api, { key: await Key.from(secret) });
  const to = await newAddress(api);
  await own.send(to, 5_000);
  writeFileSync("payer.js", `
    import { Client, Key } from "weft-client";
    const [node, again] = [process.argv[2], process.argv.includes("again")];
    const key = await Key.from(${JSON.stringify(secret)});
    await new Client(node, { key, retryMs: 180_000 }).send("${to}", 7, { again });`);
  const payer = start(process.execPath, ["payer.js", silent]);
  await eventually(async () => await own.balance(to) === 5_007n);
  assert.equal((await own.send(to, 7)).repeat, false, "the other process still waits");
  await payer.kill();
  assert.equal((await own.send(to, 7)).repeat, true);
  assert.equal(await own.balance(to), 5_014n);

  // `wait` delivers a result too, also in another client.
  const hasty = new Client(silent, { key: await Key.from(secret), retryMs: 0 });
  await own.wait((await hasty.send(to, 7).catch((error) => error)).body);
  assert.equal((await own.send(to, 7)).repeat, false);

  const homeless = { env: { ...process.env, XDG_CONFIG_HOME: "/dev/null" } };
  await assert.rejects(run(process.execPath, ["payer.js", api], homeless), /nothing was sent/);
  await run(process.execPath, ["payer.js", api, "again"], homeless);
  assert.equal(await own.balance(to), 5_035n);
}

/** A second node with the files of the first day is the same network after a restore. */
export async function checkIdsAfterRestore() {
  await weft("init --nodes 1 --out lost --work-bits 1");
  cpSync("lost", "restored", { recursive: true });
  // The token in the environment is that of another network.
  const [key, token] = ["lost/demo0.key", ""];
  const lost = await startNode("lost/node0.toml");
  const to = await newAddress(lost.api);
  const before = new Client(lost.api, { key, token });
  const undone = await before.send(to, 5_000, { once: "undone" });
  const displaced = await before.send(to, 700, { once: "displaced" });
  await lost.kill();

  const { api } = await startNode("restored/node0.toml");
  const own = new Client(api, { key, token });
  assert.equal((await own.send(to, 5_000, { once: "undone" })).body, undone.body);
  assert.equal(await own.balance(to), 5_000n);
  // The copy of the key has no counter, so it takes the sequence of the second payment.
  await new Client(api, { key: "restored/demo0.key", token }).send(to, 10);
  const renewed = await own.send(to, 700, { once: "displaced" });
  assert.notEqual(renewed.body, displaced.body);
  assert.equal((await own.send(to, 700, { once: "displaced" })).body, renewed.body);
  assert.equal(await own.balance(to), 5_710n);
}
