// One HTTP request, with limits on silence and size, and with typed errors.

import type { Problem } from "./api.js";
import { toText } from "./bytes.js";
import { NotFoundError, RefusedError, UnreachableError, UsageError, WeftError } from "./errors.js";

/** Options of each call. */
export interface CallOptions {
  /** Ends the call. A body that is already signed can still take effect. */
  signal?: AbortSignal;
}

export interface Request extends CallOptions {
  path: string;
  query?: Record<string, string | number | undefined>;
  token?: string;
  /** Makes the request a POST. */
  body?: Uint8Array;
  /** Whether the node may wait before it answers, as for an outcome or an event. */
  waits?: boolean;
  headers?: Record<string, string>;
  /** A further status whose body is an answer. */
  accepts?: number;
  onHeaders?: (headers: Headers) => void;
}

/** Body of a response. The connection ends with the iteration. */
export type Chunks = AsyncGenerator<Uint8Array, void>;

/** A longer response or event is an error. */
export const BYTES_MAX = 64 << 20;

/** Silence after which a node counts as unreachable. */
const SILENCE_MS = 10_000;

/** The same for a request that waits: three heartbeats of an event stream. */
const WAITING_SILENCE_MS = 45_000;

/** Returns once the node has accepted the request. */
export async function open(url: string, request: Request): Promise<Chunks> {
  const chunks = exchange(url, request);
  await chunks.next();
  return chunks;
}

export async function collect(chunks: Chunks): Promise<Uint8Array> {
  const parts = [];
  let length = 0;
  for await (const chunk of chunks) {
    parts.push({ chunk, at: length });
    length += chunk.length;
    if (length > BYTES_MAX) throw notANode(`a response exceeds ${BYTES_MAX} bytes`);
  }
  const bytes = new Uint8Array(length);
  for (const { chunk, at } of parts) bytes.set(chunk, at);
  return bytes;
}

export function parse<T>(text: string): T {
  try {
    return JSON.parse(text);
  } catch {
    throw notANode("a response is not JSON");
  }
}

export function refusal({ status, code, detail, retry_after_ms }: Problem): RefusedError {
  if (status === 404) return new NotFoundError(code, detail);
  return new RefusedError(code, detail, status, retry_after_ms ?? undefined);
}

/** Fails for a URL that must not get a token. `option` is its name. */
export function requireTls(url: string, option: string): void {
  if (/^(https:\/\/|http:\/\/(localhost|127(\.\d+){3}|\[::1\])(:\d+)?(\/|$))/i.test(url)) return;
  const cause = "a token needs TLS outside of loopback";
  throw new UsageError(`${cause}: pass https://HOST:4883 as ${option}`);
}

export function notANode(cause: string): WeftError {
  return new WeftError("failed", `${cause}; check that the address is the API of a node`);
}

/** Yields an empty chunk after the head of a successful response, then the body. */
async function* exchange(url: string, request: Request): Chunks {
  const { signal, body } = request;
  signal?.throwIfAborted();
  const controller = new AbortController();
  const abort = () => controller.abort();
  const silenceMs = request.waits ? WAITING_SILENCE_MS : SILENCE_MS;
  async function receive<T>(step: Promise<T>): Promise<T> {
    const timer = setTimeout(abort, silenceMs);
    try {
      return await step;
    } catch (cause) {
      signal?.throwIfAborted();
      const isSilent = controller.signal.aborted;
      throw new UnreachableError(url, isSilent ? `no answer within ${silenceMs} ms` : cause);
    } finally {
      clearTimeout(timer);
    }
  }
  async function* read(response: Response): Chunks {
    const reader = response.body?.getReader();
    for (let chunk; (chunk = reader && (await receive(reader.read())).value);) yield chunk;
  }
  signal?.addEventListener("abort", abort);
  try {
    const response = await receive(fetch(url + target(request), {
      method: body ? "POST" : "GET",
      headers: headers(request),
      body: body as BodyInit | undefined,
      signal: controller.signal,
    }));
    request.onHeaders?.(response.headers);
    if (!response.ok && response.status !== request.accepts) {
      throw refusal(problem(url, response.status, await collect(read(response))));
    }
    yield new Uint8Array();
    yield* read(response);
  } finally {
    signal?.removeEventListener("abort", abort);
    abort();
  }
}

function target({ path, query = {} }: Request): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== null);
  const pairs = given.map(([name, value]) => [name, String(value)]);
  return pairs.length > 0 ? `${path}?${new URLSearchParams(pairs)}` : path;
}

function headers(request: Request): Record<string, string> {
  const token = request.token?.trim();
  // The error of `fetch` would quote the secret.
  if (token && /[^!-~]/.test(token)) throw new UsageError("invalid token: pass one word of ASCII");
  return {
    ...request.headers,
    ...(token && { authorization: `Bearer ${token}` }),
    ...(request.body && { "content-type": "application/octet-stream" }),
  };
}

function problem(url: string, status: number, body: Uint8Array): Problem {
  const plain = { code: "refused", detail: `${url} answered with status ${status}`, status };
  try {
    return { ...plain, ...JSON.parse(toText(body)), status };
  } catch {
    // A proxy sends no problem details.
    return plain;
  }
}
