// One commit: who led to it, and what it ordered, with outcomes.

import { el, facts, panel, replace, table } from "../shared/dom.js";
import { commit as find } from "../shared/node.js";
import { ago, bodyLink, epochLink, pill, txLink, whole } from "../shared/words.js";

const SHOWN_FIRST = 100;

/** Shows the view. */
export async function commit(main, text) {
  const found = await find(text || "latest");
  const { index, leaves, certified } = found;
  const list = el("div", {});
  const more = el("button", { class: "button", type: "button" }, "Show all");
  const fill = (count) => {
    replace(list, table("Transactions of this commit", [["Index", "number"], ["Transaction", ""],
      ["Body", ""], ["Outcome", "wide"]], leaves.slice(0, count).map((leaf, place) => [
      whole(place), txLink(leaf.id, 12, 8), bodyLink(leaf.body, 12, 8),
      leaf.outcome.code === "applied" ? pill("good", "applied") : pill("bad", leaf.outcome.detail),
    ])));
    more.hidden = leaves.length <= count;
  };
  more.addEventListener("click", () => fill(leaves.length));
  fill(SHOWN_FIRST);
  replace(
    main,
    el("div", { class: "title" }, el("h1", {}, `Commit ${whole(index)}`),
      certified ? pill("good", "provable", "signed by a quorum of validators")
        : pill("", "final, waiting for the validators' signatures")),
    el("nav", { class: "row", "aria-label": "Other commits" },
      index > 1 && el("a", { class: "button", href: `#/commit/${index - 1}` }, "← Previous"),
      el("a", { class: "button", href: `#/commit/${index + 1}` }, "Next →")),
    panel("Details", null, el("div", { class: "inside" }, facts([
      ["Id", el("code", {}, found.id)],
      ["Previous commit", el("code", {}, found.previous)],
      ["Time of the commit", ago(found.time)],
      ["Leader", [`validator ${found.leader} of `, epochLink(found.epoch),
        `, round ${whole(found.round)}`]],
      found.state_root && ["State root", el("code", {}, found.state_root)],
      ["Transactions", whole(leaves.length)],
    ]))),
    leaves.length ? panel("Transactions", null, list, el("div", { class: "inside" }, more))
      : el("p", { class: "notice" }, "This commit contains no transactions."),
  );
  if (!more.isConnected || more.hidden) more.parentElement?.remove();
}
