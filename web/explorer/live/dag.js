// The live view: the Tangle as it grows, what it does a second, and the same as a table.

import { Canvas } from "./canvas.js";
import { announce, choice, el, empty, facts, figure, panel, refresh, replace, table }
  from "../shared/dom.js";
import { access, isDenied, listen, often, status } from "../shared/node.js";
import { Overview } from "./overview.js";
import { Picture } from "./picture.js";
import { preview } from "./preview.js";
import { accountLink, age, commitLink, kind, moment, number, pill, span, streamLink, txLink, whole }
  from "../shared/words.js";

const STATUS_MS = 2000;
const LISTS_MS = 1000;
const RENEW_MS = 300;
const COMMITS_MAX = 6;
/** Stored transactions with which the graph begins. */
const RECENT = 100;

/** Shows the view, and tells how to end it. */
export function live(main, _path, _query, fail) {
  const picture = new Picture();
  const parts = frame();
  const canvas = new Canvas(parts.canvas, picture);
  replace(main, parts.all);
  const pause = hands(canvas, parts);
  const ends = [
    watch(picture, parts, fail),
    figures(parts.figures),
    parts.overview.follow(picture),
    draw(canvas),
    pause,
  ];
  return () => ends.forEach((end) => end());
}

/** All that is on the page. */
function frame() {
  const names = { rate: "New transactions", p50: "Commit latency, median",
    p99: "Commit latency, p99",
    commit: "Newest commit", tips: "Not yet approved (tips)" };
  const entries = Object.entries(names).map(([name, title]) => [name, figure(title)]);
  const figures = Object.fromEntries(entries);
  const canvas = el("canvas", {
    tabindex: 0, role: "application", "aria-label": "Graph of the newest transactions",
    "aria-describedby": "picture-help",
  });
  const sample = el("span", { class: "side" }, "Connecting …");
  const tools = el("div", { class: "row" });
  const none = empty("No transactions yet", "Post a reading, and it appears here: ",
    el("code", {}, "weft post hall/temp --data 21.4"));
  none.hidden = true;
  const stage = el("div", { class: "picture" }, canvas, none);
  const legend = [["tip", "newest, not yet approved by a later one"],
    ["waits", "not final yet"], ["done", "final"], ["lost", "without effect, or too old"],
    ["point", "commit: the validators made a group final"]];
  const shown = el(
    "section",
    { class: "panel graph", "aria-label": "Live picture" },
    el("header", {}, el("h2", {}, "Transaction graph"), sample),
    stage,
    el("div", { class: "inside" }, el("div", { class: "legend" }, legend.map(([name, text]) =>
      el("span", {}, el("i", { class: name }), text))),
    el("p", { class: "note" }, "Each dot is a transaction, with lines to the earlier ones that it"
      + " approves. Select a dot to see its content."), tools),
    el("p", { class: "hidden", id: "picture-help" }, "Arrow keys select a transaction, Enter"
      + " opens it, Escape clears the selection, space pauses. The table below has the same data."),
  );
  const commits = el("div", {});
  const overview = new Overview();
  const rows = el("div", {});
  const details = el("details", { class: "panel" }, el("summary", {}, "Table view"), rows);
  const all = [
    el("div", { class: "title" }, el("h1", {}, "Live"), el("p", { class: "lead" },
      "Transactions and readings as they arrive.")),
    el("div", { class: "columns" }, shown, overview.newest, overview.silent,
      panel("Newest commits", "empty commits are omitted", commits)),
    el("dl", { class: "figures" }, entries.map(([, { element }]) => element)),
    details,
  ];
  return { all, figures, canvas, sample, tools, stage, none, commits, overview, details, rows };
}

function watch(picture, parts, fail) {
  const { sample, none } = parts;
  const phone = innerWidth < 640;
  let endLists;
  const end = listen(`/v1/dag?rate=${phone ? 20 : 80}&recent=${RECENT}`, {
    beat: (beat) => {
      picture.take(beat);
      none.hidden = picture.vertices.size > 0;
      endLists ??= lists(picture, parts);
      const rates = picture.rates();
      if (rates) refresh(sample, said(rates, picture));
    },
  }, (stands) => {
    if (stands) return picture.clear();
    replace(sample, "Node unreachable; retrying …");
    // An event source does not tell the status of a refusal.
    access().catch((trouble) => isDenied(trouble) && fail(trouble));
  });
  return () => [end, endLists].forEach((end) => end?.());
}

/** How much of what happens is in the picture. */
function said({ attached, shown, missed }, picture) {
  if (missed > 0) return "Browser too slow: some events are missing";
  if (attached < 0.05) {
    const [newest] = picture.newest(1);
    return newest ? `Newest transaction: ${age(picture.now() - newest.at)}` : "Connected";
  }
  if (shown > attached * 0.98) return `Transactions per second: ${attached.toFixed(1)}`;
  return `A sample: ${whole(shown)} of ${whole(attached)} transactions per second`;
}

function figures({ rate, p50, p99, commit, tips }) {
  return often(STATUS_MS, async () => {
    const now = await status().catch(() => null);
    if (!now) return;
    const { pace } = now;
    rate.set(number(pace.attached_per_second), "per second");
    p50.set(pace.final_p50_ms === undefined ? "–" : whole(pace.final_p50_ms), "ms");
    p99.set(pace.final_p99_ms === undefined ? "–" : whole(pace.final_p99_ms), "ms");
    commit.set(whole(now.finality.committed));
    tips.set(whole(now.tips));
  });
}

/** The lists below the picture. */
function lists(picture, { commits, details, rows }) {
  return often(LISTS_MS, () => {
    const newest = picture.checkpoints.slice(-COMMITS_MAX).reverse();
    refresh(commits, newest.length ? table("Newest commits", [["Commit", ""],
      ["Transactions", "number"], ["Validator", "number"], ["Time", ""]],
    newest.map((checkpoint) => [commitLink(checkpoint.commit), whole(checkpoint.ordered),
      String(checkpoint.leader), moment(checkpoint.at)]))
      : empty("No commits with transactions", "A commit makes a group of transactions final."));
    if (details.open) {
      refresh(rows, table("Newest transactions", [["Transaction", ""], ["Kind", ""],
        ["Issuer", ""], ["Time", ""], ["State", ""]], picture.newest(20).map((vertex) => [
        txLink(vertex.id), kind(vertex.kind), accountLink(vertex.issuer), moment(vertex.at),
        state(vertex)])));
    }
  });
}

const stateOf = ({ state, tip }) => `${state} ${tip}`;

function state({ state, outcome, tip }) {
  if (state === "done") return pill("good", "final");
  if (state === "lost") return pill("bad", outcome.replaceAll("_", " "));
  return pill("", tip ? "newest" : "not final yet");
}

/** Draws as often as the screen shows; a page that is not seen is not drawn. */
function draw(canvas) {
  let frame;
  const round = () => {
    canvas.draw();
    frame = requestAnimationFrame(round);
  };
  round();
  const recolour = () => canvas.colour();
  document.addEventListener("theme", recolour);
  return () => {
    cancelAnimationFrame(frame);
    document.removeEventListener("theme", recolour);
  };
}

/** Pointer, keys and buttons. Returns how to let go of them. */
function hands(canvas, { canvas: element, tools, stage }) {
  const pause = el("button", { class: "button", type: "button", "aria-pressed": "false" }, "Pause");
  const toggle = () => {
    canvas.freeze(!canvas.isFrozen);
    pause.textContent = canvas.isFrozen ? "Resume" : "Pause";
    pause.setAttribute("aria-pressed", String(canvas.isFrozen));
  };
  pause.addEventListener("click", toggle);
  replace(tools, choice("Layout", ["By account", "Scattered"], "By account", (name) => {
    canvas.layout = name;
  }), pause);
  let card;
  const renew = (vertex) => {
    card?.remove();
    card = detail(vertex, () => {
      select(null);
      element.focus();
    });
    card.dataset.state = stateOf(vertex);
    stage.append(card);
  };
  const select = (vertex) => {
    card?.remove();
    card = undefined;
    canvas.selected = vertex ?? null;
    if (!vertex) return;
    renew(vertex);
    card.scrollIntoView({ block: "nearest", behavior: "instant" });
    announce(`${kind(vertex.kind)} of ${vertex.issuer.slice(-6)}, ${state(vertex).textContent}`);
  };
  // What is selected goes on, and leaves with the picture.
  const timer = setInterval(() => {
    const chosen = canvas.selected;
    if (!chosen) return;
    if (!canvas.shown.vertices.has(chosen.number)) select(null);
    else if (card && card.dataset.state !== stateOf(chosen)) renew(chosen);
  }, RENEW_MS);
  const spot = (event) => {
    const box = element.getBoundingClientRect();
    return canvas.at(event.clientX - box.left, event.clientY - box.top);
  };
  element.addEventListener("pointermove", (event) => {
    const { vertex, checkpoint } = spot(event);
    canvas.hovered = vertex ?? null;
    element.style.cursor = vertex || checkpoint ? "pointer" : "default";
  });
  element.addEventListener("pointerleave", () => (canvas.hovered = null));
  element.addEventListener("click", (event) => {
    const { vertex, checkpoint } = spot(event);
    if (checkpoint) location.hash = `/commit/${checkpoint.commit}`;
    else select(vertex);
  });
  element.addEventListener("keydown", (event) => {
    const act = {
      Enter: () => canvas.selected && (location.hash = `/tx/${canvas.selected.id}`),
      Escape: () => select(null),
      " ": toggle,
    }[event.key] ?? (event.key.startsWith("Arrow") && (() => select(canvas.next(event.key))));
    if (!act) return;
    event.preventDefault();
    act();
  });
  return () => clearInterval(timer);
}

/** What is known of one vertex; the rest is on its own page. */
function detail(vertex, close) {
  const took = vertex.settled ? span(Math.max(0, vertex.settled - vertex.at)) : null;
  const content = el("div", {}, "Loading …");
  preview(vertex).then((loaded) => replace(content, loaded));
  return el(
    "div",
    { class: "card", role: "group", "aria-label": "Selected transaction" },
    el("button", { class: "close", type: "button", "aria-label": "Close", onclick: close }, "×"),
    el("div", { class: "row" }, el("strong", {}, kind(vertex.kind)), state(vertex)),
    content,
    facts([
      vertex.stream !== undefined && ["Stream", streamLink(vertex.stream, vertex.issuer)],
      ["Issuer", accountLink(vertex.issuer)],
      ["Time", moment(vertex.at)],
      took && ["Final after", `about ${took}`],
      ["Id", txLink(vertex.id, 12, 8)],
    ]),
    el("a", { class: "button", href: `#/tx/${vertex.id}` }, "Details and proof"),
  );
}
