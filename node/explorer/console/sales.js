// Sales: the streams that the site offers on the market, and the form for a new sale.

import { currencyName, money, unitName } from "../market/currency.js";
import { el } from "../shared/dom.js";
import { pill, untrusted } from "../shared/words.js";
import { get, post, remove } from "./api.js";
import {
  ask, button, confirm, field, item, list, menu, note, notices, numberField,
} from "./forms.js";
import { counted, sentence, topicOf } from "./wording.js";

/**
 * @typedef {object} Sale
 * @property {{stream: string, price: number}} terms
 * @property {boolean} suspended
 * @property {{stream: string, offer: string | null, unit: string | null, buyers: number,
 *   problem: string | null}[]} streams
 */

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
    button("Stop", end, "small"));
}), "Nothing is for sale. Buyers pay for each reading, in the money of your network.");

/** @param {import("./api.js").Device} device */
export function askToSell({ name, streams }) {
  const options = streams.map(({ stream }) => [stream, topicOf(stream)]);
  ask("Sell readings", {
    fields: [
      menu("Stream", "stream", [...options, [`${name}/#`, "All streams, also later ones"]]),
      numberField(`Price per reading (${currencyName})`, "price",
        { required: true, min: 1, step: 1, value: 1 }),
      field("Title of the offer", { name: "title" }, "Optional."),
      menu("Free sample", "sample", [["0", "None"], ["", "Some older readings"]]),
      note("Anybody who reaches your site and pays gets the stored readings and the new ones."),
    ],
    action: "Start selling",
    submit: async ({ stream, price, title, sample }) => {
      /** @type {Sale[]} */
      const sales = await get("sales");
      // A running sale keeps the terms that this form lacks. A new one includes ended streams.
      const earlier = sales.find(({ terms }) => terms.stream === stream)?.terms;
      const { notes } = await post("sales", {
        ...earlier ?? { stream, relist: [stream] },
        ...title && { title },
        price: Number(price),
        sample: sample ? 0 : undefined,
      });
      const { ports } = await get("status");
      return [el("p", {}, "The readings are for sale. Your earnings appear under Site."),
        note(`For buyers outside of your network, forward TCP port ${ports.http}, and TCP and UDP`
          + ` port ${ports.buyers}.`),
        notices(notes)];
    },
  });
}
