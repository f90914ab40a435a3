// The examples of the guide pass `tsc --strict`, and the package works in Chromium.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname } from "node:path";
import { text } from "node:stream/consumers";
import { after, describe, test } from "node:test";

import { killAll, listen, program, root, run, start, startNetwork, weft } from "./installed.mjs";

/** @type {Record<string, string>} */
const TYPES = { ".html": "text/html", ".js": "text/javascript" };
const CHROMIUM = [
  "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking",
  "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];
/** Appended to each page: reports the first change of its text, or an error. */
const REPORTER = `<script>
  const report = (body) => fetch("/", { method: "POST", body });
  onerror = report;
  new MutationObserver(() => document.readyState === "loading" || report(document.body.innerText))
    .observe(document.body, { childList: true });
</script>`;

const pages = ["docs/guide/libraries.md", "testing/guides/cases/library-purchases.md"];
const guide = pages.map((page) => readFileSync(`${root}/${page}`, "utf8")).join("");
const examples = [...guide.matchAll(/file (\S+\.(?:mjs|html)) -->\n```\w+\n(.*?)\n```/gs)];
for (const [, name, source] of examples) writeFileSync(name, source);

const server = createServer(async (request, response) => {
  const path = `.${new URL(request.url ?? "", origin).pathname}`;
  if (request.method === "POST") server.emit("report", await text(request));
  else if (!existsSync(path)) response.writeHead(404);
  else response.setHeader("content-type", TYPES[extname(path)] ?? "").write(readFileSync(path));
  response.end(path.endsWith(".html") ? REPORTER : "");
});
const origin = await listen(server);
const node = await startNetwork(`--set api.cors_origins=${origin}`);

/**
 * Opens a page, and returns its text.
 * @param {string} page
 */
async function show(page) {
  const browser = start("chromium", [...CHROMIUM, "--user-data-dir=profile", `${origin}/${page}`]);
  const [report] = await Promise.race([once(server, "report"), browser.next("no such line")]);
  await browser.kill("SIGTERM");
  return report;
}

describe("pages", { timeout: 600_000 }, () => {
  after(killAll);

  test("the examples have at most 15 lines, and pass tsc --strict", async () => {
    assert.equal(examples.length, 6);
    const files = examples.map(([, name, source]) => {
      assert.ok(source.split("\n").length <= 15, name);
      writeFileSync(`${name}.mts`, /"module">(.*)<\/script>/s.exec(source)?.[1] ?? source);
      return `${name}.mts`;
    });
    const tools = `${root}/target/tools/javascript/node_modules`;
    const flags = ["--strict", "--noEmit", "--module", "nodenext", "--types", "node"];
    await run(`${tools}/.bin/tsc`, [...flags, "--typeRoots", `${tools}/@types`, ...files]);
  });

  test("the page of the guide verifies a reading, and rejects a changed byte", async (context) => {
    await weft(`proof ${(await weft("post hall/temp --data 21.5")).id} --out memory.proof`);
    await weft("committee save committee.toml --committee net/genesis.toml");
    const shown = await show("verify.html");
    context.diagnostic(shown);
    assert.match(shown, /^Verified: hall\/temp = 21.5, signed by tweft1/);
    const changed = readFileSync("memory.proof", "latin1").replace("21.5", "21.6");
    writeFileSync("memory.proof", changed, "latin1");
    assert.match(await show("verify.html"), /^ProofError: invalid proof/);
  });

  test("a page of a listed origin posts, follows, reads, pays and reaches a gateway", async () => {
    const { token } = await weft("device new page --devices devices.toml");
    await weft("key new weft-gateway.key");
    const settings = ["mqtt", "http", "coap"].map((name) => `--set=${name}.listen=127.0.0.1:0`);
    settings.push(`--set=devices.cors_origins=${origin}`, `--set=gateway.node=${node.api}`);
    const gateway = await start(program, ["--json", "gateway", ...settings]).next('"ready"');
    writeFileSync("client.html", `<!doctype html><body><script type="module">
      import { Client, Key } from "./node_modules/weft-client/dist/index.js";
      const key = await Key.generate();
      const [one, other] = [0, 1].map(() => new Client("${node.api}", { key }));
      const posts = await Promise.all([one.post("web", 1), other.post("web", 1)]);
      const faucet = await Key.from(await (await fetch("net/faucet.key")).text());
      await new Client("${node.api}", { key: faucet }).send(await one.address(), 5000n);
      const headers = { authorization: "Bearer ${token}", "content-type": "application/json" };
      const answer = await fetch("${gateway.http}/up/page/t", { method: "POST", headers, body: 7 });
      const followed = await one.follow("page/t", { after: "0" }).next();
      document.body.textContent = [
        posts.map((post) => post.sequence).sort(), await one.balance(), answer.status,
        answer.headers.has("location"), followed.value.value, (await one.read("web")).length,
      ].join(" ");
    </script>`);
    assert.equal(await show("client.html"), "1,2 5000 201 true 7 2");
  });

  test("a page continues the payment that a closed page has left, and no running one", async () => {
    const { address } = await weft("key new shop.key");
    /** @param {string} source */
    const payments = (source) => {
      writeFileSync("pay.html", `<!doctype html><body><script type="module">
        import { Client, Key } from "./node_modules/weft-client/dist/index.js";
        const key = await Key.from(await (await fetch("net/demo1.key")).text());
        const client = new Client("${node.api}", { key });
        const pay = async () => (await client.send("${address}", 5000)).repeat;
        ${source}
      </script>`);
      return show("pay.html");
    };
    // The last payment takes effect, and its caller still waits when the browser ends.
    assert.equal(await payments(`
      const repeats = [...await Promise.all([pay(), pay()]), await pay()];
      const original = fetch;
      globalThis.fetch = async (url, options) => {
        const answer = await original(url, options);
        if (!url.includes("wait=")) return answer;
        globalThis.fetch = original;
        document.body.textContent = [...repeats, await pay()].join(" ");
        return new Promise(() => {});
      };
      pay();`), "false false false false");
    const repeated = `document.body.textContent =
      [await pay(), await pay(), await client.balance("${address}")].join(" ");`;
    assert.equal(await payments(repeated), "true false 30000");
  });
});
