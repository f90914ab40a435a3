// Purchase in the browser: buys within a limit, shows the readings, stops, and saves CSV.
//
// Invariant: the page pays only after a click. The library's store keeps each payment, so a reload
// or a second tab pays for no chunk again.

import { requestPersistence } from "./backup.js";
import { library, sentence } from "./buyer.js";
import { currencyName, money, moneyWithValue, shop } from "./currency.js";
import { el, panel, replace, table } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { json } from "../shared/node.js";
import { ALL, PeriodChoice } from "./period.js";
import { sparkline } from "../charts/sparkline.js";
import { unlistedNotice } from "./successor.js";
import { amount, moment, number, untrusted, whole } from "../shared/words.js";

/** @typedef {import("./buyer.js").Client} Client */
/** @typedef {import("../../../client/js/src/index.js").PaidReading} Reading */
/** @typedef {import("../../../client/js/src/index.js").Quote} Quote */

/** The newest readings in the chart, and in the table. */
const [DRAWN, LISTED] = [300, 5];

const LIMIT_DEFAULT = 1000n;

const SIGNERS = { signed: "sensor", undated: "sensor, without time", unsigned: "seller" };

class Purchase {
  /** @type {AbortController | undefined} */
  running;
  /** @type {Reading[]} */
  newest = [];
  count = 0;
  /**
   * The period of the last purchase, to which count, chart and table are limited.
   * @type {import("./period.js").Period | undefined}
   */
  shown;
  /** Number of the readings with a verified signature of their sensor. */
  signed = 0;
  spent = 0n;
  locked = 0n;
  isDrawn = true;
  minDeposit = 0n;
  /** Whether the visitor has typed a limit. Otherwise the limit follows the stated price. */
  hasOwnLimit = false;
  /** Number of requests for a price. Only the answer to the last one counts. */
  quotes = 0;
  limit = el("input", { type: "number", min: 1, step: 1, value: LIMIT_DEFAULT, required: true,
    oninput: () => (this.hasOwnLimit = true) });
  period = new PeriodChoice(() => this.showPrice());
  demand = el("input", { type: "checkbox" });
  terms = el("p", { class: "note message" });
  buyButton = el("button", { class: "button main" }, "Buy");
  stopButton = el("button", { class: "button", type: "button", onclick: () => this.stop() });
  saveButton = el("button", { class: "button", type: "button",
    onclick: () => this.save().catch((error) => replace(this.message, sentence(error))),
  }, "Download CSV");
  message = el("p", { class: "message", role: "status" });
  /** The notes about missing chunks, which no later message replaces. */
  gaps = el("div", { role: "alert" });
  totals = el("p", { class: "readout" });
  readings = el("div", { class: "stack" });

  /**
   * @param {Client} client
   * @param {string} offer
   * @param {() => unknown} onChange reports that the balance has changed
   */
  constructor(client, offer, onChange) {
    this.client = client;
    this.offer = offer;
    this.onChange = onChange;
  }

  async load() {
    const { spent, locked, readings } = await this.bought(this.shown);
    Object.assign(this, { spent, locked, count: readings.length, newest: readings.slice(-DRAWN) });
    this.signed = readings.filter(({ sensor }) => sensor).length;
    this.draw();
  }

  /**
   * A chunk is kept whole, also if some of its readings fail the visitor's demand.
   * @param {import("./period.js").Period | undefined} period
   */
  async bought(period) {
    const kept = await this.client.bought(this.offer, period);
    if (!this.demand.checked) return kept;
    return { ...kept, readings: kept.readings.filter(({ signature }) => signature === "signed") };
  }

  /** Asks the seller what it has. Until then, a click could wait for readings that never come. */
  async preset() {
    this.buyButton.disabled = true;
    try {
      const stock = await this.client.quote(this.offer, ALL);
      this.minDeposit = stock.minDeposit ?? 0n;
      replace(this.terms, describeStock(stock), " A purchase locks a deposit of at least ",
        `${money(this.minDeposit)}, whose unused part returns.`);
      this.period.preset(stock);
      await this.showPrice();
    } catch (error) {
      replace(this.message, await this.explain(error));
    }
    this.buyButton.disabled = false;
  }

  async showPrice() {
    const request = ++this.quotes;
    const isWanted = () => request === this.quotes && !this.running;
    try {
      const period = this.period.read();
      if (isWanted()) replace(this.message, period && "Asking the seller for the price …");
      const quote = period && await this.client.quote(this.offer, period);
      if (!isWanted()) return;
      const isPart = period !== ALL && Boolean(quote?.price);
      replace(this.message, quote && describePrice(quote),
        isPart && " They are sold in chunks, which can reach beyond the period.",
        Boolean(quote?.price) && quote?.isPartlySigned && " The sensor has signed only some " +
          "readings of this offer, and a chunk shows which ones only after its payment.");
      if (!this.hasOwnLimit) this.limit.value = String(suggestLimit(quote));
    } catch (error) {
      const explanation = await this.explain(error);
      if (isWanted()) replace(this.message, explanation);
    }
  }

  async buy() {
    const { signal } = this.running = new AbortController();
    this.quotes++;
    requestPersistence();
    await this.act("Locking the deposit …", async () => {
      const period = this.period.read();
      const quote = period && await this.client.quote(this.offer, period);
      if (quote?.readings === 0) return describePrice(quote);
      const balance = await this.client.balance();
      if (quote?.price !== 0n && this.locked === 0n && balance < this.minDeposit) {
        return `This account has ${money(balance)}, and the minimum deposit is ` +
          `${money(this.minDeposit)}. Add ${money(this.minDeposit - balance)} or more` +
          `${shop.seller ? " to your prepaid credit" : ""}.`;
      }
      this.shown = period === ALL ? undefined : period;
      await this.load();
      let inPeriod = 0;
      const readings = this.client.purchase(this.offer, {
        ...period, firstChunk: "next", signal,
        sensorSignature: this.demand.checked ? "any" : undefined,
        maxSpend: this.spent + BigInt(this.limit.valueAsNumber),
        onNote: (note) => replace(this.message, sentence(note)),
        onGap: (note) => this.addGap(note),
        onLocked: () => replace(this.message, "The deposit is locked. Waiting for readings …"),
        onPaid: (spent) => this.update({ spent }),
      });
      try {
        for await (const reading of readings) {
          // The loaded count can include readings of the period that arrive again.
          if (period) this.update({ count: Math.max(this.count, ++inPeriod) });
          else this.add(reading);
        }
      } catch (error) {
        if (!signal.aborted) throw error;
        if (signal.reason === "left") return "";
      }
      const complete = quote?.supply === "loading" ? "Bought the published part." : "Bought.";
      const ending = signal.aborted ? "Stopped." : period ? complete : "The limit is reached.";
      const hasPeriod = this.shown && quote && !signal.aborted;
      const surplus = hasPeriod ? describeSurplus(quote, inPeriod) : "";
      return `${ending}${surplus} ${await this.refund()}`;
    });
  }

  async stop() {
    if (this.running) this.running.abort();
    else await this.act("Asking the seller …", () => this.refund());
  }

  async refund() {
    this.stopButton.disabled = true;
    const { amount: rest, isReturned } = await this.client.refund(this.offer);
    if (rest === 0n) return "";
    return `The unused ${money(rest)} ${isReturned ? "have returned" : "return within 25 hours"}.`;
  }

  /** Saves the readings of the selected range of dates, or else all. */
  async save() {
    const period = this.period.dates.hidden ? undefined : this.period.read();
    const { readings } = await this.bought(period);
    const text = await (await library()).toCsv(readings);
    saveFile(`weft-${this.offer.slice(0, 8)}.csv`, new Blob([text], { type: "text/csv" }));
  }

  /**
   * @param {string} note
   * @param {() => Promise<string>} work
   */
  async act(note, work) {
    this.buyButton.disabled = true;
    this.draw();
    replace(this.message, note);
    const text = await work().catch((error) => this.explain(error));
    this.running = undefined;
    await Promise.allSettled([this.load(), this.onChange()]);
    this.buyButton.disabled = this.stopButton.disabled = false;
    replace(this.message, text);
  }

  /** @param {unknown} error */
  async explain(error) {
    const isMissing = error instanceof Error && "code" in error && error.code === "not_found";
    const isUnlisted = isMissing && await json(`/v1/market/offers/${this.offer}`)
      .then(() => false, (refusal) => refusal.status === 404);
    return isUnlisted ? unlistedNotice(this.offer) : sentence(error);
  }

  /** @param {string} note */
  addGap(note) {
    this.gaps.append(el("p", { class: "note" }, sentence(note)));
    if (this.gaps.childElementCount > LISTED) this.gaps.firstElementChild?.remove();
  }

  /** @param {Reading} reading */
  add(reading) {
    // A chunk of an earlier run can arrive again, at no cost.
    const isKnown = (/** @type {Reading} */ { chunk, place, time }) =>
      chunk === reading.chunk && place === reading.place && Number(time) === Number(reading.time);
    if (this.newest.some(isKnown)) return;
    replace(this.message, "Buying. Each reading is verified against the ledger.");
    if (reading.sensor) this.signed++;
    this.update({ count: this.count + 1, newest: [...this.newest.slice(1 - DRAWN), reading] });
  }

  /** @param {Partial<Purchase>} change */
  update(change) {
    if (this.isDrawn) requestAnimationFrame(() => this.draw());
    Object.assign(this, change, { isDrawn: false });
  }

  draw() {
    this.isDrawn = true;
    this.stopButton.hidden = !this.running && this.locked === 0n;
    this.stopButton.textContent = this.running ? "Stop" : `Take back ${amount(this.locked)}`;
    this.saveButton.hidden = this.count === 0;
    replace(this.totals, figure("spent", amount(this.spent), `${currencyName} spent`),
      figure("count", whole(this.count), this.shown ? "readings in the period" : "readings bought"),
      this.signed > 0 && figure("signed", whole(this.signed), "signed by the sensor"));
    const rows = this.newest.slice(-LISTED).reverse().map((reading) =>
      [moment(Number(reading.time)), untrusted(valuesOf(reading)),
        SIGNERS[reading.signature ?? "unsigned"]]);
    replace(this.readings, rows.length > 0 && [sparkline(this.newest, "Bought"),
      table("Bought readings", [["Time", ""], ["Values", "wide"], ["Signed by", ""]], rows)]);
  }
}

/** @type {(name: string, value: string, label: string) => HTMLElement} */
const figure = (name, value, label) =>
  el("span", { class: "figure" }, el("b", { class: name }, value), ` ${label}`);

/**
 * @param {Quote} quote
 * @param {number} inPeriod
 */
function describeSurplus({ readings, newReadings }, inPeriod) {
  if (newReadings === 0 || readings <= inPeriod) return "";
  return ` The ${whole(inPeriod)} readings of the period came in whole chunks with ` +
    `${whole(readings)} readings, of which you have paid for ${whole(newReadings)} now. ` +
    "You keep the others, and never pay for them again.";
}

/**
 * A running stream can grow between the quote and the click. A period costs only its own price.
 * @param {Quote | undefined} quote
 */
function suggestLimit(quote) {
  if (!quote?.price) return LIMIT_DEFAULT;
  return quote.supply === "finished" ? quote.price : quote.price + LIMIT_DEFAULT;
}

/** @param {Quote} stock */
function describeStock({ supply, earliest, latest }) {
  const day = (/** @type {Date} */ time) => time.toLocaleString("en-GB", { dateStyle: "medium" });
  if (supply === "loading") return "The seller is still publishing its file.";
  if (!earliest || !latest) return "The seller has no stored readings.";
  const kind = supply === "finished" ? "a finished file with readings" : "readings";
  return `The seller has ${kind} from ${day(earliest)} to ${day(latest)}.`;
}

/** @param {Quote} quote */
function describePrice({ readings, newReadings, prunedReadings, price }) {
  if (prunedReadings > 0) {
    return `Nobody can prove the first ${whole(prunedReadings)} readings. Select later days.`;
  }
  if (readings === 0) return "The seller has no readings in this period.";
  if (newReadings === 0) return "You have bought these readings already. They cost nothing.";
  const further = newReadings < readings ? "further " : "";
  const noun = newReadings === 1 ? "reading costs" : "readings cost";
  return `${whole(newReadings)} ${further}${noun} ${moneyWithValue(price)}.`;
}

/** @param {Reading} reading */
const valuesOf = ({ values, units, text }) => Object.entries(values).map(([name, value]) =>
  `${name} ${typeof value === "number" ? number(value) : value} ${
    Object.hasOwn(units, name) ? units[name] : ""}`.trim()).join(", ") || (text ?? "binary");

/**
 * @param {Client} client
 * @param {string} offer
 * @param {import("./offers.js").Offer | undefined} listed
 * @param {() => unknown} onChange
 */
export async function purchasePanel(client, offer, listed, onChange) {
  const purchase = new Purchase(client, offer, onChange);
  await purchase.load();
  if (listed) purchase.preset();
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (!purchase.buyButton.disabled) purchase.buy();
  };
  const element = panel("Buy", "paid directly to the seller", el("div", { class: "inside" },
    el("form", { class: "controls", onsubmit },
      listed && [...purchase.period.elements, el("label", {}, "Spend at most", purchase.limit),
        listed.profile?.sensor &&
          el("label", { class: "check" }, purchase.demand, "Only signed by the sensor"),
        purchase.buyButton],
      purchase.stopButton, purchase.saveButton),
    purchase.message, purchase.gaps, purchase.terms, purchase.totals, purchase.readings));
  return { element, end: () => purchase.running?.abort("left") };
}
