// Draws the picture on a canvas and says what lies where. The newest vertex is at the right
// end; a vertex is a dot, its parents are to its left. A few passes, one per colour: thousands of
// vertices stay far below the time of a frame.

import { Lanes } from "./lanes.js";
import { nameOf } from "../shared/names.js";
import { STATES } from "./picture.js";
import { Viewport } from "./viewport.js";
import { age } from "../shared/words.js";

const STRIP = 34;
/** Left of the lanes, for their names: on a wide and on a narrow screen. */
const LABELS = 140;
const LABELS_NARROW = 84;
/** Least distance between two times. */
const TIMES = 90;
/** Below the lanes, for the times. */
const FOOT = 36;
/** Distance left of the picture up to which a parent still gets an edge. */
const EDGE_REACH = 60;
/** Distance between vertices below which they spread over their lane. */
const CROWDED = 12;
/** Greatest height of the arc between two vertices on one line. */
const ARC_MAX = 36;
const FLASH_MS = 500;

const calm = matchMedia("(prefers-reduced-motion: reduce)");

/** A canvas that shows a picture. */
export class Canvas {
  layout = "By account";
  selected = null;
  hovered = null;
  #lanes = new Lanes();
  #viewport = new Viewport();
  #frozen = null;

  constructor(canvas, picture) {
    this.canvas = canvas;
    this.picture = picture;
    this.colour();
  }

  /** Reads the colours of the page. */
  colour() {
    const probe = document.createElement("span");
    document.body.append(probe);
    const read = (name) => {
      probe.style.color = `var(--${name})`;
      return getComputedStyle(probe).color;
    };
    const [ink, muted, line, accent, wrong, raised] =
      ["ink", "muted", "line", "accent", "wrong", "raised"].map(read);
    probe.remove();
    this.ink = { ink, muted, line, raised, waits: muted, done: accent, lost: wrong };
  }

  freeze(frozen) {
    const { vertices, checkpoints } = this.picture;
    this.#frozen = frozen ? { vertices: new Map(vertices), checkpoints: [...checkpoints] } : null;
  }

  get isFrozen() {
    return this.#frozen !== null;
  }

  /** The vertices and checkpoints that are drawn. */
  get shown() {
    return this.#frozen ?? this.picture;
  }

  /** Takes over the size of the element. */
  #size() {
    const { clientWidth: width, clientHeight: height } = this.canvas;
    const ratio = Math.min(devicePixelRatio || 1, 2);
    const [wide, high] = [Math.round(width * ratio), Math.round(height * ratio)];
    if (this.canvas.width !== wide || this.canvas.height !== high) {
      this.canvas.width = wide;
      this.canvas.height = high;
      this.#lanes.resize(Math.max(3, Math.min(12, Math.floor((height - STRIP) / 40))));
    }
    this.left = width < 560 ? LABELS_NARROW : LABELS;
    this.right = 24;
    Object.assign(this, { width, height, ratio });
  }

  x(slot) {
    const room = this.width - this.left - this.right;
    const { end, count } = this.#viewport;
    return this.width - this.right - ((end - slot) / count) * room;
  }

  #y(vertex) {
    const room = this.height - STRIP - FOOT;
    if (this.layout === "Scattered") return STRIP + 8 + scatter(vertex.number) * room;
    const high = room / this.#lanes.count;
    // Only crowded vertices leave their line: a scattered chain looks like a curve of values.
    const spread = Math.max(0, Math.min(0.6, 1 - (this.x(1) - this.x(0)) / CROWDED));
    return STRIP + 8 + (vertex.lane + 0.5 + (scatter(vertex.number) - 0.5) * spread) * high;
  }

  /** Draws everything as it is now. */
  draw() {
    this.#size();
    if (!this.width) return;
    if (!this.isFrozen) {
      const { slot: newest, vertices: { size: known } } = this.picture;
      const perSecond = this.picture.rates()?.shown ?? 0;
      this.#viewport.follow({ newest, known, perSecond }, this.width - this.left, !calm.matches);
    }
    this.#place();
    const pen = this.canvas.getContext("2d");
    pen.setTransform(this.ratio, 0, 0, this.ratio, 0, 0);
    pen.clearRect(0, 0, this.width, this.height);
    this.#ground(pen);
    // No edge crosses the names of the lanes.
    pen.save();
    pen.beginPath();
    pen.rect(this.left - 6, 0, this.width, this.height);
    pen.clip();
    this.#edges(pen);
    this.#vertices(pen);
    this.#checkpoints(pen);
    this.#highlight(pen);
    pen.restore();
  }

  #place() {
    this.#lanes.forget(this.#viewport.end - this.#viewport.count);
    this.placed = [];
    for (const vertex of this.shown.vertices.values()) {
      vertex.x = this.x(vertex.slot);
      if (vertex.x < this.left || vertex.x > this.width) continue;
      vertex.lane = this.#lanes.of(vertex.issuer, vertex.slot);
      this.placed.push(vertex);
    }
    for (const vertex of this.placed) vertex.y = this.#y(vertex);
  }

  #ground(pen) {
    pen.font = "12px ui-sans-serif, system-ui, sans-serif";
    pen.textBaseline = "middle";
    pen.fillStyle = this.ink.muted;
    pen.strokeStyle = this.ink.line;
    pen.lineWidth = 1;
    pen.textAlign = "left";
    if (this.placed.length) pen.fillText("commits", 14, STRIP / 2 + 3);
    if (this.layout === "By account") {
      const high = (this.height - STRIP - FOOT) / this.#lanes.count;
      this.#lanes.names().forEach((issuer, lane) => {
        const y = STRIP + 8 + (lane + 0.5) * high;
        line(pen, this.left, y, this.width - this.right, y);
        const prefix = this.left === LABELS ? "account " : "";
        const name = issuer ? nameOf(issuer) ?? `${prefix}…${issuer.slice(-6)}` : "others";
        pen.fillText(fit(pen, name, this.left - 20), 14, y);
      });
    }
    this.#times(pen);
  }

  /** Writes the age of the vertices below them. */
  #times(pen) {
    pen.textAlign = "right";
    let previous;
    for (let x = this.width - this.right + 8; x > this.left + 20; x -= TIMES) {
      const vertex = this.placed.findLast((vertex) => vertex.x <= x);
      const text = vertex && age(this.picture.now() - vertex.at);
      if (text && text !== previous) pen.fillText(text, x, this.height - 12);
      previous = text;
    }
  }

  #edges(pen) {
    pen.strokeStyle = this.ink.muted;
    pen.globalAlpha = this.placed.length > 100 ? 0.32 : 0.7;
    pen.lineWidth = 1;
    pen.beginPath();
    for (const vertex of this.placed) this.#edgesOf(pen, vertex);
    pen.stroke();
    pen.globalAlpha = 1;
  }

  #edgesOf(pen, vertex) {
    for (const number of vertex.parents) {
      const parent = this.shown.vertices.get(number);
      // Edges to all parents outside of the picture would cover the picture.
      if (!(parent?.x > this.left - EDGE_REACH)) continue;
      const middle = (vertex.x + parent.x) / 2;
      pen.moveTo(vertex.x, vertex.y);
      const y = parent.y ?? vertex.y;
      const top = y - Math.min(ARC_MAX, vertex.x - parent.x);
      if (y === vertex.y) pen.quadraticCurveTo(middle, top, parent.x, y);
      else pen.bezierCurveTo(middle, vertex.y, middle, y, parent.x, y);
    }
  }

  #vertices(pen) {
    const now = this.picture.now();
    const size = Math.max(3, Math.min(6, (this.x(1) - this.x(0)) / 3));
    for (const state of STATES) {
      pen.fillStyle = this.ink[state];
      pen.beginPath();
      for (const vertex of this.placed) {
        if (vertex.state === state && !vertex.tip) dot(pen, vertex, size);
      }
      pen.fill();
    }
    pen.fillStyle = this.ink.raised;
    pen.strokeStyle = this.ink.muted;
    pen.lineWidth = 2;
    for (const vertex of this.placed.filter((vertex) => vertex.tip)) {
      pen.beginPath();
      dot(pen, vertex, size);
      pen.fill();
      pen.stroke();
    }
    if (calm.matches) return;
    pen.lineWidth = 1.5;
    for (const vertex of this.placed) {
      const since = (now - (vertex.settled ?? 0)) / FLASH_MS;
      if (since >= 1) continue;
      pen.globalAlpha = (1 - since) * 0.6;
      pen.strokeStyle = this.ink[vertex.state];
      pen.beginPath();
      dot(pen, vertex, size + since * 7);
      pen.stroke();
    }
    pen.globalAlpha = 1;
  }

  #checkpoints(pen) {
    pen.strokeStyle = this.ink.done;
    pen.lineWidth = 1.6;
    const y = STRIP / 2 + 3;
    let free = -Infinity;
    for (const checkpoint of this.shown.checkpoints) {
      const x = this.x(checkpoint.slot);
      checkpoint.x = x;
      if (x < this.left || x > this.width || x < free) continue;
      // Where they stand closer than they are wide, some are enough.
      free = x + 10;
      pen.fillStyle = this.ink.raised;
      pen.beginPath();
      pen.moveTo(x, y - 5);
      pen.lineTo(x + 5, y);
      pen.lineTo(x, y + 5);
      pen.lineTo(x - 5, y);
      pen.closePath();
      pen.fill();
      pen.stroke();
    }
  }

  #highlight(pen) {
    const vertex = this.selected ?? this.hovered;
    if (!vertex || vertex.x === undefined) return;
    pen.strokeStyle = this.ink.ink;
    pen.lineWidth = 1.6;
    pen.beginPath();
    this.#edgesOf(pen, vertex);
    pen.stroke();
    pen.beginPath();
    dot(pen, vertex, 9);
    pen.lineWidth = 2;
    pen.stroke();
  }

  /** The vertex or the checkpoint at a place, if there is one near. */
  at(x, y) {
    if (y < STRIP) {
      const near = this.shown.checkpoints.filter((checkpoint) => Math.abs(checkpoint.x - x) < 8);
      const checkpoint = near.sort((a, b) => Math.abs(a.x - x) - Math.abs(b.x - x))[0];
      return checkpoint ? { checkpoint } : {};
    }
    let [vertex, least] = [undefined, 16 ** 2];
    for (const one of this.placed ?? []) {
      const far = (one.x - x) ** 2 + (one.y - y) ** 2;
      if (far < least) [vertex, least] = [one, far];
    }
    return { vertex };
  }

  /** The next vertex from the selected one, as an arrow key points. */
  next(key) {
    const from = this.selected;
    const placed = (this.placed ?? []).filter((vertex) => vertex !== from);
    if (!from) return placed.at(-1);
    const ahead = {
      ArrowLeft: (vertex) => [from.x - vertex.x, Math.abs(vertex.y - from.y)],
      ArrowRight: (vertex) => [vertex.x - from.x, Math.abs(vertex.y - from.y)],
      ArrowUp: (vertex) => [from.y - vertex.y, Math.abs(vertex.x - from.x)],
      ArrowDown: (vertex) => [vertex.y - from.y, Math.abs(vertex.x - from.x)],
    }[key];
    const score = (vertex) => {
      const [along, aside] = ahead(vertex);
      return along > 0.5 ? along + aside * 2 : Infinity;
    };
    const [best] = placed.map((vertex) => [score(vertex), vertex]).sort((a, b) => a[0] - b[0]);
    return best && best[0] < Infinity ? best[1] : from;
  }
}

/** A number between 0 and 1 that looks like chance and is always the same. */
const scatter = (number) => (number * 0.6180339887) % 1;

/** Shortens a text to a width. */
function fit(pen, text, width) {
  let shown = text;
  for (let end = text.length - 1; end > 0 && pen.measureText(shown).width > width; end -= 1) {
    shown = `${text.slice(0, end)}…`;
  }
  return shown;
}

function line(pen, x1, y1, x2, y2) {
  pen.beginPath();
  pen.moveTo(x1, y1);
  pen.lineTo(x2, y2);
  pen.stroke();
}

function dot(pen, { x, y }, size) {
  pen.moveTo(x + size, y);
  pen.arc(x, y, size, 0, 2 * Math.PI);
}
