// Finds and creates DOM elements. Text is never parsed as HTML, so that no data from a node can become markup.

/** Finds an element of the page. @throws Error when it does not exist or has another type. */
export function find<T extends HTMLElement>(id: string, kind: new () => T): T {
  const element = document.getElementById(id);
  if (!(element instanceof kind)) throw new Error(`The page has no ${id}`);
  return element;
}

/** Creates a DOM element with a CSS class, and with text or children. */
export function make<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  content: string | readonly Node[] = [],
  className = "",
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  if (className !== "") element.className = className;
  if (typeof content === "string") element.textContent = content;
  else element.append(...content);
  return element;
}

/** Creates an HTML table with a caption, in a container that scrolls horizontally. */
export function makeTable(
  caption: string,
  columns: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): HTMLElement {
  const head = columns.map((name) => {
    const cell = make("th", name);
    cell.scope = "col";
    return cell;
  });
  const body = rows.map((row) =>
    make(
      "tr",
      row.map((value) => make("td", String(value), typeof value === "number" ? "number" : "")),
    ),
  );
  const table = make("table", [make("thead", [make("tr", head)]), make("tbody", body)]);
  table.ariaLabel = caption;
  const place = make("div", [table], "scroll");
  // The scrolling container needs a label and keyboard focus, or it could only be scrolled with a mouse.
  place.role = "region";
  place.ariaLabel = caption;
  place.tabIndex = 0;
  return make("div", [make("p", caption, "caption"), place]);
}

/** Shows a success or error message below an HTML form. */
export function say(form: HTMLFormElement, text: string, isBad = false): void {
  const place = form.querySelector("output");
  if (place === null) return;
  place.textContent = text;
  place.classList.toggle("is-bad", isBad);
}

/**
 * Makes `children` the content of `place`, and keeps the existing nodes that are unchanged. The keyboard focus, selected text and
 * scroll positions survive. A kept element keeps its old listeners, so elements that act differently must differ in an attribute.
 */
export function update(place: Element, ...children: readonly Node[]): void {
  const focused = document.activeElement;
  patch(place, children);
  if (focused === null || focused.isConnected) return;
  // If the focused DOM element has moved, it was replaced by an equal element. Give that element the keyboard focus.
  Array.from(place.querySelectorAll<HTMLElement>(focused.localName))
    .find((element) => element.isEqualNode(focused))
    ?.focus({ preventScroll: true });
}

/** Compares the DOM children of `place` with `children` by position, and replaces those that differ. */
function patch(place: Node, children: readonly Node[]): void {
  const before = Array.from(place.childNodes);
  for (const [i, child] of children.entries()) {
    const old = before[i];
    if (old === undefined) place.appendChild(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, [...child.childNodes]);
    else old.replaceWith(child);
  }
  for (const old of before.slice(children.length)) old.remove();
}

/** Runs a button's action unless its previous action is still running. Does not set `disabled`, because that takes the keyboard focus away. */
export async function unlessBusy(
  button: HTMLButtonElement,
  act: () => Promise<void>,
): Promise<void> {
  if (button.ariaDisabled === "true") return;
  button.ariaDisabled = "true";
  try {
    await act();
  } finally {
    button.ariaDisabled = null;
  }
}
