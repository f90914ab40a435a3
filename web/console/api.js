// Calls of the site's API. GET /site/v1/openapi.json describes its routes and their types.

import { PROTOCOL, Trouble, at } from "../shared/node.js";
import { storedLogin } from "../shared/token.js";
import { parametersOf } from "../streams/readings.js";

/**
 * @typedef {{title: string, name: string, unit: string | null, kind: "number" | "state",
 *   words: Record<string, string>, text: string, home: boolean, order: number}} Shown
 * @typedef {{stream: string, issuer?: string | null, time: number, age_ms: number,
 *   tags: Record<string, string>, values: import("../shared/values.js").Value[], shown: Shown[],
 *   sensor: string | null, default_sensor: string | null, overdue: boolean, has_alarm: boolean,
 *   limits?: import("../charts/chart.js").Limits[]}} Newest
 * @typedef {{text: string, value: string | null, sensor: string | null, time: number}} SwitchState
 * @typedef {{values?: string[], range?: string, step?: string}} Command
 */
/**
 * @typedef {object} Device
 * @property {string} name
 * @property {string | null} shown_name
 * @property {boolean} enabled
 * @property {boolean} removed
 * @property {boolean} private
 * @property {Record<string, Command>} commands
 * @property {Record<string, SwitchState>} states
 * @property {Newest[]} streams
 * @property {boolean} has_more_streams
 * @property {boolean} has_alarm
 * @property {import("./received.js").Copy} [copy] only for the device of a partner
 * @property {import("./alarms.js").OpenAlarms} alarms not in the overview
 * @property {import("./alarms.js").Rule[]} rules not in the overview
 */
/**
 * @typedef {object} Status
 * @property {string} name
 * @property {string} owner
 * @property {number} now
 * @property {string} time_zone
 * @property {string[]} hosts
 * @property {string} sensor_host
 * @property {string | null} public_url
 * @property {Record<string, number>} ports
 * @property {number | null} balance
 * @property {number | null} stalled_since
 * @property {boolean} clock_in_doubt
 * @property {number | null} second_history
 * @property {string[]} warnings
 * @property {number | null} last_backup
 * @property {number | null} disk_free
 * @property {number | null} disk_total
 * @property {string | null} demo_node
 */
/**
 * @typedef {object} Options
 * @property {object} [query]
 * @property {object} [body] sent as JSON, unless it is a blob
 * @property {string} [secret] replaces the login of this browser
 * @property {AbortSignal} [signal]
 */

/** @typedef {{code: string, detail: string, next?: string, result?: string}} Problem */

/** An error that the site has answered with. */
export class Refusal extends Trouble {
  /**
   * @param {number} status
   * @param {Problem} problem
   */
  constructor(status, problem) {
    super(status, problem.code, [problem.detail, problem.next].filter(Boolean).join("; "));
    this.problem = problem;
  }
}

/** A cut link gives no error, so a read counts as failed after this time. */
const READ_MS = 20_000;

/**
 * Sends one request, and returns its successful answer.
 * @param {string} method
 * @param {string} path below `/site/v1`, or an absolute one
 * @param {Options} options
 */
export async function request(method, path, options = {}) {
  const { query = {}, body, secret = storedLogin()?.token, signal } = options;
  const url = new URL(at(path.startsWith("/") ? path : `/site/v1/${path}`));
  url.search = String(parametersOf(query));
  const headers = new Headers({ "weft-protocol": PROTOCOL });
  if (secret) headers.set("authorization", `Bearer ${encodeURIComponent(secret)}`);
  const content = body instanceof Blob ? body : JSON.stringify(body);
  const answer = await fetch(url, { method, headers, signal, body: content })
    .catch(() => undefined);
  if (answer?.ok) return answer;
  const problem = await answer?.json().catch(() => undefined);
  if (!answer || !problem?.detail) {
    const doubt = method === "GET" ? "" : "; the request may have arrived, so check before a retry";
    throw new Trouble(0, "unreachable", `the site does not answer${doubt}`);
  }
  throw new Refusal(answer.status, problem);
}

/** @type {(method: string, path: string, options?: Options) => Promise<any>} */
export const call = async (method, path, options) => (await request(method, path, options)).json();

/** @type {(path: string, query?: object, secret?: string) => Promise<any>} */
export const get = (path, query, secret) =>
  call("GET", path, { query, secret, signal: AbortSignal.timeout(READ_MS) });

/** @type {(path: string, body?: object) => Promise<any>} */
export const post = (path, body = {}) => call("POST", path, { body });

/** @type {(path: string, query?: object) => Promise<any>} */
export const remove = (path, query) => call("DELETE", path, { query });

/** The device of a partner has the name `PARTNER/DEVICE`. @param {string} name */
export const devicePath = (name) => (name.includes("/")
  ? `shared-devices/${name.split("/").map(encodeURIComponent).join("/")}`
  : `devices/${encodeURIComponent(name)}`);

/** @type {(name: string, body: object) => Promise<void>} */
export const changeDevice = (name, body) => call("PATCH", devicePath(name), { body });

/** @type {(name: string) => Promise<Device | null>} */
export const findDevice = (name) => get(devicePath(name), { sensors: true })
  .catch((error) => (statusOf(error) === 404 ? null : Promise.reject(error)));

/** The id of the network, as 8 hexadecimal digits. @type {() => Promise<string>} */
export const networkId = async () => (await get("/v1/tips")).network;

/** The HTTP status of a failure; 0 without an answer. @param {unknown} error */
export const statusOf = (error) => (error instanceof Trouble ? error.status : undefined);
