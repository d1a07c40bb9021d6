// A proxy that makes a correct node look faulty: it drops, repeats or changes data in requests and replies. Tests use it
// to prove that the checks of a node over HTTP detect such faults.

/** Faults of a node that the fault-injecting proxy can simulate, the most serious first. */
export const LIES = [
  "drops_a_record",
  "ignores_keys",
  "repeats_a_record",
  "swaps_two_records",
  "commits_go_back",
  "cas_always_wins",
  "says_synced_false",
] as const;

export type Lie = (typeof LIES)[number];

/** The part of a consume reply that the fault-injecting proxy changes. */
interface Page {
  readonly messages: unknown[];
}

/** The fault-injecting proxy changes only consume replies with at least this many records. */
const LONG_PAGE = 10;

/** Starts a proxy in front of the node at `url` that simulates the fault `lie`. */
export function lyingProxy(url: string, lie: Lie): { readonly url: string; stop(): Promise<void> } {
  /** Each consumer group's last requested offset commit. The fault `commits_go_back` reports it even if the node kept a higher one. */
  const asked = new Map<string, number>();
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    idleTimeout: 0,
    fetch: async (request) => {
      const target = new URL(request.url);
      const body = request.method === "GET" ? undefined : await request.bytes();
      if (lie === "ignores_keys") target.searchParams.delete("idempotency_key");
      if (lie === "cas_always_wins") target.searchParams.delete("cas");
      if (lie === "commits_go_back" && target.pathname === "/broker/commit") note(asked, body);
      const reply = await fetch(`${url}${target.pathname}${target.search}`, {
        method: request.method,
        headers: withoutLength(request.headers),
        signal: request.signal,
        ...(body !== undefined && { body }),
      }).catch(() => new Response("The node does not answer", { status: 502 }));
      if (reply.headers.get("content-type") !== "application/json") return reply;
      const text = await reply.text();
      return new Response(altered(lie, target, text, asked), {
        status: reply.status,
        headers: { "content-type": "application/json" },
      });
    },
  });
  return { url: server.url.href.replace(/\/$/, ""), stop: () => server.stop(true) };
}

function withoutLength(headers: Headers): Headers {
  const kept = new Headers(headers);
  kept.delete("content-length");
  kept.delete("host");
  return kept;
}

function note(asked: Map<string, number>, body: Uint8Array | undefined): void {
  const fields = JSON.parse(new TextDecoder().decode(body)) as {
    readonly topic: string;
    readonly group: string;
    readonly offset: number;
  };
  asked.set(`${fields.topic}/${fields.group}`, fields.offset);
}

function altered(lie: Lie, { pathname }: URL, text: string, asked: Map<string, number>): string {
  if (lie === "says_synced_false") return text.replace('"synced":true', '"synced":false');
  if (!pathname.startsWith("/broker/consume/")) return text;
  if (lie === "commits_go_back") {
    const [topic = "", group = ""] = pathname.split("/").slice(3);
    const offset = asked.get(`${topic}/${group}`);
    if (offset === undefined) return text;
    return text.replace(/"committed_offset":\d+/, `"committed_offset":${offset}`);
  }
  const page = JSON.parse(text) as Page;
  const { messages } = page;
  if (messages === undefined || messages.length < LONG_PAGE) return text;
  const at = messages.length >> 1;
  if (lie === "drops_a_record") messages.splice(at, 1);
  if (lie === "repeats_a_record") messages.splice(at, 0, messages[at]);
  if (lie === "swaps_two_records")
    [messages[at], messages[at + 1]] = [messages[at + 1], messages[at]];
  return JSON.stringify(page);
}
