// Byte strings as hexadecimal digits and as base64.

/** @param {string} digits */
export const fromHex = (digits) =>
  Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));

/** @param {Uint8Array} bytes */
export const toHex = (bytes) => bytes.toHex();

/** @param {string} text */
export const fromBase64 = (text) => Uint8Array.fromBase64(text);
