// Adapter of the npm package: answers each JSON line of standard input. clients.py has the format.

import { createInterface } from "node:readline";

/** @type {typeof import("../../client/js/src/node/index.js")} */
const weft = await import(String("weft-client"));

/** The exit code of the command line for each class of error. Subclasses come first. */
const KINDS = new Map(/** @type {[Function, number][]} */ ([
  [weft.UsageError, 2], [weft.UnreachableError, 3], [weft.NotFoundError, 5],
  [weft.RefusedError, 4], [weft.PendingError, 4], [weft.ProofError, 6],
]));

/** @param {string} line */
async function run(line) {
  const { operation, settings, once, again, stream, issuer, text, to, amount } = JSON.parse(line);
  const timeout = settings.timeout * 1000;
  const client = new weft.Client(settings.nodes, { key: settings.key, timeout });
  switch (operation) {
    case "read":
      return (await client.read(stream, { issuer, last: 100 })).map((reading) => reading.text);
    case "follow":
      return (await client.follow(stream, { after: "0" }).next()).value?.text;
    case "post":
      await client.post(stream, text);
      return client.flush();
    case "prove_range": {
      const range = await weft.verifyRange(await client.rangeProof(stream), await client.genesis());
      return [range.statement, range.readings.map((reading) => reading.text)];
    }
    case "send":
      return (await client.send(to, amount, { once, again })).body;
    default:
      return Reflect.get(client, operation.replace(/_./g, toUpperCase)).call(client);
  }
}

/** @param {string} separated An underscore and a letter. */
function toUpperCase(separated) {
  return separated.slice(1).toUpperCase();
}

for await (const line of createInterface(process.stdin)) {
  try {
    console.log(JSON.stringify({ value: await run(line) ?? null }));
  } catch (error) {
    // An error without a type ends the adapter, which fails the case.
    if (!(error instanceof weft.WeftError)) throw error;
    const kind = [...KINDS].find(([type]) => error instanceof type)?.[1] ?? 1;
    const { code, result = null, body = null, message: text } = error;
    console.log(JSON.stringify({ error: { kind, code, result, body, text } }));
  }
}
