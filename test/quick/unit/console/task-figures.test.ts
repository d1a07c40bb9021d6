// The causes of failures, the addresses of tasks, and the last hour of a queue.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { causeOf } from "../../../../src/base/model/failure-cause.ts";
import { PRIORITIES, refIn, refText } from "../../../../src/client/board/mod.ts";
import { pointsOf, sumOf } from "../../../../src/server/console/page/views/queues/samples.ts";
import { QueueHistory } from "../../../../src/server/monitor/queue-history.ts";
import { SEED } from "../../../support/seeded.ts";

test.each([
  ["Error: user 17 not found\n  at x", "Error: user * not found"],
  ["SMTP 550: a.b+c@example.com", "SMTP 550: *"],
  ["S3Error: 3f2b8c1e-aaaa-4bbb-8ccc-0123456789ab is gone", "S3Error: * is gone"],
  ["KeyError: 'total'", "KeyError: 'total'"],
  ["Error: \nInvalid call:\n\nNot unique\nat x", "Error: Invalid call: Not unique"],
  ["HTTPError: 429 Client Error for /u/404", "HTTPError: 429 Client Error for /u/*"],
  ["SMTPDataError: (550, b'x')", "SMTPDataError: (550, b'x')"],
  ["Error: \x1b[31mred\x1b[0m\tx ", "Error: red x"],
  ["", "No reason given"],
])("the cause of %j", (reason, cause) => expect(causeOf(reason)).toBe(cause));

test("any cause fits into a request, and any address is read back", () => {
  const ref = fc.record({
    priority: fc.constantFrom(...PRIORITIES),
    partition: fc.nat(255),
    offset: fc.nat(),
  });
  const holds = (text, one) => {
    expect(decodeURIComponent(encodeURIComponent(causeOf(text))).length).toBeWithin(1, 201);
    expect(refIn("mail", refText(one))).toEqual({ ...one });
    expect(refIn("mail", `${text} `)).toBeUndefined();
  };
  fc.assert(fc.property(fc.string({ unit: "binary", size: "large" }), ref, holds), { seed: SEED });
});

test("a leader keeps an hour of each queue, and their sum has no jump where one begins", () => {
  const history = new QueueHistory();
  const queues = [0, 1].map(() => ({ done: 0, retried: 0, runs: 0, runMs: 0 }));
  for (let timeMs = 0; timeMs <= 7_200_000; timeMs += 5000) {
    queues[0].done += 10;
    if (timeMs > 6_000_000) queues[1].done += 5;
    history.add(timeMs, queues);
  }
  const rates = pointsOf(sumOf(queues.map((one) => history.of(one)))).map(
    (one) => one.donePerSecond,
  );
  expect(rates).toEqual([null, ...Array(40).fill(2), ...Array(20).fill(3)]);
  expect(history.rateOf(queues[0], 7_200_000)).toBe(2);
  history.add(7_205_000, undefined);
  expect([history.of(queues[0]), history.rateOf(queues[0], 7_205_000)]).toEqual([[], undefined]);
});
