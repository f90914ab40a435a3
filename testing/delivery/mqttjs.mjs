// @ts-check
/** The publisher of delivery.py with MQTT.js: sends the numbers below COUNT, ends with its input. */
import { createRequire } from "node:module";
import process from "node:process";

/**
 * The part of MQTT.js that is used here.
 * @typedef {object} Client
 * @property {(event: "error", listener: (error: Error) => void) => void} on
 * @property {(topic: string, payload: string, options: { qos: 1 }) => void} publish
 * @property {(force: boolean, done: () => void) => void} end
 */

/** @type {{ connect: (url: string, options: object) => Client }} */
const mqtt = createRequire(import.meta.url)("mqtt");

/**
 * @param {string} name
 * @returns {string}
 */
function setting(name) {
  const value = process.env[name];
  if (value === undefined) {
    throw new Error(`the variable ${name} is missing`);
  }
  return value;
}

const device = setting("DEVICE");
const client = mqtt.connect(`mqtt://127.0.0.1:${setting("PORT")}`, {
  clientId: `${device}-client`,
  clean: false,
  username: device,
  password: setting("TOKEN"),
  reconnectPeriod: 200,
});
// The library connects again by itself.
client.on("error", (error) => console.error(error.message));
for (let number = 0; number < Number(setting("COUNT")); number += 1) {
  client.publish(`up/${device}/n`, String(number), { qos: 1 });
}
process.stdin.resume();
process.stdin.on("end", () => client.end(true, () => process.exit(0)));
