// Folders of an account: where its purchases are, whatever the current folder is.
//
// market/trade/src/folders.rs has the layout and the rules.

import { existsSync } from "node:fs";
import { appendFile, mkdir, readFile, realpath } from "node:fs/promises";
import { delimiter, isAbsolute, join, resolve } from "node:path";

import { UsageError, describe } from "../errors.js";
import type { MarketFolders } from "../market/types.js";
import { syncFolder } from "./counter-file.js";

/** The folder that earlier releases created below the current one. */
const LOCAL = "weft-market";

export async function findFolders(genesis: string, address: string): Promise<MarketFolders> {
  const local = await existing([LOCAL]);
  try {
    const wanted = resolve(root(), genesis.slice(0, 16), address);
    if (await mkdir(wanted, { recursive: true, mode: 0o700 })) await syncFolder(wanted);
    const home = await realpath(wanted);
    const list = join(home, "folders");
    const noted = existsSync(list) ? (await readFile(list, "utf8")).split("\n") : [];
    if (local[0] && !noted.includes(local[0])) {
      await appendFile(list, `${local[0]}\n`, { flush: true });
      await syncFolder(list);
    }
    return { home, all: [...new Set([...local, home, ...await existing(noted)])] };
  } catch (error) {
    // A service can have a writable working folder, and no home.
    if (local[0]) return { home: local[0], all: local };
    const next = "set HOME, or StateDirectory= in a systemd unit, or always pass one directory";
    throw new UsageError(`no folder for the records of the market: ${describe(error)}; ${next}`);
  }
}

function root(): string {
  const { STATE_DIRECTORY, XDG_DATA_HOME, HOME, LOCALAPPDATA } = process.env;
  const [state] = STATE_DIRECTORY?.split(delimiter) ?? [];
  if (state && isAbsolute(state)) return join(state, "market");
  const data = XDG_DATA_HOME || (HOME && join(HOME, ".local", "share")) || LOCALAPPDATA;
  if (!data) throw new Error("HOME is not set");
  return join(data, "weft", "market");
}

function existing(paths: string[]): Promise<string[]> {
  return Promise.all(paths.filter((path) => existsSync(path)).map((path) => realpath(path)));
}
