// Layout checks that run in the page: overlapping text, cut text and contrast (WCAG 2 level AA).
//
// The checks cover text of HTML, SVG, form fields and the canvas. Left out on purpose: disabled
// controls (exempt in WCAG), text for screen readers, messages that float above the page, the page
// behind a dialog, and text that its box scrolls vertically.

/** @typedef {{text: string, element: Element, box: DOMRect, colour: string}} TextLine */

/** Tolerance for rounding, in pixels. */
const TOLERANCE = 1.5;
const CONTRAST_MIN = 4.5;

const pen = /** @type {OffscreenCanvasRenderingContext2D} */ (
  new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true }));

/** Returns one line per fault. The page must be scrolled to its top. */
export async function findFaults() {
  const lines = [...await canvasLines(), ...documentLines(), ...fieldLines()];
  const faults = lines.flatMap((line, index) => [
    ...lines.slice(index + 1).filter((other) => intersect(line.box, other.box))
      .map((other) => `overlap: "${line.text}" and "${other.text}"`),
    !line.element.closest(":modal") && coversCurve(line)
      ? `overlap: "${line.text}" and the curve` : "",
    isCut(line) ? `cut: "${line.text}"` : "",
    contrast(line) < CONTRAST_MIN ? `contrast: "${line.text}" ${contrast(line).toFixed(2)}` : "",
  ]);
  return [...new Set(faults.filter((fault) => fault))];
}

/** @param {Element} element */
const isChecked = (element) => element.checkVisibility({ visibilityProperty: true })
  && !element.closest(".hidden, .skip, :disabled, #announce, body:has(:modal) > :not(:modal)");

/** @returns {Generator<TextLine>} */
function* documentLines() {
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const [text, element] = [node.textContent?.trim(), node.parentElement];
    if (!text || !element || !isChecked(element)) continue;
    const { color, fill } = getComputedStyle(element);
    const holder = element.closest(".log") ?? element;
    const scrolls = getComputedStyle(holder).overflowY === "auto";
    const end = scrolls ? holder.getBoundingClientRect().bottom : Infinity;
    const colour = element instanceof SVGElement ? fill : color;
    const range = new Range();
    range.selectNode(node);
    for (const box of range.getClientRects()) {
      if (box.bottom <= end) yield { text, element, box, colour };
    }
  }
}

/** @returns {TextLine[]} */
function fieldLines() {
  const fields = [...document.querySelectorAll("input")].filter(isChecked)
    .filter(({ type }) => type !== "checkbox");
  return fields.map((element) => {
    const text = element.value || element.placeholder;
    const { fontSize, fontFamily, paddingLeft } = getComputedStyle(element);
    pen.font = `${fontSize} ${fontFamily}`;
    const { x, y, height } = element.getBoundingClientRect();
    const box = new DOMRect(x + parseFloat(paddingLeft), y, pen.measureText(text).width, height);
    const colour = getComputedStyle(element, element.value ? null : "::placeholder").color;
    return { text, element, box, colour };
  });
}

/** Records the text of one frame. */
async function canvasLines() {
  const element = document.querySelector("canvas");
  const context = element?.getContext("2d");
  /** @type {TextLine[]} */
  const lines = [];
  if (!element || !context) return lines;
  const { fillText } = context;
  context.fillText = (text, x, y) => {
    const [size, origin] = [context.measureText(text), element.getBoundingClientRect()];
    const [left, ascent] = [size.actualBoundingBoxLeft, size.actualBoundingBoxAscent];
    const box = new DOMRect(origin.x + x - left, origin.y + y - ascent, size.width,
      ascent + size.actualBoundingBoxDescent);
    lines.push({ text, element, box, colour: String(context.fillStyle) });
    fillText.call(context, text, x, y);
  };
  await new Promise(requestAnimationFrame);
  context.fillText = fillText;
  return lines;
}

/**
 * @param {DOMRect} a
 * @param {DOMRect} b
 */
const intersect = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > TOLERANCE
  && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > TOLERANCE;

/** @param {TextLine} line */
const coversCurve = ({ box }) => [...document.querySelectorAll(".chart .line")]
  .some((curve) => intersect(box, curve.getBoundingClientRect()));

/** The box of an element. That of a long dialog has all that scrolling shows. */
function reachOf(/** @type {Element} */ element) {
  const box = element.getBoundingClientRect();
  if (!element.matches(":modal") || getComputedStyle(element).overflowY !== "auto") return box;
  return new DOMRect(box.x, box.y - element.scrollTop, box.width, element.scrollHeight);
}

/**
 * Whether text leaves the screen, its panel, or an element that clips.
 * @param {TextLine} line
 */
function isCut({ element, box }) {
  return ancestors(element).some((ancestor) => {
    const clips = getComputedStyle(ancestor).overflowX !== "visible";
    if (!clips && !ancestor.matches("html, .panel, .card")) return false;
    const { left, right, top, bottom } = reachOf(ancestor);
    const outside = [left - box.left, box.right - right, top - box.top, box.bottom - bottom];
    return Math.max(...outside) > TOLERANCE;
  });
}

/**
 * The element and its ancestors, the root first.
 * @param {Element | null} element
 * @returns {Element[]}
 */
const ancestors = (element) => (element ? [...ancestors(element.parentElement), element] : []);

/**
 * Paints the backgrounds and the text colour on one pixel, so that the browser blends them.
 * @param {TextLine} line
 */
function contrast({ element, colour }) {
  /** @param {string} fill */
  const paint = (fill) => {
    pen.fillStyle = fill;
    pen.fillRect(0, 0, 1, 1);
  };
  pen.globalAlpha = 1;
  paint("white");
  for (const ancestor of ancestors(element)) {
    const { backgroundColor, opacity } = getComputedStyle(ancestor);
    pen.globalAlpha *= Number(opacity);
    paint(backgroundColor);
  }
  const behind = luminance();
  paint(colour);
  const ratio = (luminance() + 0.05) / (behind + 0.05);
  return Math.max(ratio, 1 / ratio);
}

/** Relative luminance of the pixel, as WCAG 2 defines it. */
function luminance() {
  const [red, green, blue] = [...pen.getImageData(0, 0, 1, 1).data].map((byte) => byte / 255)
    .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}
