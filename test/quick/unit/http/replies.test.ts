// Tests HTTP replies that are built in a buffer that the next reply reuses.

import { expect, test } from "bun:test";
import { bytesReply } from "../../../../src/server/http/reply/replies.ts";

test.each([15_360, 15_361])(
  "a reply keeps its %i bytes when their buffer is reused",
  async (length) => {
    const buffer = new TextEncoder().encode("1".repeat(length));
    const reply = bytesReply(buffer);
    buffer.fill(0);

    expect(reply.headers.get("content-type")).toBe("application/json");
    expect(await reply.text()).toBe("1".repeat(length));
  },
);
