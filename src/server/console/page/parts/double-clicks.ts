// Drops the second click of a double click. After the first, another row, the opposite button or a question may be under the pointer.

import "./double-clicks.css";

/** The usual longest pause within a double click. */
const PAUSE_MS = 500;
let timer: ReturnType<typeof setTimeout> | undefined;
let pressed: Pick<MouseEvent, "target" | "timeStamp"> | undefined;

/** Covers the place of a click for a moment, since not every touch screen counts its taps. */
function cover({ clientX, clientY }: MouseEvent): void {
  const { classList, style } = document.documentElement;
  style.setProperty("--clicked-x", `${clientX}px`);
  style.setProperty("--clicked-y", `${clientY}px`);
  classList.add("clicked");
  clearTimeout(timer);
  timer = setTimeout(() => classList.remove("clicked"), PAUSE_MS);
}

/** A key press counts as no click, and leaves the focus on a button that may mean the opposite by then. */
function isSecondPress({ target, timeStamp }: MouseEvent): boolean {
  if (target !== document.activeElement) return false;
  const before = pressed;
  pressed = { target, timeStamp };
  return before?.target === target && timeStamp - before.timeStamp < PAUSE_MS;
}

function judge(event: MouseEvent): void {
  const { target, detail: clicks } = event;
  if (!(target instanceof Element && target.closest("button"))) return;
  if (clicks === 1) cover(event);
  if (clicks > 1 || (clicks === 0 && isSecondPress(event))) {
    event.preventDefault();
    event.stopPropagation();
  }
}

document.addEventListener("click", judge, { capture: true });
