// How the commands word a connection that has failed.

import { expect, test } from "bun:test";
import { unavailable } from "../../../../src/tools/cli/node-client.ts";

const ADVICE = ". For more information, pass `verbose: true` in the second argument to fetch()";

test.each([
  ["https", "ERR_TLS_CERT_ALTNAME_INVALID", "ayder certs --hosts"],
  ["https", "UNABLE_TO_VERIFY_LEAF_SIGNATURE", "with --ca"],
  ["https", "EPROTO", "its address is http://node:1109"],
  ["http", "ECONNRESET", "its address is https://node:1109"],
  ["https", "ECONNRESET", ": Failed"],
])("over %s, %s ends with %p", (scheme, code, ending) => {
  const cause = Object.assign(new Error(`Failed${ADVICE}`), { code });

  const { message } = unavailable(new URL(`${scheme}://node:1109`), "ask", cause);

  expect(message).toEndWith(ending);
  expect(message).not.toContain("fetch()");
});
