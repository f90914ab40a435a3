// How this node and its network are: pace, checks, peers.

import { Chart } from "../charts/chart.js";
import { el, empty, facts, figure, panel, refresh, replace, table } from "../shared/dom.js";
import { isDenied, often, peers, readiness, status, statusHistory } from "../shared/node.js";
import { retentionFacts } from "./retention.js";
import { bytes, epochLink, number, pill, short, span, whole } from "../shared/words.js";

const BEAT_MS = 2000;
/** The newest interval is drawn from this length on; a shorter one gives an erratic rate. */
const INTERVAL_MIN_MS = 3000;

/** Shows the view, and tells how to end it. */
export function network(main, _path, _query, fail) {
  const parts = frame();
  replace(main, parts.all);
  return often(BEAT_MS, async () => {
    const asked = [status(), readiness(), peers(), statusHistory()];
    const [now, ready, all, history] = await Promise.all(asked).catch((trouble) => {
      if (isDenied(trouble)) fail(trouble);
      return [];
    });
    if (!now) {
      replace(parts.verdict, pill("bad", "node unreachable"));
      return;
    }
    replace(parts.verdict, ready.ready ? pill("good", "ready") : pill("bad", "not ready"));
    figures(parts, now);
    draw(parts, history.samples);
    refresh(parts.checks, checks(ready.checks));
    refresh(parts.peers, who(all.peers));
    refresh(parts.node, about(now));
    refresh(parts.retention, retentionFacts(now.retention));
  });
}

function frame() {
  const names = ["Throughput", "Commit latency, median", "Commit latency, p99", "Newest commit",
    "Peers", "Not final yet"];
  const figures = names.map(figure);
  const verdict = el("span", {});
  const [rates, times] = [0, 1].map(() => new Chart({ height: 180, floor: 0 }));
  const idle = empty("No measurement", "No transaction became final in this period.");
  idle.hidden = true;
  const inside = (...children) => el("div", { class: "inside" }, children);
  const [checks, node, retention, peers] = [inside(), inside(), inside(), el("div", {})];
  const all = [
    el("div", { class: "title" }, el("h1", {}, "Network"), verdict),
    el("div", { class: "columns" },
      panel("Throughput", "final transactions, last hour", inside(rates.element)),
      panel("Commit latency", "time until final (p99), last hour", inside(times.element, idle))),
    el("dl", { class: "figures" }, figures.map(({ element }) => element)),
    panel("Health", "checks of /readyz", checks),
    panel("Peers", null, peers),
    el("div", { class: "columns" }, panel("This node", null, node),
      panel("Retention", "how long this node keeps readings", retention)),
  ];
  return { all, figures, verdict, rates, times, idle, checks, peers, node, retention };
}

function figures({ figures: [ordered, p50, p99, commit, peers, waiting] }, now) {
  const { pace, finality } = now;
  const ms = (figure, value) => figure.set(value === undefined ? "–" : whole(value), "ms");
  ordered.set(number(pace.ordered_per_second), "tx/s");
  ms(p50, pace.final_p50_ms);
  ms(p99, pace.final_p99_ms);
  commit.set(whole(finality.committed));
  peers.set(whole(now.peers));
  waiting.set(whole(finality.unordered));
}

function draw({ rates, times, idle }, samples) {
  const point = (time, value, unit) =>
    ({ time: time - (time % 1000), value, text: `${number(value)} ${unit}` });
  const long = samples.filter(({ duration_ms }) => duration_ms >= INTERVAL_MIN_MS);
  rates.show(long.map(({ time, ordered, duration_ms }) =>
    point(time, (ordered * 1000) / duration_ms, "tx/s")), "Final transactions per second");
  const measured = samples.filter(({ final_p99_ms }) => final_p99_ms !== undefined);
  times.show(measured.map(({ time, final_p99_ms }) => point(time, final_p99_ms, "ms")),
    "Commit latency, 99th percentile");
  idle.hidden = measured.length > 0;
}

function checks(list) {
  return el("ul", { class: "checks" }, list.map(({ name, ok, detail }) =>
    el("li", { class: ok ? null : "bad" },
      el("span", { class: "mark", "aria-hidden": true }, ok ? "✓" : "✗"),
      el("span", {}, name, el("span", { class: "hidden" }, ok ? " passed: " : " failed: ")),
      el("span", { class: "detail" }, detail))));
}

const SCORE = "1,000 without faults; at 0, this node disconnects the peer";
const GOSSIP = "full: gets new transactions at once; announcements: gets their ids, and asks for"
  + " those that it lacks";

function who(list) {
  if (!list.length) {
    return empty("No peers", "The node has no configured peers, or cannot reach them.");
  }
  return table("Peers", [["Node", ""], ["Address", ""], ["Dialled by", ""],
    ["Round trip", "number"], ["Sent", "number"], ["Received", "number"],
    ["Score", "number", SCORE],
    ["Gossip", "", GOSSIP]],
  list.map((peer) => [
    el("code", { title: peer.id }, short(peer.id)), peer.address ?? peer.remote,
    peer.direction === "in" ? "peer" : "this node", `${number(peer.rtt_ms)} ms`,
    bytes(peer.sent_bytes), bytes(peer.received_bytes), whole(peer.score),
    peer.eager ? "full" : "announcements"]));
}

function about(now) {
  const { finality, live } = now;
  return facts([
    ["Node", el("code", {}, now.node)],
    ["Genesis", el("code", {}, now.genesis)],
    ["Version", now.version],
    ["Uptime", span(now.uptime_ms)],
    ["Validator", [finality.signing, " in ", epochLink(finality.epoch)]],
    ["Provable", `up to commit ${whole(finality.certified)}`],
    ["Oldest commit", whole(finality.lowest)],
    ["Transactions", `${whole(now.position)} received, ${whole(live.count)} in memory`
      + ` (${bytes(live.bytes)}), ${whole(now.tips)} not yet approved (tips)`],
  ]);
}
