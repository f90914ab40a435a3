// Horizontal scale of the live graph: the range of vertices that is visible.
//
// Vertices have equal distances in the order of their arrival, and the rate sets their number. A
// time axis would be empty on a quiet network, and would put a burst on one spot.

/** Distance between vertices on a quiet and on the busiest network, in pixels. */
const DISTANCE_MAX = 22;
const DISTANCE_MIN = 1.5;
const COUNT_MIN = 6;
/** Time for which a vertex stays visible on a busy network, in seconds. */
const VISIBLE_SECONDS = 6;
/** Time constants of the movement and of the zoom. */
const MOVE_MS = 350;
const ZOOM_MS = 1500;

export class Viewport {
  /** Slot at the right edge. The slot of a vertex is its index in the order of arrival. */
  end = 0;
  /** Number of visible slots. */
  count = COUNT_MIN;
  #updatedAt = -Infinity;

  /**
   * Moves towards the newest vertex.
   * @param {{newest: number, known: number, perSecond: number}} vertices
   * @param {number} width in pixels
   * @param {boolean} isAnimated
   */
  follow({ newest, known, perSecond }, width, isAnimated) {
    if (!known) return;
    const wanted = Math.max(width / DISTANCE_MAX, perSecond * VISIBLE_SECONDS);
    const count = Math.max(COUNT_MIN, Math.min(wanted, known, width / DISTANCE_MIN));
    const now = performance.now();
    const elapsed = isAnimated ? now - this.#updatedAt : Infinity;
    this.#updatedAt = now;
    this.end += (newest - this.end) * (1 - Math.exp(-elapsed / MOVE_MS));
    this.count += (count - this.count) * (1 - Math.exp(-elapsed / ZOOM_MS));
  }
}
