// Differences between platforms. The defaults serve browsers; node/index.ts replaces them.

import { UsageError } from "./errors.js";
import type { Key } from "./key.js";

export interface Platform {
  /** Reads an environment variable. */
  variable(name: string): string | undefined;
  /** Whether `openKey` has a key without a path, and need not create one. */
  hasKey(): boolean;
  /** Opens a key file, or the default one. */
  openKey(path: string | undefined): Promise<Key>;
}

export const platform: Platform = {
  variable: () => undefined,
  hasKey: () => false,
  async openKey() {
    throw new UsageError("this platform has no key files; pass a Key, as from Key.generate()");
  },
};
