// Site: warnings, money, disk and backups; partners, shares, sales, alarms and credentials.

import { currencyName } from "../market/currency.js";
import { el, figure } from "../shared/dom.js";
import { age, amount } from "../shared/words.js";
import { ruleList } from "./alarms.js";
import { get, post } from "./api.js";
import { backupSection, downloadBackup } from "./backups.js";
import { committeeSections } from "./committee.js";
import { credentialSection } from "./credentials.js";
import { askToExport } from "./downloads.js";
import { button, confirm, note, section } from "./forms.js";
import { slot } from "./page.js";
import { askToInvite, partnerList } from "./partners.js";
import { receiverSection } from "./receivers.js";
import { saleList } from "./sales.js";
import { scheduleSection } from "./schedules.js";
import { hasRole } from "./session.js";
import { shareList } from "./shares.js";
import { stampSection } from "./stamps.js";
import { causeOf, sentence } from "./wording.js";
import { zoneSection } from "./zone.js";

/** @import { Status } from "./api.js" */

const POLL_MS = 5000;
const BILL_POLL_MS = 30_000;

/** @param {import("./app.js").Context} context */
export function showSite({ page, status }) {
  const isDemo = status.demo_node !== null;
  const isOwner = hasRole("owner");
  page.show(
    el("div", { class: "title" }, el("h1", {}, "Site"), el("div", { class: "row" },
      el("a", { class: "button", href: "#/journal" }, "Open journal"),
      isOwner && [
        !isDemo && button("Download backup", () => downloadBackup(status.name)),
        button("Export readings", () => askToExport(status.name)),
        el("a", { class: "button", href: status.demo_node ?? "explorer" }, "Open explorer"),
      ])),
    isDemo && el("p", { class: "notice" }, sentence("this is a demo. For partners, sales, backups"
      + " and logins from other machines, start a site with `weft up`")),
    health(page, status),
    el("div", { class: "columns" },
      !isDemo && [
        section("Partners", isOwner && button("Invite a partner", askToInvite, "small"),
          page.list("members", partnerList)),
        ...committeeSections(page),
      ],
      isOwner && !isDemo && [
        backupSection(page, status.name),
        stampSection(page),
        scheduleSection(page),
        section("For sale", null,
          page.list("sales", (all) => [saleList(all), resume("sales", all)])),
      ],
      isOwner && section("Shared", null,
        page.list("shares", (all) => [shareList(all), resume("shares", all)])),
      receiverSection(page),
      zoneSection(page),
      section("Alarms", null, page.list("alarms", (rules) => ruleList(rules)))),
    isOwner && credentialSection(page, status));
}

/** @type {(page: import("./page.js").LivePage, status: Status) => HTMLElement[]} */
function health(page, { demo_node }) {
  const figures = ["Balance", "Earned", "Free on the disk", "Last backup"].map(figure);
  const [balance, earned, disk, backup] = figures;
  const isOwner = hasRole("owner");
  balance.element.hidden = !isOwner;
  earned.element.hidden = backup.element.hidden = !isOwner || demo_node !== null;
  const warnings = slot(warningList);
  page.poll(POLL_MS, async () => {
    /** @type {Status} */
    const status = await get("status");
    warnings.show(status.warnings);
    if (status.balance !== null) balance.set(amount(status.balance), currencyName);
    disk.set(gigabytes(status.disk_free), `of ${gigabytes(status.disk_total)}`);
    backup.set(status.last_backup ? age(Math.max(0, status.now - status.last_backup)) : "None");
  });
  const showEarnings = async () => {
    /** @type {{side: string, amount: string, lapsed: string}[]} */
    const rows = (await get("bill"))?.rows ?? [];
    const sum = rows.filter(({ side }) => side === "sold")
      .reduce((total, row) => total + BigInt(row.amount) - BigInt(row.lapsed), 0n);
    earned.set(amount(sum), currencyName);
  };
  if (isOwner) page.poll(BILL_POLL_MS, showEarnings);
  return [warnings.element,
    el("dl", { class: "figures amounts" }, figures.map(({ element }) => element))];
}

/** The next steps of a warning are for an owner. @param {string[]} warnings */
function warningList(warnings) {
  const isOwner = hasRole("owner");
  const texts = warnings.map(isOwner ? withButtons : causeOf);
  return [...texts.map((text) => el("p", { class: "notice warn" }, sentence(text))),
    !isOwner && texts.length > 0 && note("An owner of the site sees the next steps here.")];
}

/** Names the parts of this page in place of commands. @param {string} warning */
const withButtons = (warning) => warning
  .replace(/run (`weft backup key KEY_FILE` and )?`weft backup site FILE`/, "press Download backup")
  .replace("in `weft share` and `weft invite`", "under Shared and Partners")
  .replace("run `weft share --confirm`", "press Resume all shares")
  .replace("check `weft market sales`", "check For sale")
  .replace("run `weft market sales --confirm`", "press Resume all sales");

/** In the unit of the warnings. @param {number | null} bytes */
const gigabytes = (bytes) => (bytes === null ? "–" : `${(bytes / 1e9).toFixed(1)} GB`);

/**
 * The button that ends the suspension after a restore.
 * @type {(kind: "shares" | "sales", all: {suspended: boolean}[]) => HTMLElement | false}
 */
const resume = (kind, all) => all.some(({ suspended }) => suspended) && el("p", { class: "more" },
  button(`Resume all ${kind}`, () => confirm(`Resume all ${kind}?`,
    "First end those that you had ended after the backup. The others apply again.", "Resume",
    async () => void await post(`${kind}/confirmation`))));
