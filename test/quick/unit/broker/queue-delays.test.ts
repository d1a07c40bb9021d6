// Delays that a producer writes into the headers of a job itself.

import { expect, test } from "bun:test";
import { encodeHeaders } from "../../../../src/base/model/record.ts";
import { Jobs, QUEUE } from "../../../support/sim/jobs.ts";

const LATEST_MS = Number.MAX_SAFE_INTEGER;

test.each(["delay-ms", "not-before-ms"])(
  "a job with the largest %s waits, and the next one is handed out",
  (name) => {
    const jobs = new Jobs();
    jobs.node.produce(jobs.topicId, "never", { headers: encodeHeaders([[name, `${LATEST_MS}`]]) });
    jobs.put("now");

    expect(jobs.offsets()).toEqual([1]);

    jobs.node = jobs.node.crashed();
    expect(jobs.node.broker.queues.unsettled({ ...QUEUE, isLeased: false, max: 9 })).toMatchObject({
      value: [{ job: { offset: 0, readyMs: LATEST_MS } }],
    });
  },
);
