// Records the output of a CLI command for a test.

import { type Output, styleOf } from "../../../src/tools/cli/terminal.ts";

/** Recorded lines of stdout and stderr. */
export interface RecordedOutput extends Output {
  readonly printed: string[];
  readonly complaints: string[];
}

/** Creates a stand-in for a command's stdout and stderr that records the lines and is not a terminal. */
export function recordedOutput(): RecordedOutput {
  const printed: string[] = [];
  const complaints: string[] = [];
  return {
    printed,
    complaints,
    print: (line) => printed.push(line),
    complain: (line) => complaints.push(line),
    progress: () => undefined,
    style: styleOf(false, {}),
    isTerminal: false,
  };
}
