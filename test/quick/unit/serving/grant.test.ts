// Tests that a request without a token has no right.

import { expect, test } from "bun:test";
import { MET_BY, type Need } from "../../../../src/base/model/rights.ts";
import { ALL_TOPICS, covers } from "../../../../src/base/model/scopes.ts";
import {
  Grant,
  groupRefusal,
  nameRefusal,
  namespaceRefusal,
  nodeRefusal,
  PUBLIC_GRANT,
  refusalOf,
  rightRefusal,
  topicRefusal,
} from "../../../../src/server/serving/grant.ts";
import { tokenRights } from "../../../../src/server/serving/holders.ts";

const CHECKS: Record<string, (grant: Grant, need: Need) => { code: string } | undefined> = {
  refusalOf,
  rightRefusal,
  nodeRefusal,
  topicRefusal: (grant, need) => topicRefusal(grant, need, "orders"),
  namespaceRefusal: (grant, need) => namespaceRefusal(grant, need, "stats"),
  nameRefusal: (grant) => nameRefusal(grant, "billing"),
  groupRefusal: (grant, need) => groupRefusal(grant, { topic: "orders", group: "billing" }, need),
};

test.each(Object.entries(CHECKS))(
  "%s() refuses the public grant, and lets nothing pass without a grant",
  (_name, check) => {
    const admin = new Grant(tokenRights("full", undefined));

    for (const need of Object.keys(MET_BY) as Need[]) {
      expect(check(admin, need)).toBeUndefined();
      expect(check(PUBLIC_GRANT, need)?.code).toBe("forbidden");
      expect(() => check(undefined as never, need)).toThrow(TypeError);
    }
  },
);

test("the public grant owns the names of no token", () => {
  for (const scope of [ALL_TOPICS, "orders", "orders.*"])
    expect(covers(PUBLIC_GRANT.scope, scope)).toBe(false);
});
