// Page of an agreement: state, texts of its module and time line, all verified in this browser.

import { Alerts } from "./alerts.js";
import { el, empty, facts, panel, refresh, replace } from "../shared/dom.js";
import { saveFile } from "../shared/download.js";
import { Follower } from "./follower.js";
import { memberPanels, partyPanels } from "./members.js";
import { agreement as fetchAgreement, isDenied, often, Trouble } from "../shared/node.js";
import { outcome } from "./outcome.js";
import { partyRole, sourceText, titleOf } from "./template.js";
import { moduleText, Timeline } from "./timeline.js";
import { freshness, trustPanel } from "../verify/trust.js";
import { amount, bodyLink, commitLink, epochLink, moment, whole } from "../shared/words.js";
// Indirect imports. Each level of imports that the browser must discover costs a round trip.
import "../charts/axes.js";
import "../shared/bytes.js";
import "../charts/chart.js";
import "./course.js";
import "./module.js";
import "./replay.js";
import "../verify/verifier.js";
import "../verify/wasm.js";

/** @import { Finding } from "./follower.js" */
/** @import { Named } from "./template.js" */
/** @typedef {Named & {steps: number, sources: {selector?: string}[]}} Stated by the node */

const REFRESH_MS = 2000;
/** Lines of a text of the module; further lines are joined to the last one. */
const LINES_MAX = 64;

/**
 * @param {HTMLElement} main
 * @param {string} text the id
 * @param {URLSearchParams} _query
 * @param {(error: unknown) => void} fail
 */
export function agreement(main, text, _query, fail) {
  const id = text.trim().toLowerCase();
  if (!/^[0-9a-f]{64}$/.test(id)) throw new Error("The id of an agreement has 64 hex digits.");
  const content = el("div", { class: "view" });
  const file = el("input", { type: "file", onchange: () => start() });
  let stop = () => {};
  const start = () => {
    stop();
    stop = follow(new AgreementView(content, id, start), id, file.files[0], fail);
  };
  replace(main, content, trustPanel(file, `weft verify ${fileName(id)} --committee FILE`));
  start();
  return () => stop();
}

/** @param {string} id */
const fileName = (id) => `${id.slice(0, 12)}.agreement`;

/**
 * Updates the view until the agreement ends, a proof is invalid, or the result is called.
 * @param {AgreementView} view
 * @param {string} id
 * @param {File | undefined} committee
 * @param {(error: unknown) => void} fail
 */
function follow(view, id, committee, fail) {
  const follower = new Follower(id, committee);
  let isStopped = false;
  /** @type {Stated | undefined} */
  let stated;
  const stop = () => {
    isStopped = true;
    follower.stop();
    stopPolling();
  };
  const stopPolling = often(REFRESH_MS, async () => {
    const request = stated ?? fetchAgreement(id).catch(() => undefined);
    const found = await follower.update((done, all) => {
      if (!isStopped) view.showProgress(done, all);
    }).catch((/** @type {Error} */ error) => error);
    stated = await request;
    if (isStopped) return;
    if (found instanceof Trouble) return isDenied(found) ? fail(found) : view.showTrouble(found);
    if (found instanceof Error || found.proven.agreement.status === "ended") stop();
    if (found instanceof Error) return view.showFailure(found);
    // A statement moves the period of the template.
    if (stated && stated.steps < found.proven.agreement.steps) {
      stated = await fetchAgreement(id).catch(() => stated);
    }
    /** @type {import("./replay.js").Agreement["sources"]} */
    const sources = found.proven.agreement.sources.map(([account, stream], index) =>
      [account, stream, stated?.sources[index]?.selector ?? stream]);
    const agreement = { ...found.proven.agreement, sources, template: stated?.template };
    view.show({ ...found, proven: { ...found.proven, agreement } });
  });
  return stop;
}

class AgreementView {
  #title = el("div", { class: "title" }, el("h1", {}, "Agreement"));
  #outcome = el("div", { class: "view" });
  #alerts = new Alerts();
  #status = el("div", { class: "view" }, el("p", { class: "note" }, "Verifying the state …"));
  #texts = el("div", { class: "view" });
  #parties = el("div", { class: "view" });
  #timeline = new Timeline();
  #details = el("div", { class: "view" });
  /** @type {Finding | undefined} */
  #shown;
  #root;
  #id;
  #restart;

  /**
   * @param {HTMLElement} root
   * @param {string} id
   * @param {() => void} restart
   */
  constructor(root, id, restart) {
    this.#root = root;
    this.#id = id;
    this.#restart = restart;
    replace(root, this.#title, this.#outcome, this.#alerts.element, this.#status,
      this.#timeline.readings, this.#texts, this.#parties, this.#timeline.steps, this.#details);
  }

  /** @param {Finding} finding */
  show(finding) {
    const { agreement } = finding.proven;
    refresh(this.#status, verification(finding));
    this.#alerts.show(agreement, finding.summary);
    const isUnchanged = agreement.steps === this.#shown?.proven.agreement.steps
      && agreement.template === this.#shown.proven.agreement.template
      && !finding.summary === !this.#shown.summary;
    this.#shown = finding;
    if (isUnchanged) return;
    refresh(this.#title, el("h1", {}, titleOf(agreement)), el("p", { class: "lead" },
      agreement.sources.map(([, , definition]) => `${sourceText(definition)} · `),
      el("code", {}, this.#id.slice(0, 8))));
    refresh(this.#outcome, outcome(finding));
    refresh(this.#texts, textPanels(finding));
    // The browser draws the first screen before it builds the other panels.
    requestAnimationFrame(() => setTimeout(() => {
      if (this.#shown) this.#showDetails(this.#shown);
    }));
  }

  /** @param {Finding} finding */
  #showDetails(finding) {
    const { proven: { agreement }, summary } = finding;
    refresh(this.#parties, partyPanels(agreement, summary));
    this.#timeline.show(agreement, summary);
    refresh(this.#details, memberPanels(agreement), this.#ledgerPanel(finding));
  }

  /**
   * @param {number} done
   * @param {number} all
   */
  showProgress(done, all) {
    refresh(this.#status, el("p", { class: "notice" },
      `Verifying step ${whole(done)} of ${whole(all)} …`));
  }

  /** @param {Trouble} trouble an error of a request, which the page repeats */
  showTrouble({ status, message }) {
    const time = this.#shown?.proven.time;
    refresh(this.#status, status === 404 && !time ? empty("No agreement", message)
      : el("p", { class: "notice bad", role: "alert" },
        time ? `The page shows the state of ${moment(time)}` : "The state is not verified",
        `, and tries again. Cause: ${message}`));
  }

  /** @param {Error} error */
  showFailure(error) {
    replace(this.#root, el("h1", {}, "Agreement"),
      el("div", { class: "verdict bad", role: "alert" },
        el("h3", {}, "✗ The agreement is not verified"),
        el("p", {}, `Cause: ${error.message}`),
        el("p", {}, "If the error stays, open the page at another node."),
        el("div", {}, el("button", { class: "button", type: "button", onclick: this.#restart },
          "Verify again"))));
  }

  /** @param {Finding} finding */
  #ledgerPanel({ proven, summary, file }) {
    const { status, module, template, deadline, start, end, until, timer, bond } = proven.agreement;
    const save = () => this.#shown?.file && saveFile(fileName(this.#id), this.#shown.file);
    return panel("On the ledger", null, el("div", { class: "inside" }, facts([
      ["Agreement", bodyLink(this.#id, 16, 12)],
      ["Module", el("code", {}, module), template
        && `The node states that this is the template ${template.name}, and its roles and limits.`],
      status === "proposed" && ["Accept by", moment(deadline)],
      start !== null && ["Started", moment(start)],
      timer !== null && ["Next timer", moment(timer)],
      status === "ended" ? ["Ended", moment(end), `On the ledger until ${moment(until)}.`]
        : ["Latest end", moment(end), "All remaining deposits return then."],
      ["Bond", amount(bond),
        `Returns to ${partyRole(proven.agreement, 0)}, 30 days after the end.`],
      ["Genesis", el("code", {}, proven.genesis), proven.label],
    ]), file && el("div", {},
      el("button", { class: "button", type: "button", onclick: save }, "Download proof")),
    summary && !file && el("p", { class: "note" }, "The proof is too large for this page; use ",
      el("code", {}, `weft agree save ${this.#id} FILE`), ".")));
  }
}

/** @param {Finding} finding */
function verification({ proven: { agreement, time, commit, epoch }, summary, calls }) {
  // The result of an ended agreement never changes, so its age does not matter.
  const state = agreement.status !== "ended" ? freshness(time, "agreement")
    : el("div", { class: "verdict good" },
      el("p", {}, "✓ Final state, verified in this page against the committee"));
  return el("div", { class: "stack checked" }, state, summary
    ? el("p", { class: "note" }, `All ${whole(agreement.steps)} steps up to commit `,
      commitLink(commit), " of ", epochLink(epoch), " are verified. Your browser reran the"
      + ` agreement and got the same result (calls: ${whole(calls)}).`)
    : el("p", { class: "notice bad" }, "This node lacks early steps of the agreement: it has pruned"
      + " them, or started from a snapshot. Time line and proof file need all"
      + ` ${whole(agreement.steps)} steps. Open the page at an archive node.`));
}

/** @param {Finding} finding */
function textPanels({ proven: { agreement: { status, start } }, texts, summary }) {
  const isEnded = status === "ended";
  const hasState = start !== null && (!isEnded || summary);
  return el("div", { class: hasState ? "columns" : "view" },
    (!isEnded || summary) && textPanel("Terms", texts.terms),
    hasState && textPanel(isEnded ? "State before the last step" : "State", texts.state));
}

/**
 * Shows lines of text. A tab or several spaces separate a condition or a name from its value.
 * @param {string} heading
 * @param {string | null} text
 */
function textPanel(heading, text) {
  const all = (text ?? "").split(/\r?\n/).filter((line) => line.trim());
  const lines = [...all.slice(0, LINES_MAX), all.slice(LINES_MAX).join("; ")].filter(Boolean);
  const item = (/** @type {string} */ line) => {
    const [name, ...values] = line.trim().split(/\s{2,}|\t/).map(moduleText);
    return el("li", {}, name, values.map((value) => el("b", {}, value)));
  };
  return panel(heading, "text of the module", el("div", { class: "inside" }, lines.length
    ? el("ul", { class: "lines" }, lines.map(item))
    : el("p", { class: "note" }, "The module gives no text.")));
}
