// Compares the failures of the previous release's tests with the accepted differences.

import type { Difference } from "./differences.ts";

/** A failed test. */
export type Failure = Pick<Difference, "file" | "test">;

const nameOf = ({ file, test }: Failure): string => `${file}: ${test}`;

/** The failed tests of a JUnit report by Bun. */
export function failuresIn(report: string): Failure[] {
  const failed = /<testcase name="([^"]*)"[^>]* file="([^"]*)"[^>]*>\s*<failure/g;
  const entities: Readonly<Record<string, string>> = {
    quot: '"',
    apos: "'",
    lt: "<",
    gt: ">",
    amp: "&",
  };
  return Array.from(report.matchAll(failed), ([, test = "", file = ""]) => ({
    file,
    test: test.replace(/&(\w+);/g, (all, name: string) => entities[name] ?? all),
  }));
}

/** Says what is wrong. Only the first release in `changelog` counts, because the others describe older changes. */
export function complaintsOf(
  failures: readonly Failure[],
  accepted: readonly Difference[],
  changelog: string,
): string[] {
  const newest = changelog.split(/^## (?=\d|Unreleased)/m)[1] ?? "";
  const [failed, listed] = [new Set(failures.map(nameOf)), new Set(accepted.map(nameOf))];
  return [
    ...[...failed.difference(listed)].map((name) => `Not listed: ${name}`),
    ...[...listed.difference(failed)].map((name) => `Listed, but does not occur: ${name}`),
    ...accepted
      .filter(({ lines }) => lines.length === 0 || lines.some((line) => !newest.includes(line)))
      .map((difference) => `Not in CHANGELOG.md: ${nameOf(difference)}`),
  ];
}
