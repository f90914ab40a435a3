// Operations of the Rust and Python libraries that this package lacks. Each names its command.

import { UnsupportedError } from "./errors.js";

const COMMANDS = {
  accept: "agree accept",
  addDevice: "device new",
  agreement: "agree show",
  agreements: "agree list",
  cancel: "agree cancel",
  claim: "market claim",
  claimDevice: "device claim",
  command: "command send",
  countStreams: "count start",
  counts: "count list",
  devices: "device list",
  disableDevice: "device off",
  enableDevice: "device on",
  endCounts: "count end",
  endOffer: "market end",
  grant: "grant create",
  grants: "grant list",
  nameDevice: "device name",
  propose: "agree new",
  replaceDevice: "device replace",
  replaceDeviceToken: "device token",
  report: "agree report",
  resetDeviceInput: "device set",
  retireDevice: "device retire",
  revoke: "grant revoke",
  say: "agree say",
  sell: "market sell",
  seller: "market sell",
  setDeviceInput: "device set",
  settle: "agree settle",
  topUp: "agree top-up",
  vote: "agree say",
};

/** Adds methods that reject with an `UnsupportedError`. The types omit them, so `tsc` refuses. */
export function addUnsupported(prototype: object): void {
  for (const [name, command] of Object.entries(COMMANDS)) {
    const value = () => Promise.reject(new UnsupportedError(`${name}()`, `weft ${command}`));
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  }
}
