// The frame: which view is shown, the search, the colours. A view is a function that fills `main`
// and may return how to end it: nothing that a view started goes on after it.

import { forbidden, signedIn, tokenPrompt } from "./shared/access.js";
import { announce, el, empty, replace } from "./shared/dom.js";
import { authorizeDownloads } from "./shared/download.js";
import { access, ask } from "./shared/node.js";
import { search } from "./search/search.js";
import { colours } from "./shared/theme.js";
import { short } from "./shared/words.js";

/** Title, module, exported function and tab of each view. */
const VIEWS = {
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

/** Views that need no token, and views that need a token for all content. */
const PUBLIC =
  ["network", "committee", "epoch", "market", "device", "devices", "matches", "trace",
    "completeness"];
const RESTRICTED = ["live", "transaction", "body", "account", "commit", "agreement", "agreements"];

/**
 * The first view loads only its own modules. The others follow after this time, so that a later
 * restart or update of the node does not break an open page.
 */
const PRELOAD_MS = 2000;

const main = document.getElementById("main");
let leave = () => {};
let turn = 0;

async function show() {
  const [, name, path, query] = /^#?\/?([^/?]*)\/?([^?]*)\??(.*)$/.exec(location.hash);
  const [title, file, view, tab] = Object.hasOwn(VIEWS, name) ? VIEWS[name] : [];
  // Only the page of the market may send requests to sellers, and it shows nothing else.
  const isMarket = location.pathname.endsWith("/market");
  if (isMarket && !location.hash) return location.replace("#/market");
  if (isMarket !== (name === "market")) {
    return location.replace(`${isMarket ? "./" : "market"}${location.hash}`);
  }
  leave();
  leave = () => {};
  const own = ++turn;
  for (const link of document.querySelectorAll(".tabs a")) {
    if (link.dataset.view === tab) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  // Each view has its own element, so that a late answer cannot replace the next view.
  const page = el("div", { class: "view" });
  replace(main, page);
  if (!view) {
    replace(page, empty("Unknown page", "Use the links above."));
    return;
  }
  document.title = `${title} · Weft explorer`;
  let granted;
  const fail = (trouble) => {
    if (own !== turn) return;
    leave();
    if (trouble.status === 401) replace(main, tokenPrompt(show));
    else if (trouble.status === 403 && granted) replace(page, forbidden(granted));
    else replace(page, empty(`No ${title.toLowerCase()}`, trouble.message));
  };
  authorizeDownloads(page, fail);
  try {
    let module;
    [module, granted] =
      await Promise.all([import(file), PUBLIC.includes(view) ? undefined : access()]);
    if (own !== turn) return;
    if (granted) document.querySelector('[data-view="live"]').hidden = !granted.all;
    if (granted?.name) main.append(signedIn(granted, show));
    if (RESTRICTED.includes(view) && !granted.all) {
      return view === "live" ? location.replace("#/streams") : replace(page, forbidden(granted));
    }
    const end =
      await module[view](page, decodeURIComponent(path), new URLSearchParams(query), fail);
    // Whoever is slow may be gone already.
    if (own === turn) leave = end ?? (() => {});
    else end?.();
  } catch (trouble) {
    fail(trouble);
  }
  if (own === turn) announce(`${title} view`);
}

async function introduce() {
  const place = document.getElementById("place");
  const node = document.getElementById("node");
  try {
    const answer = await ask("/v1/status");
    const { label, network: number, node: id, version } = await answer.json();
    document.getElementById("console").hidden = !answer.headers.has("weft-site");
    place.textContent = `${label} · ${number}`;
    replace(node, "Served by node ", el("code", { title: id }, short(id)), `, version ${version}`);
  } catch (trouble) {
    node.textContent = trouble.message;
  }
}

colours();
search(document.getElementById("search"));
introduce();
document.querySelector(".skip").addEventListener("click", (event) => {
  // The fragment of the URL selects the view, so the link must not change it.
  event.preventDefault();
  main.focus({ preventScroll: true });
});
addEventListener("hashchange", () => {
  show();
  main.focus({ preventScroll: true });
  scrollTo({ top: 0, behavior: "instant" });
});
show();
setTimeout(() => Object.values(VIEWS).forEach(([, file]) => import(file)), PRELOAD_MS);
