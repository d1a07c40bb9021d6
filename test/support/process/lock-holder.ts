// Child process of the lock test: locks the directory in its first argument, prints the result, and keeps the lock until
// stdin closes.

import { lockDirectory } from "../../../src/adapters/io/mod.ts";
import { FatalError } from "../../../src/base/lib/fatal.ts";

try {
  lockDirectory(process.argv[2] ?? "");
  console.log(JSON.stringify({ isLocked: true }));
  for await (const _ of Bun.stdin.stream());
} catch (error) {
  if (!(error instanceof FatalError)) throw error;
  console.log(JSON.stringify({ reason: error.reason, message: error.message }));
}
