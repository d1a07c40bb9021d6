// The requests for ACLs, quotas, SCRAM credentials and delegation tokens. The node's tokens and users take the place of
// them all, so it lists only who can use SCRAM, and refuses each change. The lists that are always empty have no declared fields.

import { nodeRefusal } from "../../serving/mod.ts";
import { type Api, api, denial } from "../api.ts";
import { CODE } from "../codes.ts";
import { SCRAM_ITERATIONS, scramUsersOf } from "../sasl/scram.ts";
import {
  bool,
  bytes,
  int8,
  int16,
  int32,
  int64,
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
  message: "The node has no ACLs: the rights of its users and tokens control access",
};
const NO_QUOTAS: Verdict = {
  error: CODE.policyViolation,
  message: "The node has no quotas: give a user or a token a rate limit instead",
};
const NO_SCRAM: Verdict = {
  error: CODE.unsupportedSaslMechanism,
  message: "SCRAM users cannot be changed by a request: give a user a secret in the configuration",
};
const NO_DELEGATION = { error: CODE.delegationTokenAuthDisabled };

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

const ENTITY = listOf({ entityType: string, name: nullable(string) });

/** Refuses each change. */
export const ALTER_CLIENT_QUOTAS = api({
  name: "AlterClientQuotas",
  key: 49,
  versions: [0, 1],
  flexibleFrom: 1,
  request: struct({
    // The value is a float64, which nothing reads.
    entries: listOf({
      entity: ENTITY,
      changes: listOf({ quota: string, valueBits: int64, isRemoval: bool }),
    }),
    isDryRun: bool,
  }),
  reply: struct({ throttleMs: int32, entries: listOf({ ...VERDICT, entity: ENTITY }) }),
  handle: ({ entries }) => ({ entries: entries.map(({ entity }) => ({ ...NO_QUOTAS, entity })) }),
});

/** SHA-256 and SHA-512. */
const CREDENTIALS = [1, 2].map((hash) => ({ hash, iterations: SCRAM_ITERATIONS }));

/** Lists the users who have a secret. Only an administrator of the whole node sees others than itself. */
export const DESCRIBE_USER_SCRAM_CREDENTIALS = api({
  name: "DescribeUserScramCredentials",
  key: 50,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({ users: nullable(listOf({ user: string })) }),
  reply: struct({
    throttleMs: int32,
    ...VERDICT,
    users: listOf({
      user: string,
      ...VERDICT,
      credentials: listOf({ hash: int8, iterations: int32 }),
    }),
  }),
  handle: ({ users }, call) => {
    const all = new Set(scramUsersOf(call.serving.authority).map(({ name }) => name));
    const refusal = all.size === 0 ? undefined : nodeRefusal(call.grant, "full");
    const isShown = (user: string): boolean => !refusal || user === call.grant.rights.user;
    const names = users?.length ? users.map(({ user }) => user) : [...all].filter(isShown);
    if (!names.every(isShown))
      return { error: CODE.clusterAuthorizationFailed, message: denial(call, refusal)?.message };
    const none = { error: CODE.resourceNotFound, message: "The user has no SCRAM credentials" };
    return {
      users: names.map((user) => ({
        user,
        ...(all.has(user) ? { credentials: CREDENTIALS } : none),
      })),
    };
  },
});

/** Refuses the changes of each user. */
export const ALTER_USER_SCRAM_CREDENTIALS = api({
  name: "AlterUserScramCredentials",
  key: 51,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({
    removed: listOf({ user: string, hash: int8 }),
    added: listOf({ user: string, hash: int8, iterations: int32, salt: bytes, password: bytes }),
  }),
  reply: struct({ throttleMs: int32, users: listOf({ user: string, ...VERDICT }) }),
  handle: ({ removed, added }) => {
    const users = new Set([...removed, ...added].map(({ user }) => user));
    return { users: Array.from(users, (user) => ({ user, ...NO_SCRAM })) };
  },
});

const PRINCIPALS = listOf({ principalType: string, principal: string });
const DELEGATION = { flexibleFrom: 2, handle: () => NO_DELEGATION };
const NEW_EXPIRY = {
  ...DELEGATION,
  request: struct({ hmac: bytes, periodMs: int64 }),
  reply: struct({ error: int16, expiresMs: int64, throttleMs: int32 }),
};

/** These answer as a Kafka broker that has no key for delegation tokens. */
export const DELEGATION_APIS: readonly Api[] = [
  api({
    ...DELEGATION,
    name: "CreateDelegationToken",
    key: 38,
    versions: [0, 3],
    request: struct({
      ownerType: since(3, nullable(string)),
      owner: since(3, nullable(string)),
      renewers: PRINCIPALS,
      lifeMs: int64,
    }),
    reply: struct({
      error: int16,
      ownerType: string,
      owner: string,
      requesterType: since(3, string),
      requester: since(3, string),
      issuedMs: int64,
      expiresMs: int64,
      expiresMsMax: int64,
      tokenId: string,
      hmac: bytes,
      throttleMs: int32,
    }),
  }),
  api({ ...NEW_EXPIRY, name: "RenewDelegationToken", key: 39, versions: [0, 2] }),
  api({ ...NEW_EXPIRY, name: "ExpireDelegationToken", key: 40, versions: [0, 2] }),
  api({
    ...DELEGATION,
    name: "DescribeDelegationToken",
    key: 41,
    versions: [0, 3],
    request: struct({ owners: nullable(PRINCIPALS) }),
    reply: struct({ error: int16, tokens: NONE, throttleMs: int32 }),
  }),
];
