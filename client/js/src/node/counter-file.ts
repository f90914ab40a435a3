// `KEYFILE.next`: the next sequence per genesis id, under the lock that `weft` commands take.
//
// Node.js has no flock(2). That lock belongs to an open file, not to a process, so the program
// flock(1) takes the lock on an inherited descriptor and ends. The kernel releases the lock when
// this process closes the file or dies, so no lock is ever stale.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { type FileHandle, constants, open } from "node:fs/promises";
import { dirname } from "node:path";

import { sleep } from "../backoff.js";
import type { KeyLock } from "../counter.js";
import { WeftError, describe, hasCode } from "../errors.js";

/** Flags with which `open` itself locks: O_EXLOCK, and UV_FS_O_EXLOCK of libuv. */
const LOCK_FLAGS: Partial<Record<NodeJS.Platform, number>> = {
  darwin: 0x20 | constants.O_NONBLOCK,
  win32: 0x1000_0000,
};

const LOCK_PAUSE_MS = 20;

/** The exit code of `flock -n` for a locked file. */
const FLOCK_BUSY = 1;

/** Wait after which a warning explains the delay. */
const QUIET_MS = 10_000;

export function fileLock(path: string): KeyLock {
  return async (genesis, work, signal) => {
    const fail = (cause: unknown): never => {
      signal?.throwIfAborted();
      const next = "check that the folder is writable, and that flock (util-linux) is installed";
      throw new WeftError("failed", `cannot use ${path}: ${describe(cause)}; ${next}`, { cause });
    };
    const timer = setTimeout(console.warn, QUIET_MS, `waiting for another user of ${path}`);
    const file = await openLocked(path, signal).catch(fail).finally(() => clearTimeout(timer));
    try {
      const content = await file.readFile().catch(fail);
      const counts = parseCounts(content.toString());
      const store = async (next: number) => {
        // In place, because the lock belongs to this file. Padded, so that no truncation is needed.
        const text = JSON.stringify({ ...counts, [genesis]: next }, null, 2).padEnd(content.length);
        if ((await file.write(text, 0)).bytesWritten < text.length) throw new Error("short write");
        await file.datasync();
        if (!counts[genesis]) await syncFolder(path);
      };
      await work({ next: counts[genesis] ?? 0, store: (next) => store(next).catch(fail) });
    } finally {
      await file.close();
    }
  };
}

/** Makes the name of a new file durable. */
export async function syncFolder(path: string): Promise<void> {
  if (process.platform === "win32") return;
  const folder = await open(dirname(path));
  await folder.sync().finally(() => folder.close());
}

/** Waits for the lock of a file, which lasts until its close. */
export async function openLocked(path: string, signal?: AbortSignal): Promise<FileHandle> {
  const flags = constants.O_RDWR | constants.O_CREAT;
  while (LOCK_FLAGS[process.platform]) {
    const file = await tryOpenLocked(path, flags);
    if (file) return file;
    await sleep(LOCK_PAUSE_MS, signal);
  }
  const file = await runFlock(await open(path, flags), [], signal);
  if (!file) throw new Error(`flock ended with ${FLOCK_BUSY}`);
  return file;
}

/** As `openLocked`, but returns nothing if another user has the lock. */
export async function tryOpenLocked(path: string, flags: number): Promise<FileHandle | undefined> {
  const lockFlags = LOCK_FLAGS[process.platform];
  if (!lockFlags) return runFlock(await open(path, flags), ["-n"]);
  try {
    return await open(path, flags | lockFlags);
  } catch (error) {
    if (!hasCode(error, "EAGAIN", "EBUSY")) throw error;
    return undefined;
  }
}

/** Returns the file with its lock, or else closes it. */
async function runFlock(
  file: FileHandle, options: string[], signal?: AbortSignal,
): Promise<FileHandle | undefined> {
  try {
    const child = spawn("flock", [...options, "3"], {
      stdio: ["ignore", "ignore", "ignore", file.fd],
      signal,
    });
    const [code, killer] = await once(child, "exit");
    if (code === 0) return file;
    if (code !== FLOCK_BUSY) throw new Error(`flock ended with ${code ?? killer}`);
  } catch (error) {
    await file.close();
    // A missing program must not pass for a missing file.
    throw hasCode(error, "ENOENT") ? new Error("the program flock is missing") : error;
  }
  await file.close();
  return undefined;
}

/** A new or damaged file has no counts, as for `weft`: the node knows most sequences. */
function parseCounts(text: string): Record<string, number> {
  try {
    const entries = Object.entries<number>(JSON.parse(text));
    const valid = entries.filter(([, next]) => Number.isSafeInteger(next) && next >= 0);
    return Object.fromEntries(valid);
  } catch {
    return {};
  }
}
