// Asks a URL again and again, on a thread of its own, so that the work of a benchmark does not count as a wait.
// It answers each message with the longest wait so far. The first message is the URL.

declare const self: Worker;

let longestMs = 0;

self.onmessage = async ({ data: url }: MessageEvent<string>) => {
  if (url !== "") await (await fetch(url)).text();
  self.postMessage(longestMs);
  while (url !== "") {
    const startMs = performance.now();
    await (await fetch(url)).text();
    longestMs = Math.max(longestMs, performance.now() - startMs);
    await Bun.sleep(2);
  }
};

export {};
