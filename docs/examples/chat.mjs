// A chat answer that survives a reload. The model writes into a topic of its own, and the page reads that topic from a node.
// Start a node with RF_CORS_ORIGINS=http://localhost:3000, run `node chat.mjs`, and open that address.

import { createServer } from "node:http";
import { simulateReadableStream, streamText } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Ayder } from "ayder/client";

const { AYDER_NODES, AYDER_TOKEN, PORT = 3000 } = process.env;
/** Where browsers reach the cluster. With several nodes, that is a load balancer. */
const { AYDER_PUBLIC_URL = "http://localhost:1109" } = process.env;
const ayder = new Ayder({ nodes: AYDER_NODES?.split(","), token: AYDER_TOKEN });

// Replace it by a real model. This one counts to 100 in ten seconds.
const model = new MockLanguageModelV4({
  doStream: async () => ({
    stream: simulateReadableStream({
      chunkDelayInMs: 100,
      chunks: [
        { type: "text-start", id: "1" },
        ...Array.from({ length: 100 }, (_, i) => ({
          type: "text-delta",
          id: "1",
          delta: `${i + 1} `,
        })),
        { type: "text-end", id: "1" },
        {
          type: "finish",
          finishReason: { unified: "stop" },
          usage: { inputTokens: {}, outputTokens: {} },
        },
      ],
    }),
  }),
});

/** The SDK's `textStream` ends normally when the model fails, so this reads all parts. */
const words = () =>
  new TransformStream({
    transform(part, controller) {
      if (part.type === "error") throw part.error;
      if (part.type === "text-delta") controller.enqueue(part.text);
    },
  });

/** Starts an answer, and returns its topic. The answer goes on without the request. */
async function ask(prompt) {
  const topic = `answer.${crypto.randomUUID()}`;
  const sink = await ayder.streams.create(topic, { expireAfterMs: 86_400_000 });
  streamText({ model, prompt }).stream.pipeThrough(words()).pipeTo(sink).catch(console.error);
  return topic;
}

/** The address at which a page may read this answer, and no other. Check here that it belongs to the visitor. */
async function addressOf(topic) {
  const { token } = await ayder.tokens.create({ access: "read", topics: topic, ttlMs: 600_000 });
  return `${AYDER_PUBLIC_URL}/broker/tail/${topic}?offset=0&existing=1&access_token=${token}`;
}

const PAGE = `<!doctype html><title>Chat</title>
<button>Ask</button> <small></small> <p></p>
<script type="module">
  const [button, state, answer] = ["button", "small", "p"].map((tag) => document.querySelector(tag));
  button.onclick = async () => {
    location.hash = await (await fetch("/answers", { method: "POST", body: "Count to 100" })).text();
    location.reload();
  };
  if (location.hash) {
    const source = new EventSource(await (await fetch("/answers/" + location.hash.slice(1))).text());
    source.onmessage = ({ data }) => {
      const { value, headers } = JSON.parse(data);
      if (headers?.["stream-failed"]) state.textContent = "failed";
      answer.append(value);
    };
    source.addEventListener("end", ({ data }) => {
      if (JSON.parse(data).reason === "closed") state.textContent ||= "complete";
    });
    source.onerror = () => {
      if (source.readyState === EventSource.CLOSED) state.textContent ||= "unavailable";
    };
  }
</script>`;

const server = createServer(async (request, response) => {
  const [, topic] = /^\/answers\/(answer\.[\w-]+)$/.exec(request.url) ?? [];
  try {
    if (request.method === "POST") response.end(await ask(await new Response(request).text()));
    else if (topic) response.end(await addressOf(topic));
    else response.setHeader("content-type", "text/html").end(PAGE);
  } catch (error) {
    console.error(error);
    response.writeHead(503).end();
  }
}).listen(PORT, "localhost", () => console.log(`http://localhost:${server.address().port}`));
