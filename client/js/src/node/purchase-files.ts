// Store of purchases in Node.js: a record, a file with one bought chunk per line, and a lock.
//
// Invariant: a record is replaced whole or not at all. A torn line loses only its own chunk, whose
// payment the record still shows as open.

import { existsSync } from "node:fs";
import { type FileHandle, mkdir, open, readFile, readdir, rename } from "node:fs/promises";
import { join } from "node:path";

import { TimeLimit } from "../backoff.js";
import { RefusedError, WeftError, describe, hasCode } from "../errors.js";
import type {
  KeptChunk, PurchaseRecord, PurchaseStore, StoreName, StoredRecord,
} from "../market/types.js";
import { openLocked, syncFolder } from "./counter-file.js";

/** Time in which an ended purchase releases its files. */
const LOCK_TIME_MS = 3_000;

const abandonedFiles = new FinalizationRegistry<FileHandle>((handle) => {
  // No caller is left that could receive an error.
  handle.close().catch(() => undefined);
});

/**
 * A file that stays open between two readings. A caller may drop the iterator of a purchase without
 * ending it, and Node.js ends the process when it collects an open `FileHandle`. So the handle is
 * closed when this object is collected.
 */
class HeldFile {
  constructor(readonly handle: FileHandle) {
    abandonedFiles.register(this, handle);
  }

  close(): Promise<void> {
    return this.handle.close();
  }
}

export function hasStore(name: StoreName): boolean {
  return existsSync(`${stemOf(name)}.json`);
}

export async function openStore(
  name: StoreName, writes: boolean, signal?: AbortSignal,
): Promise<PurchaseStore> {
  const { directory } = name;
  const stem = stemOf(name);
  const fail = (cause: unknown): never => {
    if (cause instanceof WeftError || signal?.aborted) throw cause;
    throw unusable(`${stem}.*`, cause);
  };
  const lock = writes ? await takeLock(directory, `${stem}.lock`, signal).catch(fail) : undefined;
  const record = await readRecord(`${stem}.json`).catch(async (error) => {
    await lock?.close();
    return fail(error);
  });
  let lines: HeldFile | undefined;
  const keep = async (chunk: KeptChunk) => {
    const isFirst = !lines;
    lines ??= new HeldFile(await open(`${stem}.chunks`, "a", 0o600));
    await lines.handle.appendFile(`${isFirst ? "\n" : ""}${JSON.stringify(chunk)}\n`);
    await lines.handle.datasync();
    if (isFirst) await syncFolder(stem);
  };
  return {
    record,
    save: (record) => replace(`${stem}.json`, JSON.stringify(record)).catch(fail),
    keep: (chunk) => keep(chunk).catch(fail),
    chunks: () => readChunks(`${stem}.chunks`),
    close: async () => void await Promise.all([lines?.close(), lock?.close()]),
  };
}

export async function listStores(directory: string, address: string): Promise<StoredRecord[]> {
  const all = [];
  for (const file of await listFiles(directory)) {
    const [, name, account] = /^web-([0-9a-f]{32})-(\w+)\.json$/.exec(file) ?? [];
    if (!name || account !== address.slice(-16)) continue;
    const path = join(directory, file);
    const record = await readRecord(path).catch((error) => Promise.reject(unusable(path, error)));
    if (record) all.push({ name, record });
  }
  return all;
}

/** market/trade/src/buy/bought_file.rs has the format of the files that this looks for. */
export async function hasOtherRecords(
  directory: string, stream: string, source: string,
): Promise<boolean> {
  const texts = [stream, source].map((text) => Buffer.from(text)).flatMap((bytes) => {
    const length = Buffer.alloc(4);
    length.writeUInt32LE(bytes.length);
    return [length, bytes];
  });
  const head = Buffer.concat([Buffer.from("weft-bought 1\n"), ...texts]);
  for (const name of await listFiles(directory)) {
    if (!name.endsWith(".readings")) continue;
    const path = join(directory, name);
    const file = await open(path).catch((error) => Promise.reject(unusable(path, error)));
    const { buffer } = await file.read(Buffer.alloc(head.length)).finally(() => file.close());
    if (head.equals(buffer)) return true;
  }
  return false;
}

function stemOf({ directory, address, offer }: StoreName): string {
  return join(directory, `web-${offer.slice(0, 32)}-${address.slice(-16)}`);
}

async function listFiles(directory: string): Promise<string[]> {
  const files = await readdir(directory).catch((error) => {
    if (!hasCode(error, "ENOENT")) throw unusable(directory, error);
    return [];
  });
  return files.sort();
}

function unusable(path: string, cause: unknown): WeftError {
  const next = "check the directory and its free space, or restore it from a backup";
  return new WeftError("failed", `cannot use ${path}: ${describe(cause)}; ${next}`, { cause });
}

async function takeLock(directory: string, path: string, signal?: AbortSignal) {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const limit = new TimeLimit(LOCK_TIME_MS, signal);
  limit.start();
  try {
    return new HeldFile(await openLocked(path, limit.signal));
  } catch (error) {
    signal?.throwIfAborted();
    if (!limit.signal.aborted) throw error;
    throw new RefusedError("directory_locked", `another purchase holds ${path}; end it first`);
  } finally {
    limit.end();
  }
}

async function readRecord(path: string): Promise<PurchaseRecord | undefined> {
  try {
    return JSON.parse(await readFile(path, "utf8"));
  } catch (error) {
    if (hasCode(error, "ENOENT")) return undefined;
    throw error;
  }
}

async function replace(path: string, text: string): Promise<void> {
  const file = await open(`${path}.new`, "w", 0o600);
  await file.writeFile(text).then(() => file.sync()).finally(() => file.close());
  await rename(`${path}.new`, path);
  await syncFolder(path);
}

async function* readChunks(path: string): AsyncGenerator<KeptChunk, void> {
  const handle = await open(path).catch((error) => {
    if (!hasCode(error, "ENOENT")) throw error;
  });
  if (!handle) return;
  const file = new HeldFile(handle);
  try {
    for await (const line of handle.readLines()) {
      const chunk = parseChunk(line);
      if (chunk) yield chunk;
    }
  } finally {
    await file.close();
  }
}

function parseChunk(line: string): KeptChunk | undefined {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
