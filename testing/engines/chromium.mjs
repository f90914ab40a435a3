// Runs the comparison of `records.mjs` in a headless Chromium, which loads it from a local server.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";

/** @import { Report } from "./records.mjs" */

const SCRIPTS = ["testing/engines/records.mjs", "web/explorer/shared/bytes.js",
  "web/explorer/agreements/module.js"];
/** Flags that keep Chromium from contacting other hosts. */
const OFFLINE = ["--disable-background-networking", "--disable-component-update",
  "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
/** A crashed page sends no report. */
const TIMEOUT_MS = 30 * 60_000;
const PAGE = `<script type="module">
  const report = await import("/${SCRIPTS[0]}")
    .then(async ({ compare }) => compare(await (await fetch("/records")).json()))
    .catch((error) => ({ isEqual: false, lines: [String(error)] }));
  fetch("/report", { method: "POST", body: JSON.stringify(report) });
</script>`;

/**
 * @param {[path: string, text: string][]} files
 * @param {string} flag of V8
 * @returns {Promise<Report>}
 */
export async function compareInChromium(files, flag) {
  const server = serve(files).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const profile = mkdtempSync(join(tmpdir(), "weft-engines-"));
  // The sandbox of Chromium does not start for root, as in a container.
  const browser = spawn("chromium", ["--headless", ...OFFLINE,
    ...process.getuid?.() === 0 ? ["--no-sandbox"] : [], `--js-flags=${flag}`,
    `--user-data-dir=${profile}`, `http://127.0.0.1:${port}/`,
  ], { stdio: ["ignore", "ignore", "pipe"], timeout: TIMEOUT_MS });
  // Child processes of Chromium write to the profile too. The pipe closes with the last of them.
  browser.stderr.resume();
  const ended = once(browser, "close");
  try {
    const [report] = await Promise.race([once(server, "report"),
      ended.then(() => [{ isEqual: false, lines: ["Chromium ended without a report"] }])]);
    browser.kill();
    await ended;
    return report;
  } finally {
    server.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 10 });
  }
}

/**
 * A server for page, scripts and records, which emits the event `report`.
 * @param {[path: string, text: string][]} files
 */
function serve(files) {
  const server = createServer(async (request, response) => {
    const path = request.url?.slice(1) ?? "";
    if (path === "report") server.emit("report", await json(request));
    const isScript = SCRIPTS.includes(path);
    response.setHeader("content-type", isScript ? "text/javascript" : "text/html");
    response.end(isScript ? readFileSync(new URL(`../../${path}`, import.meta.url))
      : path === "records" ? JSON.stringify(files) : PAGE);
  });
  return server;
}
