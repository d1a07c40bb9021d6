// The entry point of an HTTP thread. `http-threads.ts` starts it, and no file imports it.

import { assertNever } from "../../../base/lib/assert.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import { createLogger, inFormat } from "../../../base/lib/runtime/logger.ts";
import { HttpThread } from "./http-thread.ts";
import type { FromHttpThread, ToHttpThread } from "./thread-messages.ts";

declare const self: Worker;

let thread: HttpThread | undefined;

const post = (message: FromHttpThread): void => {
  self.postMessage(message);
};

self.onmessage = ({ data }: MessageEvent<ToHttpThread>) => {
  if (data === 0) {
    thread?.woken();
    return;
  }
  switch (data.kind) {
    case "start": {
      const { logFormat, logLevel } = data.start.config;
      const logger = createLogger({
        level: logLevel,
        component: "http",
        write: (line) => process.stderr.write(inFormat(logFormat, line)),
        now: Date.now,
      });
      thread = new HttpThread(data.start, logger, post);
      return;
    }
    case "listen":
      listen(data);
      return;
    case "tokens":
      thread?.useTokens(data.tokens, data.limiters);
      return;
    case "keys":
      thread?.useKeys(data.keys);
      return;
    case "verified":
      thread?.verified(data.token, data.verified);
      return;
    case "hooks":
      thread?.hooks.use(data.hooks);
      return;
    case "stopFormer":
      thread?.stopFormer();
      post({ kind: "formerStopped" });
      return;
    case "keepFormer":
      thread?.keepFormer();
      return;
    case "endWrites":
      thread?.endWrites();
      return;
    case "stop":
      void thread?.stop(data.isForced).then(() => post({ kind: "stopped" }));
      return;
    default:
      assertNever(data);
  }
};

function listen({ place }: Extract<ToHttpThread, { kind: "listen" }>): void {
  try {
    if (thread !== undefined) post({ kind: "listening", listening: thread.listen(place) });
  } catch (error) {
    const reason = error instanceof FatalError ? error.reason : "unexpected";
    post({
      kind: "failed",
      reason,
      message: error instanceof Error ? error.message : String(error),
    });
  }
}
