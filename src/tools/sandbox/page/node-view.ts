// Shows the state of the visitor's node on the sandbox page. The state is fetched every second while the page is visible, and redrawn when it has
// changed.

import { find, make, makeTable, update } from "../../../base/lib/page/dom.ts";
import { call, Refused, wordsOf } from "./api.ts";

interface View {
  readonly state: "starting" | "ready" | "ended";
  readonly left_ms: number;
  readonly topics: readonly Topic[];
  readonly nodes: readonly { readonly node_id: string; readonly is_voter: boolean }[];
}

interface Topic {
  readonly topic: string;
  readonly partition_details: readonly {
    readonly partition: number;
    readonly start_offset: number;
    readonly next_offset: number;
    readonly bytes: number;
  }[];
  readonly groups: readonly {
    readonly group: string;
    readonly partition: number;
    readonly committed_offset: number;
    readonly lag: number;
  }[];
}

const POLL_MS = 1000;
/** The example topic that the sandbox page creates at the start of a visit. */
const FIRST_TOPIC = { topic: "orders", partitions: 2 };

let shown = "";
let isFirstMade = false;

/** Asks the sandbox for a trial node, and keeps showing that node's state. */
export async function watchNode(): Promise<void> {
  try {
    await call("/api/visit");
  } catch (error) {
    showError(wordsOf(error));
    find("state", HTMLParagraphElement).textContent = "No node";
    return;
  }
  const poll = async (): Promise<void> => {
    if (!document.hidden) await refresh();
    setTimeout(() => poll(), POLL_MS);
  };
  document.addEventListener("visibilitychange", () => refresh());
  await poll();
}

/** Fetches the state of the visitor's node and updates the sandbox page. */
export async function refresh(): Promise<void> {
  try {
    const view = await call<View>("/api/view");
    showError("");
    if (view.state === "ready" && view.topics.length === 0 && !isFirstMade) {
      isFirstMade = true;
      await call("/api/topics", FIRST_TOPIC);
      await refresh();
      return;
    }
    show(view);
  } catch (error) {
    showError(wordsOf(error));
    if (error instanceof Refused && error.code === "no_visit")
      find("state", HTMLParagraphElement).textContent = "No node: press Start over";
  }
}

/** Shows a general error at the top of the sandbox page. An empty text hides the error. */
export function showError(text: string): void {
  const notice = find("notice", HTMLParagraphElement);
  if (notice.textContent !== text) notice.textContent = text;
  notice.hidden = text === "";
}

function show(view: View): void {
  const minutes = Math.max(1, Math.round(view.left_ms / 60_000));
  find("left", HTMLParagraphElement).textContent =
    `Only you can use your node. It stores little data, and is deleted when you leave, or after ${minutes} min without activity.`;
  const { left_ms: _, ...lasting } = view;
  const text = JSON.stringify(lasting);
  if (text === shown) return;
  shown = text;
  const members = view.nodes.map(
    ({ node_id: id, is_voter: isVoter }) => `${id} ${isVoter ? "(voter)" : "(learner)"}`,
  );
  find("state", HTMLParagraphElement).textContent =
    view.state === "ready"
      ? `Ready. A cluster of ${view.nodes.length}: ${members.join(", ")}.`
      : { starting: "Starting a node for you", ended: "Your node has ended: press Start over" }[
          view.state
        ];
  update(find("topics", HTMLDivElement), ...(view.topics.length > 0 ? [table(view)] : []));
  for (const id of ["produce-form", "consume-form"]) offer(find(id, HTMLFormElement), view.topics);
}

function table({ topics }: View): HTMLElement {
  const rows = topics.flatMap(({ topic, partition_details: partitions, groups }) =>
    partitions.map(({ partition, start_offset: start, next_offset: next, bytes }) => [
      topic,
      partition,
      next - start,
      next,
      bytes,
      groups
        .filter((group) => group.partition === partition)
        .map(({ group, committed_offset: at, lag }) => `${group}: committed ${at}, lag ${lag}`)
        .join("; ") || "none",
    ]),
  );
  return makeTable(
    "Topics and partitions, updated every second",
    ["topic", "partition", "records", "next offset", "bytes", "groups"],
    rows,
  );
}

/** Fills the topic menu of a form with `topics`, and keeps the current selection. */
function offer(form: HTMLFormElement, topics: readonly Topic[]): void {
  const list = form.querySelector("select");
  if (list === null) return;
  const chosen = list.value;
  update(list, ...topics.map(({ topic }) => make("option", topic)));
  if (topics.some(({ topic }) => topic === chosen)) list.value = chosen;
}
