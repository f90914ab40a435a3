// The archive in WEFT_ARCHIVE, installed in an empty folder, and the program WEFT in that folder.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

const archive = resolve(process.env.WEFT_ARCHIVE ?? "");
export const program = resolve(process.env.WEFT ?? "target/debug/weft");
export const root = process.cwd();
export const folder = mkdtempSync(join(tmpdir(), "weft-js-"));
export const run = promisify(execFile);

/** @type {import("node:child_process").ChildProcess[]} */
const children = [];

process.chdir(folder);
process.env = { PATH: process.env.PATH, HOME: folder, XDG_CONFIG_HOME: join(folder, ".config") };
process.on("exit", () => {
  killAll();
  rmSync(folder, { recursive: true, maxRetries: 9 });
});
writeFileSync("package.json", '{"type": "module"}');
writeFileSync("entry.js", 'export * from "weft-client";');
await run("npm", ["install", "--offline", "--no-audit", "--no-update-notifier", archive]);

/** @type {typeof import("../../client/js/src/node/index.js")} */
export const client = await import(join(folder, "entry.js"));
/** @type {typeof import("../../client/js/src/wasm.js")} */
export const wasm = await import(join(folder, "node_modules/weft-client/dist/wasm.js"));

/**
 * Runs a command of `weft`, and returns its first JSON value.
 * @param {string} line
 */
export async function weft(line) {
  const { stdout } = await run(program, ["--json", ...line.split(" ")], { maxBuffer: 64 << 20 });
  return JSON.parse(stdout.split("\n")[0] || "null");
}

/**
 * Starts a program that `killAll` ends.
 * @param {string} file
 * @param {string[]} words
 */
export function start(file, words) {
  const child = spawn(file, words);
  children.push(child);
  let log = "";
  child.stderr.on("data", (text) => (log = (log + text).slice(-2000)));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const exited = once(child, "exit");
  return {
    input: child.stdin,
    exited,
    /** @param {NodeJS.Signals} signal */
    kill: (signal = "SIGKILL") => (child.kill(signal), exited),
    /** Waits for a line that contains `text`, and returns its JSON. */
    async next(text = "") {
      for (let line; !(line = await lines.next()).done;) {
        if (line.value.includes(text)) return JSON.parse(line.value);
      }
      throw new Error(`${file} ${words.join(" ")} ended: ${log}`);
    },
  };
}

export function killAll() {
  for (const child of children) child.kill("SIGKILL");
}

/**
 * Starts a node, and waits until the node is ready.
 * @param {string} options the file of its settings, and further flags
 */
export async function startNode(options, api = "127.0.0.1:0") {
  const line = `--json node --api ${api} --listen 127.0.0.1:0 --config ${options}`;
  const node = start(program, line.trim().split(" "));
  /** @type {{api: string, peer: string}} */
  const ready = await node.next('"ready"');
  return { ...node, ...ready, host: new URL(ready.api).host };
}

/** Starts a network of one validator, which becomes the default node. net/faucet.key has money. */
export async function startNetwork(flags = "") {
  await weft("init --nodes 1 --out net --work-bits 1");
  const node = await startNode(`net/node0.toml ${flags}`);
  process.env.WEFT_NODE = node.api;
  return node;
}

/**
 * Returns the first `count` items, and ends the iteration.
 * @template T
 * @param {AsyncIterable<T>} items
 * @param {number} count
 */
export async function take(items, count) {
  const taken = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

/** @param {() => Promise<boolean>} holds polled until it is true */
export async function eventually(holds) {
  while (!await holds()) await setTimeout(50);
}

/**
 * Returns the URL of a server on a free port. The server ends with the process.
 * @param {import("node:http").Server} server
 */
export async function listen(server) {
  server.on("connection", (socket) => socket.unref());
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return `http://127.0.0.1:${port}`;
}
