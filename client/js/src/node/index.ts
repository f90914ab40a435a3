// Entry for Node.js: adds files, and the environment variables of the command line.

import { type Platform, platform } from "../platform.js";
import { hasKey, openKey, userCalls } from "./key-file.js";
import { findFolders } from "./market-folders.js";
import { hasOtherRecords, hasStore, listStores, openStore } from "./purchase-files.js";

Object.assign(platform, {
  variable: (name) => process.env[name] || undefined,
  hasKey,
  openKey,
  userCalls,
  findFolders,
  hasStore,
  openStore,
  listStores,
  hasOtherRecords,
} satisfies Omit<Platform, "readWasm">);

export * from "../index.js";
