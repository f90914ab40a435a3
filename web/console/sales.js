// Sales: the streams that the site offers on the market, and the form for a new sale.

import { currencyName, money } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { pill, unitName, untrusted } from "../shared/words.js";
import { get, post, remove } from "./api.js";
import {
  ask, button, confirm, field, item, list, menu, note, notices, numberField, optionalNumber,
  textBox,
} from "./forms.js";
import { counted, sentence, topicOf } from "./wording.js";

/**
 * @typedef {object} Sale
 * @property {{stream: string, price: number, per?: string, title?: string, sample?: number,
 *   description?: string, licence?: string}} terms
 * @property {boolean} suspended
 * @property {{stream: string, offer: string | null, unit: string | null, buyers: number,
 *   problem: string | null}[]} streams
 */

/** Readings in a sample that the owner chooses here. */
const SAMPLE = 10;

/** @param {Sale[]} sales */
export const saleList = (sales) => list(sales.map(({ terms, suspended, streams }) => {
  const offered = streams.filter(({ offer }) => offer);
  const buyers = streams.reduce((sum, stream) => sum + stream.buyers, 0);
  const problem = streams.find((stream) => stream.problem)?.problem;
  const price = `${money(terms.price)} per ${unitName(offered[0]?.unit ?? "reading")}`;
  const end = () => confirm("Stop selling?", "Buyers keep the readings that they have paid for.",
    "Stop selling", async () => notices((await remove("sales", { stream: terms.stream })).notes));
  return item(untrusted(terms.stream.replace(/\/[#*]$/, ": all streams")),
    [`${price} · ${counted(buyers, "buyer")} now`,
      problem && el("span", { class: "wrong" }, sentence(problem))],
    suspended && pill("warn", "Suspended"),
    offered.length > 0 && el("a", { class: "button small", href: "market" }, "See offer"),
    !suspended && button("Change", () => askToChange(terms), "small"),
    button("Stop", end, "small"));
}), "Nothing is for sale. Buyers pay for each reading, in the money of your network.");

/** @param {Partial<Sale["terms"]>} terms */
const termFields = ({ price = 1, per, title }) => [
  numberField(`Price per ${unitName(per ?? "reading")} (${currencyName})`, "price",
    { required: true, min: 1, step: 1, value: price }),
  field("Title of the offer", { name: "title", value: title }, "Optional."),
];

/**
 * The site keeps each term that a request does not name, so an emptied field needs a reset.
 * @param {Record<string, unknown> | undefined} terms those of the running sale
 * @param {Record<string, unknown>} named
 */
function sell(terms, named) {
  const isEmptied = Object.keys(named).some((name) => named[name] === null && terms?.[name]);
  return post("sales", isEmptied ? { ...terms, ...named, reset: true } : named);
}

/** @param {Sale["terms"]} terms */
function askToChange(terms) {
  const description = textBox("Description", { name: "description" }, "Optional.");
  description.querySelector("textarea")?.append(terms.description ?? "");
  ask("Change this sale", {
    fields: [...termFields(terms), description,
      field("Licence", { name: "licence", value: terms.licence }, "Optional, such as CC-BY-4.0."),
      note("After a new price, buyers get their deposits back. Subscribers continue if the price"
        + " is within their limit.")],
    action: "Save",
    submit: async (values) => notices((await sell(terms, {
      stream: terms.stream,
      price: Number(values.price),
      title: values.title || null,
      description: values.description || null,
      licence: values.licence || null,
    })).notes),
  });
}

/**
 * @param {string} name of the device
 * @param {{stream: string, sensor: string | null}[]} streams the first one is proposed
 */
export async function askToSell(name, streams) {
  /** @type {Sale[]} */
  const sales = await get("sales");
  /** @param {string} stream */
  const termsOf = (stream) => sales.find(({ terms }) => terms.stream === stream)?.terms;
  const all = `${name}/#`;
  /** @param {string} stream */
  const fieldsOf = (stream) => {
    const sample = termsOf(stream)?.sample ?? 0;
    const samples = [["0", "None"], [String(sample || SAMPLE), "The first readings"]];
    return [
      ...termFields(termsOf(stream) ?? {}),
      menu("Free sample", "sample", sample === 0 ? samples : samples.toReversed()),
      stream === all && menu("Streams that you stopped selling", "relist",
        [["", "Leave them out"], [all, "Sell them again"]]),
    ];
  };
  const byStream = Map.groupBy(streams, ({ stream }) => stream);
  const options = new Map([...byStream].map(([stream, values]) => {
    const sensors = [...new Set(values.flatMap(({ sensor }) => sensor ?? []))];
    const topic = topicOf(stream);
    return [stream, sensors.length ? `${topic} (${sensors.join(", ")})` : topic];
  }));
  ask("Sell readings", {
    fields: [
      menu("Stream", "stream", [...options, [all, "All streams, also later ones"]], fieldsOf),
      note("Anybody who reaches your site and pays gets the stored readings and the new ones."
        + " The offer shows your names and units for this stream to everybody."),
    ],
    action: "Start selling",
    submit: async ({ stream, price, title, sample, relist }) => {
      const { notes, streams: sold } = await sell(termsOf(stream), {
        stream,
        price: Number(price),
        title: title || null,
        sample: optionalNumber(sample),
        relist: relist ? [relist] : [],
      });
      const { ports } = await get("status");
      return [
        el("p", {}, `For sale now: ${counted(sold.length, "stream")}. Site shows your earnings.`),
        note(`For buyers outside of your network, forward TCP and UDP port ${ports.buyers}.`
          + " That port also has their market page."),
        notices(notes)];
    },
  });
}
