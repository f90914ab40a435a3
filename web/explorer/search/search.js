// The search field. The form of a text selects its view; names and short ids go to matches.js.

import { announce } from "../shared/dom.js";
import { addressOf } from "../shared/names.js";
import { agreement, body, isDenied, transaction, Trouble } from "../shared/node.js";

/** Where a text leads, without the leading `#`. */
export async function place(text) {
  const query = text.trim();
  const bare = query.toLowerCase();
  if (/^[0-9a-f]{64}$/.test(bare)) return `/${await which(bare)}/${bare}`;
  if (/^t?weft1[0-9a-z]{20,}$/.test(bare)) return `/account/${bare}`;
  if (/^(#[0-9,]+|\d+(,\d{3})+)$/.test(query)) return `/commit/${query.replace(/[#,]/g, "")}`;
  if (addressOf(query)) return `/account/${addressOf(query)}`;
  if (query.includes("*")) return `/streams?filter=${encodeURIComponent(query)}`;
  return `/search/${encodeURIComponent(query)}`;
}

async function which(id) {
  // An agreement has the id of the body that proposed it.
  for (const [view, find] of [["tx", transaction], ["agreement", agreement], ["body", body]]) {
    try {
      await find(id);
      return view;
    } catch (trouble) {
      if (isDenied(trouble)) break;
      if (!(trouble instanceof Trouble) || trouble.status !== 404) throw trouble;
    }
  }
  // The view says that it is not here, and why.
  return "tx";
}

/** Makes the search form work. */
export function search(form) {
  const field = form.elements.query;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (!field.value.trim()) return;
    try {
      location.hash = await place(field.value);
      field.value = "";
      field.blur();
    } catch (trouble) {
      announce(trouble.message);
      field.setCustomValidity(trouble.message);
      field.reportValidity();
    }
  });
  field.addEventListener("input", () => field.setCustomValidity(""));
  document.addEventListener("keydown", (event) => {
    const typing = event.target.closest?.("input, textarea, select");
    if (event.key === "/" && !typing && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      field.focus();
    }
  });
}
