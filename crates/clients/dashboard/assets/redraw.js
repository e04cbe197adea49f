/**
 * Has everything drawn that listens, with the next frame.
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
  // No frames are drawn of a page that nobody sees: it is brought up to date when it is looked at.
  if (document.hidden) document.addEventListener("visibilitychange", draw, { once: true });
  else if (wait > 0) setTimeout(() => requestAnimationFrame(draw), wait);
  else requestAnimationFrame(draw);
}
