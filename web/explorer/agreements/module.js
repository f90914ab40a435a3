// Runs stored code of an agreement in the engine of a browser or of Node.js, as
// `modules/vm/src/engine.rs`.

const OUTPUT_BYTES_MAX = 8192;

/**
 * @typedef {"trap" | "fuel" | "stack" | "address" | "length"} Fault
 * @typedef {{ output: Uint8Array | Fault, fuelUsed: number }} Run
 * @typedef {{ memory: WebAssembly.Memory, fuel: WebAssembly.Global, stack: WebAssembly.Global,
 *   room(length: number): number, step(): bigint, describe(): bigint }} Exports
 */

/**
 * Runs `room` and then `entry` on new memory. A failure of the engine rejects the promise.
 * @param {WebAssembly.Module} module compiled code with counters
 * @param {"step" | "describe"} entry
 * @param {Uint8Array} input
 * @param {number} fuel
 * @returns {Promise<Run>}
 */
export async function call(module, entry, input, fuel) {
  const instance = await WebAssembly.instantiate(module);
  const exports = /** @type {Exports} */ (/** @type {unknown} */ (instance.exports));
  exports.fuel.value = BigInt(fuel);
  const output = run(exports, entry, input);
  return { output, fuelUsed: fuel - Math.max(0, Number(exports.fuel.value)) };
}

/**
 * @param {Exports} exports
 * @param {"step" | "describe"} entry
 * @param {Uint8Array} input
 * @returns {Uint8Array | Fault}
 */
function run(exports, entry, input) {
  const memory = new Uint8Array(exports.memory.buffer);
  try {
    const room = exports.room(input.length) >>> 0;
    if (room + input.length > memory.length) return "address";
    memory.set(input, room);
    const place = BigInt.asUintN(64, exports[entry]());
    const [address, length] = [Number(place >> 32n), Number(place & 0xffffffffn)];
    if (length > OUTPUT_BYTES_MAX) return "length";
    return address + length > memory.length ? "address" : memory.slice(address, address + length);
  } catch (error) {
    if (!(error instanceof WebAssembly.RuntimeError)) throw error;
    return exports.fuel.value < 0n ? "fuel" : exports.stack.value < 0n ? "stack" : "trap";
  }
}
