// The rights of a token without a scope, for tests that call a handler directly.

import { Grant, tokenRights } from "../../src/server/serving/mod.ts";

export const ADMIN_GRANT = new Grant(tokenRights("full", undefined));
