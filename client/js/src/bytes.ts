// Conversions between text, bytes and hexadecimal digits.

import { UsageError } from "./errors.js";

/** Bytes, or text that stands for its UTF-8. */
export type Bytes = string | ArrayBuffer | ArrayBufferView;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function toBytes(input: Bytes): Uint8Array {
  if (typeof input === "string") return encoder.encode(input);
  if (input instanceof ArrayBuffer) return new Uint8Array(input);
  if (!ArrayBuffer.isView(input)) throw new UsageError(`expected bytes, got ${String(input)}`);
  return new Uint8Array(input.buffer, input.byteOffset, input.byteLength);
}

export function toText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

export function toHex(input: Bytes): string {
  return toBytes(input).toHex();
}

export function fromHex(hex: string): Uint8Array {
  return new Uint8Array(hex.length / 2).map((_, at) => parseInt(hex.slice(2 * at, 2 * at + 2), 16));
}

export function randomBytes(count: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(count));
}
