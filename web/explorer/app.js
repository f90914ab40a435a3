// The frame: which view is shown, the search, the colours. A view is a function that fills `main`
// and may return how to end it: nothing that a view started goes on after it.

import { forbidden, needsOwner, refused, signedIn, tokenPrompt } from "./shared/access.js";
import { announce, el, empty, replace } from "./shared/dom.js";
import { authorizeDownloads } from "./shared/download.js";
import { explorerPath, findHost, host, isMarketPage, loginRole } from "./shared/host.js";
import { access, isDenied, status } from "./shared/node.js";
import { search } from "./search/search.js";
import { colours } from "./shared/theme.js";
import { short } from "./shared/words.js";
import { VIEWS } from "./views.js";

/** Views that need no token, and views that need a token for all content. */
const PUBLIC =
  ["network", "committee", "epoch", "market", "device", "devices", "matches", "trace",
    "completeness"];
const RESTRICTED = ["live", "transaction", "body", "account", "commit", "agreement", "agreements"];
/** Views that a site opens to no login but that of an owner. */
const FOR_OWNERS = ["live", "account", "agreement", "agreements"];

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
  if (isMarketPage !== (name === "market")) {
    if (isMarketPage && (!location.hash || host === "shop")) return location.replace("#/market");
    return location.replace(`${isMarketPage ? explorerPath() : "market"}${location.hash}`);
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
  document.title = `${title} · ${host === "shop" ? "Weft" : "Weft explorer"}`;
  let granted;
  const fail = (trouble) => {
    if (own !== turn) return;
    leave();
    if (trouble.status === 401) replace(main, tokenPrompt(show));
    else if (trouble.code === "role") replace(page, needsOwner());
    else if (trouble.status === 403 && granted) replace(page, forbidden(granted));
    else if (trouble.status === 403) replace(page, refused(trouble));
    else replace(page, empty(`No ${title.toLowerCase()}`, trouble.message));
  };
  authorizeDownloads(page, fail);
  try {
    let module, role;
    [module, granted, role] = await Promise.all(
      [import(file), PUBLIC.includes(view) ? undefined : access(), loginRole()]);
    if (own !== turn) return;
    const isStaff = role !== undefined && role !== "owner";
    document.querySelector('[data-view="agreements"]').hidden = isStaff;
    if (granted || isStaff) {
      document.querySelector('[data-view="live"]').hidden = isStaff || !granted.all;
    }
    if (granted?.name && !role) main.append(signedIn(granted, show));
    if (isStaff && FOR_OWNERS.includes(view)) {
      return view === "live" ? location.replace("#/streams") : replace(page, needsOwner());
    }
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
    const { label, network: number, node: id, version } = await status();
    place.textContent = `${label} · ${number}`;
    replace(node, "Served by node ", el("code", { title: id }, short(id)), `, version ${version}`);
  } catch (trouble) {
    node.textContent = isDenied(trouble) ? "" : trouble.message;
  }
}

/** Leaves out the parts of the frame that this host would refuse. */
function fitFrame() {
  document.getElementById("console").hidden = host !== "site";
  // On a phone, that link takes room from the search.
  if (host === "site") document.getElementById("query").placeholder = "Name or id";
  // A link has no login, and a site gives its metrics without one only on the plain port.
  document.getElementById("metrics").hidden =
    host === "shop" || (host === "site" && location.protocol === "https:");
  if (host !== "shop") return search(document.getElementById("search"));
  document.querySelectorAll(".tabs, #search").forEach((part) => (part.hidden = true));
  Object.assign(document.querySelector(".brand"), { href: "#/market", ariaLabel: "Weft market" });
}

colours();
await findHost();
fitFrame();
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
