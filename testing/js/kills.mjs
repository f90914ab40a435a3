// Crashes: a follower outlasts kills of its node, and a killed poster reuses no sequence.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";

import {
  client, eventually, killAll, start, startNetwork, startNode, weft,
} from "./installed.mjs";

const READINGS = 100_000;
const KILLS = 5;

const validator = await startNetwork();
await weft(`init --join net/genesis.toml --peer ${validator.peer} --out second`);
let second = await startNode("second/node.toml");

describe("kills", { timeout: 1_800_000 }, () => {
  after(killAll);

  test("a poster that is killed beside commands signs no sequence twice", async () => {
    await weft("post crash --data 0");
    writeFileSync("poster.js", `
      import { Client } from "weft-client";
      const client = new Client("${second.api}");
      for (;;) console.log(JSON.stringify(await client.postMany("crash", [1, 2, 3, 4])));`);
    const own = new client.Client(validator.api);
    for (let kill = 0; kill < KILLS; kill++) {
      const poster = start(process.execPath, ["poster.js"]);
      await poster.next();
      await Promise.all([weft("post crash --data 5"), own.post("crash", 6)]);
      await setTimeout(7 * kill);
      await poster.kill();
      await own.wait((await weft("post crash --data 7")).body);
    }
    // A query by cursor also lists the bodies that lost their sequence.
    const page = await fetch(`${second.api}/v1/readings?stream=crash&limit=1000`);
    /** @type {{readings: {sequence: number}[]}} */
    const { readings } = await page.json();
    assert.ok(readings.length > 6 * KILLS);
    assert.equal(new Set(readings.map((one) => one.sequence)).size, readings.length);
  });

  test(`followers get ${READINGS} readings once and in order over ${KILLS} kills`, async (run) => {
    /** @param {string[]} nodes */
    function follow(nodes) {
      const seen = { readings: 0, disconnects: 0 };
      const options = { after: "0", onDisconnect: () => seen.disconnects++ };
      const done = (async () => {
        for await (const { text } of new client.Client(nodes).follow("count", options)) {
          if (text === "end") return assert.equal(seen.readings, READINGS);
          assert.equal(text, String(seen.readings++));
        }
      })();
      return { seen, done };
    }
    const [waiting, moving] = [follow([second.api]), follow([second.api, validator.api])];
    // In parts, so that each kill meets readings in flight, however fast the machine is.
    const size = Math.ceil(READINGS / (KILLS + 1));
    for (let first = 0; first < READINGS; first += size) {
      const part = Array.from({ length: Math.min(size, READINGS - first) }, (_, at) => first + at);
      writeFileSync(`${first}.txt`, part.join("\n"));
      const posted = weft(`post count --lines ${first}.txt`);
      await eventually(async () => waiting.seen.readings > first + size / 4);
      if (first > 0) {
        await second.kill();
        second = await startNode("second/node.toml", second.host);
      }
      await posted;
      await eventually(async () => moving.seen.readings === first + part.length);
    }
    await weft("post count --data end");
    await Promise.all([waiting.done, moving.done]);
    assert.ok(waiting.seen.disconnects >= KILLS && moving.seen.disconnects > 0);
    run.diagnostic(JSON.stringify({ oneNode: waiting.seen, twoNodes: moving.seen }));
  });
});
