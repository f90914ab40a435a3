// Asks the node that served this page. Every trouble comes as an error whose text says what to do:
// the node's own words where it has some.

import { authorization, storeLogin, storedLogin } from "./token.js";

/** The newest protocol whose payloads and steps these pages and their verifier know. */
export const PROTOCOL = "8";

/** Why something could not be had. */
export class Trouble extends Error {
  constructor(status, code, detail) {
    super(detail);
    this.status = status;
    this.code = code;
  }
}

/** Whether a request failed because of the reader token. */
export const isDenied = (trouble) => trouble.status === 401 || trouble.status === 403;

/** The address of `path` at this node, wherever a proxy has put the page. */
export const at = (path) => new URL(path.slice(1), document.baseURI).href;

/** The answer at `path`, before its body is read. */
export async function ask(path) {
  const headers = { accept: "application/json, */*", "weft-protocol": PROTOCOL,
    ...authorization() };
  let answer;
  try {
    answer = await fetch(at(path), { headers });
  } catch {
    throw new Trouble(0, "unreachable", "The node does not respond. Is it running?");
  }
  if (answer.ok || path === "/readyz") return answer;
  const problem = await answer.json().catch(() => ({}));
  // A site refuses each request with an ended login, also those that need none.
  if (problem.code === "login" && headers.authorization === `Bearer ${storedLogin()?.token}`) {
    storeLogin(null);
  }
  const detail = problem.detail ?? `the node returned status ${answer.status}`;
  throw new Trouble(answer.status, problem.code ?? "unknown", detail);
}

/** What is at `path`, as a value. */
export const json = async (path) => (await ask(path)).json();

/** What is at `path`, as bytes. */
export const octets = async (path) => new Uint8Array(await (await ask(path)).arrayBuffer());

export const status = () => json("/v1/status");
export const statusHistory = () => json("/v1/status/history");
export const access = () => json("/v1/access");
export const peers = () => json("/v1/peers");
export const readiness = () => json("/readyz");
export const transaction = (id) => json(`/v1/transactions/${encodeURIComponent(id)}`);
export const body = (id) => json(`/v1/bodies/${encodeURIComponent(id)}`);
export const agreement = (id) => json(`/v1/agreements/${encodeURIComponent(id)}`);
export const account = (address) => json(`/v1/accounts/${encodeURIComponent(address)}`);
export const commit = (index) => json(`/v1/commits/${encodeURIComponent(index)}`);
export const proof = (id, trust) => octets(`/v1/proofs/${encodeURIComponent(id)}?trust=${trust}`);
export const currentEpoch = () => json("/v1/network");
export const networkConfig = (epoch) => json(`/v1/network/configs/${encodeURIComponent(epoch)}`);
export const genesis = () => octets("/v1/genesis");

const RETRY_MS = 3000;

/**
 * Listens to server-sent events until the returned function is called. `heard` maps kinds of events
 * to what is done with their data; `changed` is told whether the connection stands. A connection
 * that ends or is refused is tried again. An `EventSource` would need the token in the URL.
 */
export function listen(path, heard, changed = () => {}) {
  const stop = new AbortController();
  const receive = async () => {
    const headers = { accept: "text/event-stream", "weft-protocol": PROTOCOL, ...authorization() };
    const answer = await fetch(at(path), { headers, signal: stop.signal, cache: "no-store" });
    if (!answer.ok) return;
    changed(true);
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const events = (rest + part.value).split("\n\n");
      rest = events.pop() ?? "";
      for (const event of events) {
        const field = (name) => new RegExp(`(?:^|\n)${name}: ?([^\n]*)`).exec(event)?.[1] ?? "";
        // In a task of its own, a failure does not pass for a lost connection.
        queueMicrotask(() => heard[field("event")]?.(JSON.parse(field("data"))));
      }
    }
  };
  const open = async () => {
    await receive().catch(() => {});
    if (stop.signal.aborted) return;
    changed(false);
    setTimeout(open, RETRY_MS);
  };
  open();
  return () => stop.abort();
}

/** Does something now and every `ms` after it is done, until the returned function is called. */
export function often(ms, act) {
  let timer, over = false;
  const round = async () => {
    // A tab in the background sends no further requests.
    if (timer === undefined || !document.hidden) await act();
    if (!over) timer = setTimeout(round, ms);
  };
  round();
  return () => {
    over = true;
    clearTimeout(timer);
  };
}
