// Signing keys.

import { type Bytes, randomBytes, toBytes, toHex } from "./bytes.js";
import { type KeyLock, localLock } from "./counter.js";
import { UnsupportedError } from "./errors.js";
import type { Journal } from "./journal.js";
import type { CallStore } from "./unanswered.js";
import { call } from "./wasm.js";

/** Size of a key file of Dilithium2, which has the public and the secret key in place of a seed. */
const DILITHIUM2_BYTES = 3_872;

/** A key in memory. In Node.js, prefer the path of a key file, which processes can share. */
export class Key {
  /** @internal */
  lock: KeyLock;
  /** @internal Opens the journal of an account on a network. Only a key file has journals. */
  journal?: (genesis: string, address: string) => Journal;
  /** @internal The unanswered calls beside a key file. */
  calls?: CallStore;

  private constructor(
    /** Id of the public key. */
    readonly id: string,
    /** @internal Returns scheme and public key, in hexadecimal. */
    readonly publicKey: () => string,
    /** Returns the secret, as the content of a key file. Logs and JSON of a key omit the secret. */
    readonly secret: () => string,
    /** Address of the account, if the key is not its first one. */
    readonly account?: string,
  ) {
    this.lock = localLock(id);
  }

  /** Creates the key of a new account. Keep its `secret()`: a lost key cannot be restored. */
  static generate(): Promise<Key> {
    return Key.from(randomBytes(32));
  }

  /** Reads the content of a key file. `account` is the address that has rotated to this key. */
  static async from(content: Bytes, account?: string): Promise<Key> {
    if (toBytes(content).length === DILITHIUM2_BYTES) {
      throw new UnsupportedError("keys of the scheme dilithium2", "weft");
    }
    const { id, publicKey, text } = await call("key", toHex(content));
    return new Key(id, () => publicKey, () => text, account);
  }
}
