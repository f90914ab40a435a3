// Grants and requests of a device, and the access check of a Grant in this browser.

import { el, empty, replace, table } from "../shared/dom.js";
import { command } from "./label.js";
import { json } from "../shared/node.js";
import { lazyPanel } from "../shared/section.js";
import { verifyState } from "../verify/verifier.js";
import { accountLink, bodyLink, moment, whole } from "../shared/words.js";

/** @import { Device, Trust } from "../verify/verifier.js" */
/**
 * @typedef {object} Grant
 * @property {string} id
 * @property {string} state
 * @property {boolean} void
 * @property {string} giver
 * @property {string | null} receiver
 * @property {string[]} actions
 * @property {string} scope
 * @property {string | null} device
 * @property {string} purpose
 * @property {boolean} may_delegate
 * @property {string | null} parent
 * @property {number} created
 * @property {number | null} expiry
 */
/** @typedef {{grants: Grant[], isComplete: boolean}} Listing */

/** Scope of a Grant that opens readings from a time on: the time in ms, and the streams. */
const LIMITED_SCOPE = /^since:(0|[1-9]\d{0,14}) (.*)$/;
const ACTIONS = ["read", "command", "disable", "manage"];
/** Grants per request, pages per account, and delegates whose Grants are read. */
const [PAGE, PAGES_MAX, DELEGATES_MAX] = [1000, 10, 16];
/** Rows of a table: the newest. */
const ROWS_MAX = 200;
/** Maximum age of the proof in an access check. */
const AGE_MAX_MS = 60_000;

/**
 * The Grants and requests of an account that are not void.
 * @param {"giver" | "receiver"} party
 * @param {string} address
 * @returns {Promise<Listing>}
 */
export async function listGrants(party, address) {
  const grants = [];
  for (let [after, count] = ["0", 0]; count < PAGES_MAX; count += 1) {
    /** @type {{grants: Grant[], next: string}} */
    const page = await json(`/v1/grants?${party}=${address}&after=${after}&limit=${PAGE}`);
    grants.push(...page.grants.filter((grant) => !grant.void));
    if (page.next === after) return { grants, isComplete: true };
    after = page.next;
  }
  return { grants, isComplete: false };
}

/**
 * The Grants of the owner that cover the device, and the Grants derived from them; newest first.
 * @param {Device} device
 * @returns {Promise<Listing>}
 */
async function grantsOn({ address, owner }) {
  /** @param {Grant} grant */
  const covers = (grant) =>
    ACTIONS.includes(grant.actions[0]) && (grant.device ?? address) === address
    // A published name gives no access.
    && !(grant.receiver === address && grant.scope.startsWith("name:"));
  const given = await listGrants("giver", owner);
  const roots = given.grants.filter((grant) => covers(grant) && !grant.parent);
  const parents = roots.filter((grant) => grant.may_delegate);
  const delegates = [...new Set(parents.flatMap((grant) => grant.receiver ?? []))];
  const lists = await Promise.all(
    delegates.slice(0, DELEGATES_MAX).map((delegate) => listGrants("giver", delegate)));
  const derived = lists.flatMap((list) => list.grants)
    .filter((grant) => covers(grant) && parents.some(({ id }) => id === grant.parent));
  return {
    grants: [...roots, ...derived].sort((a, b) => b.created - a.created),
    isComplete: delegates.length <= DELEGATES_MAX && [given, ...lists].every((l) => l.isComplete),
  };
}

/** An approval cannot move the start of its request. @param {Grant} grant */
function approval({ id, actions, scope }) {
  if (!actions.includes("read")) return command(`grant approve ${id}`);
  const since = LIMITED_SCOPE.exec(scope)?.[1];
  const opened = since ? ["the readings from ", moment(Number(since)), " on"] : ["all history"];
  return [el("p", { class: "notice" }, "This opens ", ...opened, "."),
    command(`grant approve ${id} --since all`)];
}

/**
 * @param {Device} device
 * @param {() => Promise<Trust>} trust
 */
export function grantPanels(device, trust) {
  const listing = grantsOn(device);
  /** @param {boolean} isRequest */
  const show = async (isRequest) => {
    const { grants, isComplete } = await listing;
    const chosen = grants.filter(({ state }) => (state === "requested") === isRequest);
    const detail = el("div", { class: "selection", hidden: true });
    /** @type {(label: string, content: () => unknown) => HTMLElement} */
    const button = (label, content) => el("button", { class: "button", type: "button",
      onclick: () => {
        replace(detail, content());
        detail.hidden = false;
        detail.scrollIntoView({ block: "nearest" });
      } }, label);
    const rows = chosen.slice(0, ROWS_MAX).map((grant) => [...cells(grant),
      el("span", { class: "row" },
        isRequest ? button("Approve", () => approval(grant))
          : button("Check", () => checkForm(device.address, grant, trust)),
        button(isRequest ? "Reject" : "Revoke", () => command(`grant revoke ${grant.id}`)))]);
    const caption = isRequest ? "Requests" : "Grants";
    return [rows.length ? table(caption, COLUMNS, rows)
      : empty(`No ${caption.toLowerCase()}`, isRequest ? "No account waits for an answer."
        : "The owner has given no access to this device."), detail,
    (!isComplete || chosen.length > ROWS_MAX) && el("p", { class: "notice" },
      "The list is incomplete. The owner gets all entries with `weft grant list`.")];
  };
  return [lazyPanel("Requests", () => show(true)), lazyPanel("Grants", () => show(false))];
}

const COLUMNS = [["Allows", "wide"], ["Account", ""], ["Purpose", ""], ["Until", ""], ["Id", ""],
  ["Actions", "wide"]];

/** @param {Grant} grant */
function cells({ id, actions, scope, device, parent, receiver, purpose, expiry, may_delegate }) {
  const notes = [!device && "all devices of the owner", parent && "derived",
    may_delegate && "may be delegated"].filter(Boolean).join(", ");
  const [, since, streams = scope] = (actions.includes("read") && LIMITED_SCOPE.exec(scope)) || [];
  const start = since ? [" since ", moment(Number(since))] : [];
  return [[actions.join(", "), " ", el("code", {}, streams), ...start,
    el("small", { class: "hint" }, notes)],
    receiver ? accountLink(receiver) : "anyone", purpose, expiry ? moment(expiry) : "revoked",
    bodyLink(id)];
}

/**
 * Form that runs `check_access` on a state proof, as a device without a node does.
 * @param {string} address
 * @param {Grant} grant
 * @param {() => Promise<Trust>} trust
 */
function checkForm(address, { id, receiver, actions, scope }, trust) {
  const plain = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  const account = el("input", { ...plain, required: true });
  const [, since, streams = scope] = LIMITED_SCOPE.exec(scope) ?? [];
  const name = el("input", { ...plain, value: streams.replace(/\*$/, "") });
  const action = el("select", {},
    ACTIONS.map((one) => el("option", { selected: one === actions[0] }, one)));
  const result = el("div", { class: "result", "aria-live": "polite" });
  const check = async () => {
    const request = [address, receiver ?? account.value.trim(), id, action.value, name.value,
      String(Date.now()), String(AGE_MAX_MS)];
    const { proven, refused, code = "" } =
      await verifyState(trust(), `grant/${id}?device=${address}`, request);
    if (proven) return verdict("good", "✓ Allowed", `State of commit ${whole(proven.commit)}.`);
    const isDenial = ["void", "not_covered", "disabled"].includes(code);
    return verdict("bad", isDenial ? "✗ Denied" : "✗ Not proven", `Cause: ${refused}`);
  };
  /** @param {Event} event */
  const onsubmit = async (event) => {
    event.preventDefault();
    replace(result, await check().catch((error) =>
      verdict("bad", "✗ Not proven", `Cause: ${error.message}`)));
  };
  return [
    el("p", { class: "note" }, "Your browser checks Grant ", bodyLink(id), " on a state proof.",
      since && " Like a device, it denies a Grant with a start, which gateways and nodes accept."),
    el("form", { class: "controls", onsubmit, oninput: () => replace(result) },
      !receiver && el("label", {}, "Account", account), el("label", {}, "Action", action),
      el("label", {}, "Stream or command", name),
      el("button", { class: "button main" }, "Check access")),
    result,
  ];
}

/** @type {(mood: string, head: string, text: string) => HTMLElement} */
const verdict = (mood, head, text) =>
  el("div", { class: `verdict ${mood}` }, el("h3", {}, head), el("p", {}, text));
