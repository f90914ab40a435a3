// Calls of the WebAssembly verifier: copies the input to its memory, and parses its JSON result.

/**
 * @typedef {object} Exports
 * @property {WebAssembly.Memory} memory
 * @property {(length: number) => number} weft_input
 * @property {() => number} weft_verdict
 */

/** @typedef {ReturnType<typeof bind>} Verifier */

/** @param {WebAssembly.Instance} instance */
export function bind(instance) {
  const exports = /** @type {Exports & Record<string, Function>} */ (instance.exports);

  /**
   * @param {string} name
   * @param {Uint8Array[]} chunks
   * @param {number[]} numbers
   */
  function run(name, chunks, ...numbers) {
    let offset = exports.weft_input(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
    if (!offset) return { refused: "proof too large for this browser" };
    // Each call can grow the memory, which replaces its buffer.
    for (const chunk of chunks) {
      new Uint8Array(exports.memory.buffer, offset).set(chunk);
      offset += chunk.length;
    }
    const length = exports[name](...numbers);
    const result = exports.weft_verdict();
    return JSON.parse(new TextDecoder().decode(
      new Uint8Array(exports.memory.buffer, result, length)));
  }

  return {
    /** @type {(trusted: Uint8Array, proof: Uint8Array) => any} */
    checkProof: (trusted, proof) => run("weft_judge", [trusted, proof], trusted.length),
    /** @type {(name: string, values: (Uint8Array | string)[]) => any} */
    call: (name, values) => run(name, values.flatMap(withLength)),
  };
}

/** @param {Uint8Array | string} value */
function withLength(value) {
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, bytes.length, true);
  return [length, bytes];
}
