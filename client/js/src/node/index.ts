// Entry for Node.js: adds the key files and the environment variables of the command line.

import { type Platform, platform } from "../platform.js";
import { hasKey, openKey } from "./key-file.js";

Object.assign(platform, {
  variable: (name) => process.env[name] || undefined,
  hasKey,
  openKey,
} satisfies Platform);

export * from "../index.js";
