// Credentials: the list of everything that opens the site, new logins, and the end of each entry.

import { el, replace } from "../shared/dom.js";
import { pill, untrusted, whole } from "../shared/words.js";
import { get, post, remove } from "./api.js";
import { askToReplaceToken } from "./connection.js";
import {
  ask, button, confirm, field, item, linkToPass, list, menu, nameField, note, section, sideBySide,
} from "./forms.js";
import { slot } from "./page.js";
import { ROLES, askToLogOut, forgetLogin, session } from "./session.js";
import { reachOfLinks } from "./shares.js";
import { capitalized, plainName, sentence, when } from "./wording.js";

/** @import { Status } from "./api.js" */
/** @import { Role } from "./session.js" */
/**
 * @typedef {object} Credential
 * @property {string} kind
 * @property {string} name
 * @property {Role | null} role
 * @property {string} opens
 * @property {string | null} creator
 * @property {number | null} until
 * @property {number | null} last_use
 */

const POLL_MS = 10_000;
const MINUTE_MS = 60_000;
/** Entries that a list shows at first, and adds with each click. */
const SHOWN = 10;

/** @type {Record<string, string>} */
const KINDS = {
  login: "Login", code: "Unused login link", ticket: "Invitation", link: "Guest link",
  share: "Share", reader: "Reader token", query: "Query tokens", device: "Device token",
  alarm: "Alarm rule", receiver: "Receiver", schedule: "Scheduled reports",
  hook: "Payment hook",
};
/** These stay after the end of their login, because they would otherwise fail unnoticed. */
const LASTING_KINDS = ["device", "share", "alarm", "receiver", "schedule"];

/** These are no mere access, so their end deletes something. @type {Record<string, string>} */
const REMOVALS = {
  alarm: "The rule is deleted. Its open incidents end, and it raises no further alarm.",
  receiver: "The site forgets its address and password, and sends nothing more to it.",
  schedule: "The schedule is deleted, and the site writes no further report for it.",
};

/** @param {Credential} credential */
const kindOf = ({ kind }) => KINDS[kind] ?? capitalized(kind);

/** @param {Credential} credential */
const isOwnLogin = ({ kind, name }) => kind === "login" && name === session.name;

/** @type {(page: import("./page.js").LivePage, status: Status) => HTMLElement} */
export function credentialSection(page, status) {
  /** @type {Credential[]} */
  let all = [];
  let count = SHOWN;
  const filter = el("div", { class: "inside period" }, sideBySide(
    field("Find a credential", { type: "search" }),
    menu("Kind", "kind", [["", "All kinds"], ...Object.entries(KINDS)])));
  const entries = slot((/** @type {{shown: Credential[], total: number}} */ { shown, total }) => [
    list(shown.map((it) => entry(it, isOwnLogin(it) && pill("good", "This browser"),
      actionOf(it, status))), "No such credential."),
    total > shown.length && el("p", { class: "more row" }, button("Show more", showMore, "small"),
      el("span", { class: "note" }, `${whole(shown.length)} of ${whole(total)}`)),
  ]);
  const draw = () => {
    const text = filter.querySelector("input").value.trim().toLowerCase();
    const kind = filter.querySelector("select").value;
    const found = all.filter((it) => (!kind || it.kind === kind)
      && [it.name, it.role, it.opens, it.creator].join(" ").toLowerCase().includes(text));
    entries.show({ shown: found.slice(0, count).map(toTheMinute), total: found.length });
  };
  const showMore = () => {
    count += Math.max(SHOWN, count);
    draw();
  };
  filter.addEventListener("input", () => {
    count = SHOWN;
    draw();
  });
  page.poll(POLL_MS, async () => {
    all = await get("credentials");
    draw();
  });
  return section("Credentials",
    !status.demo_node && button("Log in another browser", () => askForLogin(status), "small"),
    filter, entries.element);
}

/** Each request changes a last use, which must not redraw the list. @param {Credential} it */
const toTheMinute = (it) =>
  ({ ...it, last_use: it.last_use && it.last_use - (it.last_use % MINUTE_MS) });

/** @type {(credential: Credential, ...side: unknown[]) => HTMLElement} */
function entry(credential, ...side) {
  const { kind, name, role, opens, creator, until, last_use: lastUse } = credential;
  const facts = [
    creator && `created by ${creator}`,
    !["share", "alarm", "receiver", "schedule"].includes(kind)
      && (lastUse ? `last used ${when(lastUse)}` : "no known use"),
    until ? `ends ${when(until)}` : "no end",
  ];
  return item([`${kindOf(credential)} `, el("b", {}, untrusted(name))],
    [untrusted(role ? `${capitalized(role)}: ${opens}` : `For ${opens}`),
      capitalized(facts.filter(Boolean).join(" · "))], ...side);
}

/** @type {(credential: Credential, status: Status) => HTMLElement} */
function actionOf(credential, status) {
  const { kind, name, opens } = credential;
  if (isOwnLogin(credential)) return button("Log out", askToLogOut, "small");
  if (kind === "login") return button("End", () => askToEndLogin(name, status), "small");
  const place = el("span");
  // A dialog does not load its list again, so the entry itself shows the outcome.
  /** @param {string} outcome */
  const finish = (outcome) => place.closest("dialog") && replace(place, pill("good", outcome));
  const [verb, effect, action, done] = kind in REMOVALS
    ? ["Remove", REMOVALS[kind], `Remove ${kindOf(credential).toLowerCase()}`, "Removed"]
    : ["End", "Its holder loses that access.", "End access", "Ended"];
  const text = `${kindOf(credential)} for ${opens}. ${effect}`;
  const end = () => confirm(`${verb} ${name}?`, text, action, async () => {
    await remove(`credentials/${kind}/${encodeURIComponent(name)}`);
    finish(done);
  });
  const renew = () => askToReplaceToken(status, name, () => finish("Replaced"));
  place.append(kind === "device" ? button("New token", renew, "small")
    : button(verb, end, "small"));
  return place;
}

/**
 * A part of a dialog. Nothing if there are no credentials.
 * @type {(heading: string, all: Credential[], action?: (it: Credential) => unknown) => unknown}
 */
const group = (heading, all, action) => all.length > 0 && section(heading, null,
  list(all.slice(0, SHOWN).map((it) => entry(it, action?.(it))), ""),
  all.length > SHOWN && el("p", { class: "more note" }, `And ${whole(all.length - SHOWN)} more.`
    + " The list of credentials finds them by their creator."));

/**
 * The credentials of a login, of the logins that it has created, and so on.
 * @type {(login: string, all: Credential[]) => Credential[]}
 */
function createdBy(login, all) {
  const names = new Set([login]);
  const logins = all.filter(({ kind }) => kind === "login");
  // The loop also visits the names that it adds.
  for (const name of names) {
    logins.filter(({ creator }) => creator === name).forEach((it) => names.add(it.name));
  }
  return all.filter(({ creator }) => creator !== null && names.has(creator));
}

/**
 * The list lacks a login that has logged out, and so does not tell whether `login` had created it.
 * Returns the credentials of such logins that would end.
 * @type {(login: string, all: Credential[]) => Credential[]}
 */
function ofUnknownDescent(login, all) {
  const logins = all.filter(({ kind }) => kind === "login");
  const own = logins.find(({ name }) => name === login);
  if (own?.role !== "owner") return [];
  const known = new Set([...logins.map(({ name }) => name), own.creator, null]);
  return all.filter(({ kind, creator }) => !LASTING_KINDS.includes(kind) && !known.has(creator));
}

/** @type {(login: string, all: Credential[]) => unknown[]} */
function preview(login, all) {
  const created = createdBy(login, all);
  const ending = created.filter(({ kind }) => !LASTING_KINDS.includes(kind));
  const uncertain = ofUnknownDescent(login, all).filter((it) => !created.includes(it));
  return [
    ending.some(isOwnLogin)
      && el("p", { class: "notice warn" }, "This logs your own browser out too."),
    ending.length === 0 && note("It has created no login, link or reader token."),
    group("Will end too", ending),
    group("May end too", uncertain),
    uncertain.length > 0 && note("Their creators have logged out. They end if those logins came"
      + ` from ${login}.`),
    group("Will stay valid", created.filter((it) => !ending.includes(it))),
  ];
}

/** @type {(name: string, status: Status) => Promise<void>} */
async function askToEndLogin(name, status) {
  /** @type {Credential[]} */
  const all = await get("credentials");
  const choices = [["", "End it too, as after a loss"], ["true", "Keep it"]];
  ask(`End the login ${name}`, {
    fields: [menu("What it has created", "keep", choices, (keep) =>
      (keep ? group("Will stay valid", createdBy(name, all)) : preview(name, all)))],
    action: "End login",
    isDangerous: true,
    submit: async ({ keep }) => {
      const answer = await remove(`logins/${encodeURIComponent(name)}`, keep ? { keep } : {});
      if (keep) return [el("p", {}, `${name} is logged out. What it has created stays valid.`)];
      if (answer.ended.some(isOwnLogin)) forgetLogin();
      return outcome(name, answer, status);
    },
  });
}

/**
 * @param {string} name
 * @param {{role: Role | null, ended: Credential[], kept: Credential[], resumed?: string[],
 *   alarm_changes?: string[]}} answer
 * @param {Status} status
 */
function outcome(name, { role, ended, kept, resumed, alarm_changes: changes }, status) {
  const isLoggedIn = !ended.some(isOwnLogin);
  return [
    el("p", {}, `${name} is logged out.`),
    resumed && note(`These alarm rules, which it had paused, apply again: ${resumed.join(", ")}.`),
    changes && el("p", { class: "notice warn" }, untrusted(`Check the alarms: it has ${
      changes.join(", ")}.`)),
    group("Ended with it", ended),
    group("Still valid", kept, (it) => isLoggedIn && actionOf(it, status)),
    kept.some(({ kind }) => kind === "device") && note(sentence("the login's holder may know"
      + ` these device tokens. \`weft login --end ${name} --replace-tokens\` replaces all`)),
    role === "owner" && note("An owner can download backups and sign with the site's keys. If this"
      + " login was in wrong hands, also renew the site's secrets, and check Money."),
  ];
}

/** @param {Status} status */
const askForLogin = (status) => ask("Log in another browser", {
  fields: [
    nameField({ placeholder: "phone" }),
    menu("Role", "role", Object.keys(ROLES).map((role) => [role, capitalized(role)])),
    el("div", {}, Object.entries(ROLES).map(([role, rights]) =>
      el("small", { class: "hint" }, el("b", {}, capitalized(role)), `: ${rights}.`))),
  ],
  action: "Create link",
  submit: async ({ name, role }) => {
    /** @type {{name: string}[]} */
    const logins = await get("logins");
    // A new login would end that one, with all that it has created.
    if (logins.some((login) => login.name === plainName(name))) {
      throw new Error("A login has this name. Choose another name, or end that login first");
    }
    const { links, until } = await post("login-codes", { name: plainName(name), role });
    return [
      el("p", {}, "This link logs one browser in as ", el("b", {}, role),
        `. It works once, until ${when(until)}.`),
      linkToPass(links.at(-1)),
      note(reachOfLinks(status)),
    ];
  },
});
