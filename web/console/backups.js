// Backups: the backup key, the daily schedule, and the download of a backup.

import { el } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { bytes, pill } from "../shared/words.js";
import { isoTime } from "../streams/range.js";
import { get, post, remove, request } from "./api.js";
import { ask, button, confirm, field, item, list, notices, numberField, section } from "./forms.js";
import { counted, sentence, when } from "./wording.js";

/**
 * @typedef {object} Schedule
 * @property {string} folder
 * @property {number} keep
 * @property {number | null} last
 * @property {string | null} failure
 *
 * @typedef {object} Backups
 * @property {string | null} key
 * @property {Schedule | null} schedule
 * @property {number[]} downloads
 */

/** @type {(page: import("./page.js").LivePage, site: string) => HTMLElement} */
export const backupSection = (page, site) => section("Backups",
  button("Back up daily", () => withKey(site, askForSchedule), "small"),
  page.list("backups", backupList));

/** @param {string} site */
export const downloadBackup = (site) => withKey(site, () => saveBackup(site));

/** @param {Backups} backups */
function backupList({ key, schedule, downloads }) {
  const end = () => confirm("End the daily backups?", "Their files stay.", "End",
    async () => void await remove("backup-schedule"));
  const items = [];
  if (schedule) {
    items.push(item(`Daily into ${schedule.folder}`, [
      `keeps ${counted(schedule.keep, "backup")}`,
      schedule.last ? `newest: ${when(schedule.last)}` : "none yet",
      schedule.failure && sentence(schedule.failure),
    ], schedule.failure && pill("bad", "Failed"), button("End", end, "small")));
  }
  if (key) items.push(item("Encrypted", [`for the backup key ${key.slice(0, 12)}…`]));
  if (downloads.length > 0) {
    items.push(item("Downloads", [downloads.slice(-3).reverse().map(when).join(", ")]));
  }
  return list(items, "No backup key yet.");
}

/**
 * Runs `work` once the site has a backup key. The site gets a new key only after the owner has
 * confirmed that its secret is saved.
 * @type {(site: string, work: (backups: Backups) => unknown) => Promise<void>}
 */
async function withKey(site, work) {
  /** @type {Backups} */
  const backups = await get("backups");
  if (backups.key) return void await work(backups);
  /** @type {{key: string, file: string}} */
  const { key, file } = await post("backup-keys");
  // The name tells this key from that of an attempt which the owner has cancelled.
  const name = `${site}-${key.slice(0, 12)}.key`;
  saveFile(name, new Blob([file], { type: "text/plain" }));
  ask("Keep the backup key safe", {
    fields: [el("p", {}, `Each backup will be encrypted, and only ${name} opens it. The site keeps`
      + " no copy. Put the file into a password manager, or onto a stick that is not beside the"
      + " backups.")],
    action: "I have stored the key",
    submit: async () => void await work(await post("backup-key", { key })),
  });
}

/** @param {Backups} backups */
function askForSchedule({ schedule }) {
  ask("Back up daily", {
    fields: [
      field("Folder", { name: "folder", required: true, value: schedule?.folder ?? "" },
        "On the machine of the site, best on another disk, such as /mnt/backups/weft."),
      numberField("Backups to keep", "keep",
        { required: true, min: 1, max: 1000, step: 1, value: schedule?.keep ?? 7 }),
    ],
    action: "Save",
    submit: async ({ folder, keep }) =>
      notices((await post("backup-schedule", { folder, keep: Number(keep) })).notes ?? []),
  });
}

/** A page cannot see whether its download reached a disk, so the owner confirms that. */
async function saveBackup(/** @type {string} */ site) {
  const time = Date.now();
  const file = await (await request("GET", "backup", { query: { accept: "age" } })).blob();
  const name = `${site}-${isoTime(time).slice(0, 10)}.backup`;
  saveFile(name, file);
  ask("Keep the backup safe", {
    fields: [el("p", {}, `${name} (${bytes(file.size)}) has all readings and keys, and only your`
      + " backup key opens it. Keep it on another disk than the site.")],
    action: "I have stored it",
    submit: () => post("last-backup", { time }),
  });
}
