// Key files of the command line, with `KEYFILE.account` of a rotated key.

import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { link, mkdir, open, readFile, realpath, rm, stat } from "node:fs/promises";
import { homedir } from "node:os";
import { delimiter, dirname, isAbsolute, join, resolve } from "node:path";

import { UnsupportedError, UsageError, describe, hasCode } from "../errors.js";
import { Key } from "../key.js";
import { CallFolder } from "./call-folder.js";
import { fileLock, syncFolder } from "./counter-file.js";
import { FileJournal } from "./journal-folder.js";

/** A longer file is refused without being read. */
const FILE_BYTES_MAX = 4_096;

/** Whether `WEFT_KEY` names a key, or the default file exists. */
export function hasKey(): boolean {
  return Boolean(process.env.WEFT_KEY) || existsSync(defaultPath());
}

/** The unanswered calls of keys without a file, as for the logins and URIs of the commands. */
export function userCalls(): CallFolder | undefined {
  const folder = keysFolder();
  return folder ? new CallFolder(folder) : undefined;
}

function keysFolder(): string | undefined {
  const [state] = process.env.STATE_DIRECTORY?.split(delimiter) ?? [];
  try {
    return resolve(state && isAbsolute(state) ? state : userFolder(), "keys");
  } catch {
    // The user of a container can lack a home.
    return undefined;
  }
}

function defaultPath(): string {
  return join(userFolder(), "key");
}

function userFolder(): string {
  return join(process.env.XDG_CONFIG_HOME || join(homedir(), ".config"), "weft");
}

/** Opens a key file. Only the default file is created if it is missing. */
export async function openKey(named = process.env.WEFT_KEY || undefined): Promise<Key> {
  // The message must not quote a secret that took the place of the path.
  if (named && (typeof named !== "string" || /seed *=/.test(named))) {
    throw new UsageError("unsupported key: pass the path of a key file, or a Key");
  }
  const backend = /^(agent|credential|pkcs11):/.exec(named ?? "");
  if (backend) throw new UnsupportedError(`keys whose URI begins with ${backend[0]}`, "weft");
  const path = resolve(named?.replace(/^~(?=\/)/, homedir) ?? defaultPath());
  try {
    if (named === undefined && !existsSync(path)) await create(path);
    const content = await readPrivate(path);
    const key = await Key.from(content, await rotatedAccount(path, await Key.from(content)));
    key.lock = fileLock(`${path}.next`);
    // A repeat through a link must find the ids of the file.
    const target = await realpath(path);
    key.journal = (genesis, address) => new FileJournal(target, genesis, address);
    if (dirname(path) !== keysFolder()) key.calls = new CallFolder(`${target}.changes`);
    return key;
  } catch (error) {
    if (error instanceof UnsupportedError) throw error;
    const next = hasCode(error, "ENOENT") ? "; create one with `weft key new FILE`" : "";
    throw new UsageError(`cannot use the key file ${path}: ${describe(error)}${next}`);
  }
}

async function readPrivate(path: string): Promise<Uint8Array> {
  const file = await stat(path);
  if (!file.isFile() || file.size > FILE_BYTES_MAX) throw new Error("not a key");
  if (process.platform !== "win32" && file.mode & 0o077) {
    throw new Error(`other users can read the file; run: chmod 600 ${path}`);
  }
  return readFile(path);
}

async function rotatedAccount(path: string, { id }: Key): Promise<string | undefined> {
  try {
    const { key, account } = JSON.parse((await readFile(`${path}.account`, "utf8")).trim());
    if (typeof key === "string" && typeof account === "string") {
      return key === id ? account : undefined;
    }
  } catch (error) {
    if (hasCode(error, "ENOENT")) return undefined;
  }
  throw new Error(`${path}.account does not name an account; restore that file from a backup`);
}

/** Creates the file whole or not at all. Of several processes, the first one wins. */
async function create(path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  const draft = `${path}.draft-${randomUUID()}`;
  const file = await open(draft, "wx", 0o600);
  try {
    await file.writeFile((await Key.generate()).secret());
    await file.sync();
    await link(draft, path);
    console.warn(`created a key in ${path}; keep the file: a lost key cannot be restored`);
  } catch (error) {
    if (!hasCode(error, "EEXIST")) throw error;
  } finally {
    await file.close();
    await rm(draft);
  }
  await syncFolder(path);
}
