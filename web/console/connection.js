// Connection settings: the values to enter in a sensor, for each protocol.

import { choice, el, facts, replace } from "../shared/dom.js";
import { devicePath, get, networkId, post } from "./api.js";
import { confirm, copyable, note } from "./forms.js";

/** @typedef {{network: string, isPrivate: boolean}} Firmware the facts for a board that signs */

/**
 * @param {import("./api.js").Status} status
 * @param {string} name
 * @param {string} token
 * @param {Firmware} [firmware]
 * @param {string} [first] the protocol that is shown first
 */
export function connectionSettings(status, name, token, firmware, first = "MQTT") {
  const { hosts, sensor_host, ports, demo_node } = status;
  // Without --lan, a demo listens only on loopback.
  const host = demo_node ? "127.0.0.1" : sensor_host;
  const address = host.includes(":") ? `[${host}]` : host;
  const server = new URL(`http:${address}:${ports.http}`).origin;
  const topic = `up/${name}/temp`;
  /** @param {number} port */
  const withTls = (port) => (port ? `With TLS: port ${port}` : undefined);
  /** @type {Record<string, () => unknown[]>} */
  const protocols = {
    MQTT: () => [
      settings([["Host", host], ["Port", String(ports.mqtt), withTls(ports.mqtts)], ["User", name],
        ["Password", token], ["Topic", topic, "Or keep the topics that the device has."]]),
      ...trial(`mosquitto_pub -h ${host} -p ${ports.mqtt} -u ${name} -P ${token} -t ${topic}`
        + " -q 1 -m 21.4"),
    ],
    HTTP: () => [
      settings([["POST to", `${server}/${topic}`, withTls(ports.https)],
        ["Header", `Authorization: Bearer ${token}`, "The body is a number, a text or JSON."]]),
      ...trial(`curl -H 'Authorization: Bearer ${token}' -d 21.4 ${server}/${topic}`),
    ],
    InfluxDB: () => [
      settings([["URL", server, withTls(ports.https)], ["Token", token, "Or the password."],
        ["Bucket", name, "Or the database. Versions 1, 2 and 3 work."]]),
      ...trial(`curl -H 'Authorization: Token ${token}' -d 'air temp=21.4' ${server}/api/v2/write`),
    ],
    Mosquitto: () => [
      note("To bridge your own broker, add these lines to mosquitto.conf, and restart it. Replace"
        + " sensors/ with the start of your topics."),
      copyable("Bridge", [`connection weft-${name}`, `address ${host}:${ports.mqtt}`,
        `remote_username ${name}`, `remote_password ${token}`,
        `topic # out 1 sensors/ up/${name}/`].join("\n")),
    ],
  };
  if (firmware) {
    const { network, isPrivate } = firmware;
    const bytes = [0, 2, 4, 6].map((at) => `0x${network.slice(at, at + 2)}`).join(", ");
    protocols.Firmware = () => [
      note("For a board that signs with the tiny client, put these lines into its program."),
      copyable("Lines", [`HOST "${host}"`, `PORT ${ports.http}`, `DEVICE "${name}"`,
        `TOKEN "${token}"`, `NETWORK {${bytes}}`].map((line) => `#define WEFT_${line}`).join("\n")),
      isPrivate ? note("The first board that signs with this token is the only one accepted.") : [
        note("Its readings appear here once you accept the address that the board prints."),
        copyable("Command", `weft device name ${name} --signed-by ADDRESS`),
      ],
    ];
  }
  const shown = el("div", { class: "view" }, protocols[first]());
  /** @param {string} protocol */
  const choose = (protocol) => replace(shown, protocols[protocol]());
  return [
    el("div", {}, choice("Protocol", Object.keys(protocols), first, choose)),
    shown,
    el("p", { class: "notice warn" }, "The password is the device's token, and appears only now."
      + " The page of the device can make a new one."),
    demo_node && note("For sensors on other machines, start the demo with --lan, and use the"
      + ` host ${hosts[0]}.`),
  ];
}

/**
 * Gives a device a new token, and returns the settings with it.
 * @type {(status: import("./api.js").Status, name: string) => Promise<unknown[]>}
 */
export async function replaceToken(status, name) {
  const device = await get(devicePath(name));
  // A token must be replaceable while the node is not ready.
  const network = await networkId().catch(() => undefined);
  const firmware = network ? { network, isPrivate: device.private } : undefined;
  const { token } = await post(`${devicePath(name)}/tokens`);
  return connectionSettings(status, name, token, firmware);
}

/** @type {(status: import("./api.js").Status, name: string, replaced?: () => void) => void} */
export const askToReplaceToken = (status, name, replaced) => confirm("New token",
  `The old token stops working at once. ${name} sends again when you have entered the new one.`,
  "Replace token", async () => {
    const parts = await replaceToken(status, name);
    replaced?.();
    return parts;
  });

/** @param {[name: string, value: string, hint?: string][]} rows */
const settings = (rows) =>
  facts(rows.map(([name, value, hint]) => [name, copyable(name, value), hint]));

/** @param {string} command */
const trial = (command) =>
  [note("No device yet? Send a reading from a terminal:"), copyable("Command", command)];
