// Views of the explorer, by the first part of the fragment of a URL.

/** Title, module, exported function and tab of each view. */
export const VIEWS = {
  "": ["Live", "./live/dag.js", "live", "live"],
  streams: ["Streams", "./streams/streams.js", "streams", "streams"],
  devices: ["Devices", "./devices/devices.js", "devices", "devices"],
  agreements: ["Agreements", "./agreements/agreements.js", "agreements", "agreements"],
  search: ["Search", "./search/matches.js", "matches"],
  network: ["Network", "./network/network.js", "network", "network"],
  committee: ["Committee", "./network/committee.js", "committee", "committee"],
  epoch: ["Epoch", "./network/epoch.js", "epoch", "committee"],
  market: ["Market", "./market/market.js", "market", "market"],
  trace: ["Trace", "./trace/trace.js", "trace", "trace"],
  range: ["Range proof", "./range/completeness.js", "completeness", "streams"],
  tx: ["Transaction", "./ledger/transaction.js", "transaction"],
  body: ["Body", "./ledger/transaction.js", "body"],
  account: ["Account", "./account/account.js", "account"],
  device: ["Device", "./devices/device.js", "device", "devices"],
  agreement: ["Agreement", "./agreements/agreement.js", "agreement", "agreements"],
  stream: ["Stream", "./streams/stream.js", "stream", "streams"],
  commit: ["Commit", "./ledger/commit.js", "commit"],
};
