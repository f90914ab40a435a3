// Page of a link: the newest value of each series. The secret stays in the fragment of the URL.

const REFRESH_MS = 15_000;

/**
 * @typedef {object} Series
 * @property {string} stream
 * @property {string} field
 * @property {Record<string, string>} [tags]
 * @property {string | null} [unit]
 * @property {{ last: number, last_time: number }[]} intervals
 */

/** @param {string} path */
async function get(path) {
  const headers = { authorization: `Bearer ${location.hash.slice(1)}` };
  const response = await fetch(`guest/${path}`, { headers });
  const answer = await response.json();
  if (!response.ok) throw new Error([answer.detail, answer.next].filter(Boolean).join("; "));
  return answer;
}

/** @param {number} ms */
function age(ms) {
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 1) return "less than a minute ago";
  if (minutes < 120) return `${minutes} min ago`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ago` : `${Math.floor(hours / 24)} days ago`;
}

/**
 * @param {Series} series
 * @param {number} now The time of the site, because the clock of a guest can be wrong.
 */
function items({ stream, field, tags, unit, intervals }, now) {
  const named = stream.endsWith(`/${field}`) ? [stream] : [stream, field];
  const name = [...named, ...Object.values(tags ?? {})].join(" ");
  return intervals.map(({ last, last_time: time }) => {
    const item = document.createElement("li");
    item.textContent = `${name}: ${[last, unit ?? ""].join(" ").trim()}, ${age(now - time)}`;
    return item;
  });
}

/**
 * @param {string} selector
 * @param {(Node | string)[]} content
 */
function show(selector, ...content) {
  document.querySelector(selector)?.replaceChildren(...content);
}

async function refresh() {
  try {
    const share = await get("share");
    const all = [];
    const query = new URLSearchParams({ stream: `${share.device}/*` });
    for (;;) {
      const page = await get(`series?${query}`);
      for (const series of page.series) all.push(...items(series, share.now));
      if (!page.next) break;
      query.set("after", page.next);
    }
    const end = share.until ? ` The link ends on ${new Date(share.until).toLocaleString()}.` : "";
    const state = all.length > 0 ? "These are the newest numbers." : "No numbers have arrived yet.";
    show("h1", `${share.device} at ${share.site}`);
    show("ul", ...all);
    show("p", `${state} New readings take a minute or two. The site records the access.${end}`);
  } catch (error) {
    show("ul");
    show("p", `No values: ${error instanceof Error ? error.message : error}.`);
  }
  setTimeout(refresh, REFRESH_MS);
}

refresh();
