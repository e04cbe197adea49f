/**
 * Schedules a redraw of all listeners for the next frame.
 * @module
 */

/** @type {Set<() => void>} */
const listeners = new Set();
let isScheduled = false;

/** @param {() => void} draw */
export function onRedraw(draw) {
  listeners.add(draw);
}

/** When the page may be drawn again. */
let nextDraw = 0;

export function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  const draw = () => {
    isScheduled = false;
    const begun = performance.now();
    listeners.forEach((listener) => listener());
    // However much happens, most of the time is left for scrolling and typing.
    const took = performance.now() - begun;
    nextDraw = begun + (took > 8 ? took * 4 : 0);
  };
  const wait = nextDraw - performance.now();
  // A hidden page gets no frames, so it is redrawn when it becomes visible.
  if (document.hidden) document.addEventListener("visibilitychange", draw, { once: true });
  else if (wait > 0) setTimeout(() => requestAnimationFrame(draw), wait);
  else requestAnimationFrame(draw);
}
