// Self-check of a report: the attached verifier computes the page from the attached proof.
//
// Invariant: no output of the verifier is shown, so the verifier cannot change the document.

/** @typedef {{memory: WebAssembly.Memory} & Record<string, (length?: number) => number>} Exports */

const SENTENCES = {
  running: "Checking this file against its proof ...",
  passed: "Self-check passed: this page matches its proof. Only the independent verification below"
    + " rules out a forgery.",
  failed: "Self-check FAILED: this file was changed or damaged. Do not rely on it.",
  unable: "The self-check cannot run here. Use the independent verification below.",
};

/** @type {(page: Document, selector: string) => string} */
const markup = (page, selector) =>
  Array.from(page.querySelectorAll(selector), (element) => element.outerHTML).join("");

/** @param {keyof SENTENCES} state */
function show(state) {
  const line = /** @type {HTMLElement} */ (document.getElementById("self-check"));
  line.className = state;
  line.textContent = SENTENCES[state];
}

async function matchesProof() {
  const shown = markup(document, "#style, main");
  const input = new TextEncoder().encode(markup(document, "script[type='text/plain']"));
  const code = atob(document.getElementById("verifier")?.textContent ?? "");
  const { instance } = await WebAssembly.instantiate(
    Uint8Array.from(code, (character) => character.charCodeAt(0)));
  const verifier = /** @type {Exports} */ (instance.exports);
  const inputAt = verifier.weft_input(4 + input.length);
  new DataView(verifier.memory.buffer).setUint32(inputAt, input.length, true);
  new Uint8Array(verifier.memory.buffer).set(input, inputAt + 4);
  const length = verifier.weft_self_check();
  const output = new Uint8Array(verifier.memory.buffer, verifier.weft_verdict(), length);
  const { proven } = JSON.parse(new TextDecoder().decode(output));
  return Boolean(proven)
    && markup(new DOMParser().parseFromString(proven, "text/html"), "#style, main") === shown;
}

show("running");
matchesProof().then((isSame) => show(isSame ? "passed" : "failed"), () => show("unable"));
