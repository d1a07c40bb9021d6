// The entry point of the web console: shows the view that the page's URL names, keeps the view up to date, and asks for a
// token when the node requires one.

import { find, say } from "../../lib/page/dom.ts";
import { call, Refused, useToken, wordsOf } from "./api.ts";
import { clusterView, otherNodes } from "./cluster-view.ts";
import { groupsView } from "./groups-view.ts";
import { keysView } from "./keys-view.ts";
import { link, showError, type View } from "./parts.ts";
import { sqlView } from "./sql-view.ts";
import { topicsView, topicView } from "./topics-view.ts";

const REFRESH_MS = 2000;
/** Milliseconds without a reply after which the console reports that its node does not answer. */
const SILENCE_MS_MAX = 5000;

const main = find("main", HTMLElement);
const tokenForm = find("token-form", HTMLFormElement);
let view: View | undefined;

function viewOf(hash: string): View {
  const [, name = "", topic] = hash.split("/");
  if (name === "topics")
    return topic === undefined ? topicsView() : topicView(decodeURIComponent(topic));
  if (name === "groups") return groupsView();
  if (name === "keys") return keysView();
  return name === "sql" ? sqlView() : clusterView();
}

/** Shows the view that the page's URL names. */
function show(): void {
  const hash = location.hash === "" ? "#/" : location.hash;
  view = viewOf(hash);
  document.title = `${view.title} – Ayder console`;
  for (const entry of document.querySelectorAll<HTMLAnchorElement>("nav a")) {
    const own = entry.getAttribute("href") ?? "";
    const isHere = own === "#/" ? hash === own : hash.startsWith(own);
    if (isHere) entry.setAttribute("aria-current", "page");
    else entry.removeAttribute("aria-current");
  }
  main.replaceChildren(...view.nodes);
}

function askForToken(reason: string): void {
  tokenForm.hidden = false;
  main.hidden = true;
  say(tokenForm, reason, reason !== "");
  tokenForm.querySelector("input")?.focus();
}

function showUnreachable(): void {
  showError(
    otherNodes.length === 0
      ? "This node does not answer."
      : "This node does not answer. Other nodes: ",
    ...otherNodes.flatMap((url) => [link(url, url), document.createTextNode(" ")]),
  );
}

async function refresh(): Promise<void> {
  if (document.hidden || !tokenForm.hidden) return;
  // Use a timer to detect a frozen or partitioned node: requests to such a node hang instead of failing.
  const silence = setTimeout(showUnreachable, SILENCE_MS_MAX);
  try {
    await view?.refresh?.();
    showError("");
  } catch (error) {
    if (error instanceof Refused && error.code === "unauthorized") askForToken("");
    else if (error instanceof Refused && error.code === "unreachable") showUnreachable();
    else showError(wordsOf(error));
  } finally {
    clearTimeout(silence);
  }
}

async function loop(): Promise<void> {
  await refresh();
  setTimeout(() => loop(), REFRESH_MS);
}

find("token-button", HTMLButtonElement).addEventListener("click", () => askForToken(""));
tokenForm.addEventListener("submit", (event) => {
  event.preventDefault();
  useToken(String(new FormData(tokenForm).get("token")));
  call("/ha/membership")
    .then(() => {
      tokenForm.hidden = true;
      main.hidden = false;
      show();
      return refresh();
    })
    .catch((error: unknown) => say(tokenForm, wordsOf(error), true));
});
addEventListener("hashchange", () => {
  show();
  main.focus();
  refresh().catch(() => undefined);
});
document.addEventListener("visibilitychange", () => {
  refresh().catch(() => undefined);
});
show();
await loop();
