// The requests for ACLs, quotas and SCRAM credentials. Tokens take the place of all three, so the node answers as a Kafka
// broker that has no authorizer, no quotas and no SCRAM users. The lists that are always empty have no declared fields.

import { api } from "../api.ts";
import { CODE } from "../codes.ts";
import {
  bool,
  int8,
  int16,
  int32,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  withDefault,
} from "../wire/fields.ts";
import type { Verdict } from "./verdicts.ts";

const NO_ACLS: Verdict = {
  error: CODE.securityDisabled,
  message: "The node has no ACLs: tokens and their scopes control access",
};

const VERDICT = { error: int16, message: nullable(string) };
const NONE = listOf({});

/** An ACL, or a filter for ACLs. */
const ACL = struct({
  resourceType: int8,
  resource: nullable(string),
  patternType: since(1, int8),
  principal: nullable(string),
  host: nullable(string),
  operation: int8,
  permission: int8,
});

/** Answers "security disabled", as do `CREATE_ACLS` and `DELETE_ACLS`. */
export const DESCRIBE_ACLS = api({
  name: "DescribeAcls",
  key: 29,
  versions: [0, 3],
  flexibleFrom: 2,
  request: ACL,
  reply: struct({ throttleMs: int32, ...VERDICT, resources: NONE }),
  handle: () => NO_ACLS,
});

/** Refuses each ACL. */
export const CREATE_ACLS = api({
  name: "CreateAcls",
  key: 30,
  versions: [0, 3],
  flexibleFrom: 2,
  request: struct({ acls: list(ACL) }),
  reply: struct({ throttleMs: int32, results: listOf(VERDICT) }),
  handle: ({ acls }) => ({ results: acls.map(() => NO_ACLS) }),
});

/** Refuses each filter. */
export const DELETE_ACLS = api({
  name: "DeleteAcls",
  key: 31,
  versions: [0, 3],
  flexibleFrom: 2,
  request: struct({ filters: list(ACL) }),
  reply: struct({ throttleMs: int32, results: listOf({ ...VERDICT, matches: NONE }) }),
  handle: ({ filters }) => ({ results: filters.map(() => NO_ACLS) }),
});

/** Lists the quotas of users and clients: none. */
export const DESCRIBE_CLIENT_QUOTAS = api({
  name: "DescribeClientQuotas",
  key: 48,
  versions: [0, 1],
  flexibleFrom: 1,
  request: struct({
    filters: listOf({ entityType: string, matchType: int8, match: nullable(string) }),
    isStrict: bool,
  }),
  reply: struct({ throttleMs: int32, ...VERDICT, entries: withDefault([], nullable(NONE)) }),
  handle: () => ({}),
});

/** Lists the users with SCRAM credentials: none. */
export const DESCRIBE_USER_SCRAM_CREDENTIALS = api({
  name: "DescribeUserScramCredentials",
  key: 50,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ users: nullable(listOf({ user: string })) }),
  reply: struct({
    throttleMs: int32,
    ...VERDICT,
    users: listOf({ user: string, ...VERDICT, credentials: NONE }),
  }),
  handle: ({ users }) => ({
    users: users?.map(({ user }) => ({
      user,
      error: CODE.resourceNotFound,
      message: "The user has no SCRAM credentials",
    })),
  }),
});
