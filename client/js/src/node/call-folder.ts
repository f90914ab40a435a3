// A folder `unanswered`: the calls without a result, which the commands and the Rust library share.
//
// Invariant: a running call of each client holds the flock(2) of its file, from before the file has
// its name until after its deletion.

import { randomUUID } from "node:crypto";
import {
  type FileHandle, constants, mkdir, readFile, readdir, rename, rm, writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";

import { hasCode } from "../errors.js";
import type { CallContent, CallLock, CallStore, StoredCall } from "../unanswered.js";
import { openLocked, syncFolder, tryOpenLocked } from "./counter-file.js";

const [CALL, TRIED] = [".json", ".tried"];

/** Windows neither reads, renames nor deletes a locked file. */
const IS_WINDOWS = process.platform === "win32";

export class CallFolder implements CallStore {
  readonly place: string;

  constructor(parent: string) {
    this.place = join(parent, "unanswered");
  }

  async names(): Promise<string[]> {
    const files = await readdir(this.place).catch((error) => {
      if (!hasCode(error, "ENOENT", "ENOTDIR", "EACCES")) throw error;
      return [];
    });
    return files.filter((file) => file.endsWith(CALL)).map((file) => file.slice(0, -CALL.length));
  }

  async read(name: string): Promise<StoredCall | undefined> {
    let content: CallContent | undefined;
    try {
      content = JSON.parse(await readFile(this.path(name, CALL), "utf8"));
    } catch (error) {
      if (hasCode(error, "ENOENT", "EBUSY")) return undefined;
      if (!(error instanceof SyntaxError)) throw error;
    }
    if (typeof content?.record?.sealed !== "string") {
      throw new Error(`${name}${CALL} is damaged, so check \`weft history\` and remove that file`);
    }
    const tried = await readFile(this.path(name, TRIED), "utf8").catch(() => "");
    return { ...content, triedAt: Number(tried) || undefined };
  }

  async create(name: string, content: CallContent): Promise<CallLock> {
    if (await mkdir(this.place, { recursive: true })) {
      for (const made of [this.place, dirname(this.place)]) await syncFolder(made);
    }
    const path = this.path(name, CALL);
    const draft = `${path}.new-${randomUUID()}`;
    let file: FileHandle | undefined;
    try {
      file = await openLocked(draft);
      await file.writeFile(JSON.stringify(content, null, 2));
      await file.sync();
      if (IS_WINDOWS) await file.close();
      await rename(draft, path);
      if (IS_WINDOWS) file = await openLocked(path);
      await syncFolder(path);
      return this.lockOf(name, file);
    } catch (error) {
      await file?.close();
      await rm(draft, { force: true });
      throw error;
    }
  }

  async takeOver(name: string): Promise<CallLock | undefined> {
    const file = await tryOpenLocked(this.path(name, CALL), constants.O_RDWR).catch((error) => {
      if (!hasCode(error, "ENOENT")) throw error;
      return undefined;
    });
    if (!file) return undefined;
    // The caller can have got its result between the open and the lock.
    if ((await file.stat()).nlink > 0) return this.lockOf(name, file);
    await file.close();
    return undefined;
  }

  async noteTry(name: string, time: number): Promise<void> {
    const path = this.path(name, TRIED);
    const draft = `${path}.new-${randomUUID()}`;
    try {
      await writeFile(draft, String(time), { flush: true });
      await rename(draft, path);
    } catch {
      await rm(draft).catch(ignore);
    }
  }

  private lockOf(name: string, file: FileHandle): CallLock {
    const release = () => file.close().catch(ignore);
    const remove = async () => {
      if (IS_WINDOWS) await release();
      // A file that stays makes the next equal call report this one, which pays nothing twice.
      for (const ending of [CALL, TRIED]) await rm(this.path(name, ending)).catch(ignore);
      await release();
      // Without a wait, because a kill would now lose the result. The process ends after the sync.
      syncFolder(this.path(name, CALL)).catch(ignore);
    };
    return { release, remove };
  }

  private path(name: string, ending: string): string {
    return join(this.place, name + ending);
  }
}

function ignore(): undefined {
  return undefined;
}
