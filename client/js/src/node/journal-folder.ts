// `KEYFILE.changes`: the journal of a key file, which the commands and the Rust library share.
//
// Invariant: the record of a call id enters `done` before it leaves `open`.

import { randomUUID } from "node:crypto";
import { mkdir, open, readFile, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";

import { toBytes, toHex } from "../bytes.js";
import { WeftError, describe, hasCode } from "../errors.js";
import { type ChangeRecord, type Journal, isRefused } from "../journal.js";
import { syncFolder } from "./counter-file.js";

/** Records in `open`. Beyond, a new payment is refused before it is sent. */
const OPEN_MAX = 1_024;

/** A call id is deleted once it has this age and so many newer ones exist. */
const DONE_AGE_MIN_MS = 90 * 24 * 3_600_000;
const DONE_COUNT_MIN = 10_000;

type State = "open" | "done";

export class FileJournal implements Journal {
  private readonly folder: string;

  constructor(keyFile: string, genesis: string, address: string) {
    this.folder = join(`${keyFile}.changes`, `${genesis.slice(0, 16)}-${address.slice(-16)}`);
  }

  async find(once: string): Promise<ChangeRecord | undefined> {
    const open = await read(join(this.folder, "open", nameOfId(once)));
    return await read(join(this.folder, "done", nameOfId(once))) ?? open;
  }

  async store(record: ChangeRecord): Promise<void> {
    try {
      if ((await this.list("open")).length >= OPEN_MAX) throw new Error("too many open bodies");
      await this.write("open", record);
    } catch (cause) {
      throw this.unwritable(cause);
    }
  }

  async removeResult(once: string): Promise<void> {
    const path = join(this.folder, "done", nameOfId(once));
    try {
      await rm(path, { force: true });
      await syncFolder(path);
    } catch (cause) {
      throw this.unwritable(cause);
    }
  }

  async close(record: ChangeRecord): Promise<void> {
    try {
      const isFreed = record.undone && isRefused(record);
      // A body that has stayed open for a day has a record in `done`.
      if (isFreed) await rm(join(this.folder, "done", nameOf(record)), { force: true });
      else if (record.once !== undefined) await this.write("done", record);
      await rm(join(this.folder, "open", nameOf(record)), { force: true });
      // One call in 256 pays for the listing.
      if (record.once === undefined || !record.body.startsWith("00")) return;
      for (const { path, ageMs } of (await this.list("done")).slice(0, -DONE_COUNT_MIN)) {
        if (ageMs > DONE_AGE_MIN_MS) await rm(path);
      }
    } catch {
      // The result of the body stands, and the next call closes its record.
    }
  }

  async *open(): AsyncGenerator<{ record: ChangeRecord; ageMs: number }, void> {
    for (const { path, ageMs } of await this.list("open")) {
      // A damaged record of a call id stops the call with that id.
      const record = await read(path).catch(() => undefined);
      if (record) yield { record, ageMs };
    }
  }

  private unwritable(cause: unknown): WeftError {
    const message = `cannot write to ${this.folder}: ${describe(cause)}; nothing was sent`;
    return new WeftError("failed", message, { cause });
  }

  private async write(state: State, record: ChangeRecord): Promise<void> {
    const folder = join(this.folder, state);
    if (await mkdir(folder, { recursive: true })) {
      for (const made of [folder, this.folder, dirname(this.folder)]) await syncFolder(made);
    }
    const path = join(folder, nameOf(record));
    const draft = `${path}.new-${randomUUID()}`;
    const file = await open(draft, "wx");
    try {
      await file.writeFile(JSON.stringify(record, null, 2));
      await file.sync();
      await file.close();
      await rename(draft, path);
    } finally {
      await file.close();
      await rm(draft, { force: true });
    }
    await syncFolder(path);
  }

  /** The files of a folder with their ages, the oldest first. */
  private async list(state: State): Promise<{ path: string; ageMs: number }[]> {
    const files = [];
    for (const name of await readdir(join(this.folder, state)).catch(() => [])) {
      const path = join(this.folder, state, name);
      const found = name.endsWith(".json") && await stat(path).catch(() => undefined);
      if (found) files.push({ path, ageMs: Date.now() - found.mtimeMs });
    }
    return files.sort((one, other) => other.ageMs - one.ageMs);
  }
}

function nameOf({ once, body }: ChangeRecord): string {
  return once === undefined ? `${body}.json` : nameOfId(once);
}

function nameOfId(once: string): string {
  return `id-${toHex(toBytes(once))}.json`;
}

async function read(path: string): Promise<ChangeRecord | undefined> {
  try {
    const record = JSON.parse(await readFile(path, "utf8"));
    if (/^[0-9a-f]{64}$/.test(record.body) && typeof record.sealed === "string") return record;
    throw new Error("no record of a body");
  } catch (cause) {
    if (hasCode(cause, "ENOENT")) return undefined;
    const next = "restore the file; or check `weft history`, and remove it, which frees its id";
    throw new WeftError("failed", `cannot read ${path}: ${describe(cause)}; ${next}`, { cause });
  }
}
