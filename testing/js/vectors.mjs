// The installed package without a node: shared vectors, altered proofs, and invalid input.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { inspect } from "node:util";
import { gzipSync } from "node:zlib";

import { client, root, run, wasm } from "./installed.mjs";

const { Key, ProofError, UsageError, verify } = client;
const lines = readFileSync(`${root}/core/tests/data/clients.txt`, "utf8").split("\n");

/** @param {string} kind the first words of the lines */
function cases(kind) {
  const found = lines.filter((line) => line.startsWith(`${kind} `));
  assert.ok(found.length > 0, kind);
  return found.map((line) => line.split(" ").slice(1));
}
/** @param {string} name */
const hex = (name) => cases(`value ${name}`)[0][1];
/** @param {string} name */
const bytes = (name) => Buffer.from(hex(name), "hex");

test("key files have their addresses, and keys print no secret", async () => {
  for (const [name, file, address] of cases("key")) {
    const key = await Key.from(bytes(file));
    assert.equal(await wasm.call("address", { id: key.id, prefix: "tweft" }), address, name);
    assert.equal((await Key.from(key.secret())).id, key.id);
    assert.ok(!(inspect(key) + JSON.stringify(key)).includes(hex("raw.key")));
  }
});

test("readings are sealed to their bytes", async () => {
  for (const [name, file, sequence, ms, stream, type, content, expected] of cases("reading")) {
    const { id, secret } = await Key.from(bytes(file));
    const address = await wasm.call("address", { id, prefix: "tweft" });
    const signer = { key: secret(), address, network: hex("network") };
    let sealed = await wasm.call("register", signer);
    if (sequence !== "0") {
      const contentType = { 0: "text", 42: "raw", 50: "json" }[type] ?? type;
      const reading = { stream, contentType, content: hex(content), time: +ms, now: +ms };
      const drafts = [await wasm.call("reading", reading)];
      [sealed] = await wasm.call("seal", { signer, first: +sequence, drafts });
    }
    assert.equal(sealed.bytes, hex(expected), name);
  }
});

test("proofs have their results; a body under a foreign key is rejected", async () => {
  for (const [name, result, trust, proof, issuer, stream, content] of cases("proof")) {
    const proven = verify(bytes(proof), bytes(trust));
    if (result === "ok") {
      const found = (await proven).readings.map((one) => [one.issuer, one.stream, one.text]);
      assert.deepEqual(found, [[issuer, stream, bytes(content).toString()]], name);
    } else {
      await assert.rejects(proven, ProofError, name);
    }
  }
  await assert.rejects(verify(bytes("foreign.proof"), bytes("genesis")), /no statement/);
});

test("a proof with a changed byte is rejected", async (context) => {
  const [proof, trust] = [bytes("reading.proof"), bytes("genesis")];
  // A prime, so that each kind of field is hit. The release step changes each byte.
  const stride = process.argv.includes("--all") ? 1 : 31;
  for (let at = 0; at < proof.length; at += stride) {
    await assert.rejects(verify(proof.with(at, proof[at] ^ 1), trust), ProofError, `byte ${at}`);
  }
  await assert.rejects(verify(proof.subarray(0, -1), trust), ProofError);
  context.diagnostic(`${Math.ceil(proof.length / stride)} of ${proof.length} bytes changed`);
});

test("an invalid committee is an error of the caller", async () => {
  const edited = bytes("committee").toString().replace('data = "', 'data = "00');
  for (const trust of ["", "genesis.toml", edited, bytes("genesis").subarray(1)]) {
    await assert.rejects(verify(bytes("reading.proof"), trust), UsageError);
  }
});

test("the archive is small, needs no install script, and has the version of Weft", (context) => {
  const size = gzipSync(readFileSync("node_modules/weft-client/dist/weft-wasm.js")).length;
  context.diagnostic(`WebAssembly: ${size} bytes with gzip`);
  assert.ok(size <= 340_000);
  const manifest = JSON.parse(readFileSync("node_modules/weft-client/package.json", "utf8"));
  assert.equal(manifest.scripts ?? manifest.dependencies, undefined);
  const workspace = readFileSync(`${root}/Cargo.toml`, "utf8");
  assert.equal(manifest.version, /^version = "(.*)"/m.exec(workspace)?.[1]);
});

test("an abandoned store of purchases releases its lock, and the program continues", async () => {
  writeFileSync("abandon.js", `import { setTimeout } from "node:timers/promises";
    import { openStore } from "./node_modules/weft-client/dist/node/purchase-files.js";
    const open = (offer) => openStore({ directory: "stores", address: "buyer", offer }, true);
    async function abandon() {
      const store = await open("abandoned");
      for (const batch of ["first", "second"]) await store.keep({ batch });
      await store.chunks().next();
    }
    const held = await open("held");
    await abandon();
    for (let round = 0; round < 5; round += 1) await setTimeout(20).then(() => gc());
    await (await open("abandoned")).close();
    console.log(await open("held").catch((error) => error.code));
    await held.close();`);
  const { stdout, stderr } = await run("node", ["--expose-gc", "abandon.js"]);
  assert.equal(stdout, "directory_locked\n");
  assert.equal(stderr, "");
});

test("bundles of esbuild need no other file", async () => {
  const [[, file]] = cases("key");
  const source = `import { Key } from "weft-client";
    Key.from(new Uint8Array([${bytes(file).join()}])).then((key) => console.log(key.id));`;
  writeFileSync("bundled.js", source);
  const esbuild = `${root}/target/tools/javascript/node_modules/.bin/esbuild`;
  for (const [platform, format, out] of [
    ["node", "cjs", "out/node.cjs"], ["node", "esm", "out/node.mjs"],
    ["browser", "iife", "out/page.cjs"],
  ]) {
    const flags = ["--bundle", `--platform=${platform}`, `--format=${format}`, `--outfile=${out}`];
    const { stderr } = await run(esbuild, ["bundled.js", "--log-level=warning", ...flags]);
    assert.equal(stderr, "");
    assert.equal((await run("node", [out])).stdout.trim(), (await Key.from(bytes(file))).id, out);
  }
});
