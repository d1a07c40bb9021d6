// A variant of `ayder certs` whose node certificates expire after some seconds. Tests use it to go through a year of renewals in a
// minute. Usage: `bun short-certs.ts SECONDS ARGUMENTS...`.

import { certs } from "../../../src/tools/cli/certs.ts";
import { parseArguments } from "../../../src/tools/cli/parse.ts";
import { recordedOutput } from "../process/output.ts";

const DAY_S = 86_400;

const [seconds = "", ...argv] = process.argv.slice(2);
const given = parseArguments("certs", argv);
if (!given.ok) throw new Error(given.error);
const values = { ...given.value.values, days: Number(seconds) / DAY_S };
await certs({ ...given.value, values }, recordedOutput());
