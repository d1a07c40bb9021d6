// The HTTP routes that issue short-lived, signed tokens, and that tell what a token permits.

import * as v from "valibot";
import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import type { Access } from "../../../base/model/rights.ts";
import type { Grant } from "../../serving/mod.ts";
import { grantOf } from "../access.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { TokenReply } from "../schemas/replies.ts";
import { TokenBody } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const TTL_S_DEFAULT = 600;

const DOC: RouteDoc = {
  method: "POST",
  path: "/auth/token",
  id: "createToken",
  summary: "Create a short-lived token",
  description:
    "For web pages and other clients that must not have a token of their own. It needs a token with the scope `admin`, or a user with a secret of at least 16 characters, and never permits more than its maker may do. The token is signed and not stored: all nodes with the same tokens and users accept it. Only such tokens may be in `access_token` of the URL of a tail or a watch, because browsers cannot send headers there.",
  tag: "node",
  access: "any",
  isLocal: true,
  body: TokenBody,
  reply: TokenReply,
};

const patterns = v.array(v.string());
const GrantReply = v.object({
  ok: v.literal(true),
  access: v.picklist(["read", "consume", "produce", "write", "admin"]),
  topics: v.nullable(patterns),
  expires_ms: v.nullable(v.number()),
  short_lived: v.boolean(),
  user: v.nullable(v.string()),
  rights: v.object({
    read: patterns,
    consume: patterns,
    produce: patterns,
    write: patterns,
    admin: patterns,
  }),
  groups: patterns,
});

const SHOW: RouteDoc = {
  method: "GET",
  path: "/auth/token",
  id: "showToken",
  summary: "Show what the request's token permits",
  description:
    "`access` is its highest right, and `topics` are those of that right, or null for all. `rights` lists for each right all topics and namespaces on which the token has it, also by a higher right.",
  tag: "node",
  access: "any",
  reply: GrantReply,
};

/** The highest right comes first. */
const RANKED = ["full", "write", "consume", "produce", "read"] as const;

function shownGrant(grant: Grant): v.InferOutput<typeof GrantReply> {
  const access = RANKED.find((one) => grant.allows(one)) ?? "read";
  const on = (need: Access): string[] => [...grant.patternsOf(need)];
  const { user = null, groups } = grant.rights;
  return {
    ok: true,
    access: access === "full" ? "admin" : access,
    topics: grant.mayAll(access) ? null : on(access),
    expires_ms: grant.expiresMs === Infinity ? null : grant.expiresMs,
    short_lived: grant.rights.isShortLived === true,
    user,
    rights: {
      read: on("read"),
      consume: on("consume"),
      produce: on("produce"),
      write: on("write"),
      admin: on("full"),
    },
    groups: [...(groups ?? ["*"])],
  };
}

/** The routes of tokens. */
export const authRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, SHOW, ({ grant }) => succeed(jsonReply(shownGrant(grant)))),
  guarded(services, DOC, (call) =>
    withJson(services, call, TokenBody, (body) => {
      const { access = "read", topics = "*", ttl_s: ttl = TTL_S_DEFAULT } = body;
      // A reload may have changed the client's rights while the body was arriving.
      const grant = grantOf(services, call.request);
      if (grant === undefined) return fail(refuse("unauthorized"));
      const expiresMs = Date.now() + ttl * 1000;
      const token = services.authority.sign(grant, { access, topics, expiresMs });
      return token.ok
        ? succeed(jsonReply({ ok: true, token: token.value, expires_ms: expiresMs }))
        : token;
    }),
  ),
];
