// Erasure of readings: names what loses its proof, and only then asks for the confirmation.

import { el } from "../shared/dom.js";
import { untrusted } from "../shared/words.js";
import { changeDevice, devicePath, post } from "./api.js";
import { ask, field, menu, note, sideBySide, toast } from "./forms.js";
import { counted, topicOf } from "./wording.js";

/**
 * @typedef {{stream?: string, since: number, until: number}} Span
 * @typedef {{stream: string, readings: number, signatures: number,
 *   since: number, until: number}} LostProof
 */

const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const STREAMS_SHOWN = 10;

/**
 * @param {string} device
 * @param {string[]} streams
 */
export function askToErase(device, streams) {
  /** @type {(label: string, name: string) => HTMLElement} */
  const timeField = (label, name) =>
    field(label, { name, type: "datetime-local", step: 1, required: true });
  ask("Erase readings", {
    fields: [
      menu("Stream", "stream", [...streams.map((it) => [it, topicOf(it)]), ["", "All streams"]]),
      sideBySide(timeField("From", "since"), timeField("Until", "until")),
    ],
    action: "Show the effect",
    submit: async ({ stream, since, until }) => {
      const span =
        { stream: stream || undefined, since: Date.parse(since), until: Date.parse(until) };
      confirmErasure(device, span, await post(`${devicePath(device)}/erasure-previews`, span));
    },
  });
}

/** @type {(device: string, span: Span, lost: LostProof[]) => void} */
function confirmErasure(device, span, lost) {
  /** @param {Span} times */
  const during = ({ since, until }) => `from ${TIME.format(since)} until ${TIME.format(until)}`;
  const more = lost.length - STREAMS_SHOWN;
  ask("Erase these readings for good?", {
    fields: [
      el("p", {}, untrusted(span.stream ?? `All streams of ${device}`), `, ${during(span)},`
        + " and the other readings of the same messages."),
      ...lost.slice(0, STREAMS_SHOWN).map((it) => el("p", { class: "notice" },
        `The proof of ${counted(it.readings, "other reading")} of `, untrusted(it.stream),
        ` is lost too, ${during(it)}.`,
        it.signatures > 0
          && ` So is the sensor's signature of ${counted(it.signatures, "reading")}.`)),
      more > 0 && el("p", { class: "notice" }, `So is that in ${counted(more, "further stream")}.`),
      note(lost.length ? "A later report of those times is incomplete, so save your reports first."
        : "No other reading loses its proof. A later report of the erased span is incomplete."),
      note("Earlier backups keep the readings, and so do readers and buyers who have a copy."),
    ],
    action: "Erase",
    isDangerous: true,
    submit: async () => {
      await changeDevice(device, { erase: span });
      toast("The readings are erased.");
    },
  });
}
