// The list of metrics, from the help texts of a scrape.

import { paragraphs } from "./markdown.ts";

/** A metric belongs to the first section that matches its name without `ayder_`. */
const SECTIONS: readonly (readonly [heading: string, names: RegExp])[] = [
  ["Requests", /^(http|quer|oidc|writes_refused|skipped_events|readers_lost)/],
  ["Topics and groups", /^(topic|group|retention|rocket|idempotency|differing)/],
  ["Queues, schedules and webhooks", /^(queue|schedule|hook)/],
  ["Keys", /^key/],
  ["Kafka", /^(kafka|idempotent)/],
  ["Backups and the bucket", /^(backup|bucket)/],
  ["Cluster", /^(ramforge|ha_|raft|log_clock|certificate)/],
  ["Memory and process", /^(build|memory|share|gc_|heap|code|event_loop|turn|process)/],
  [
    "Disk",
    /^(disk|log|mmap|segment|archive|compact|compress|re[bcw]|damaged|missing|scrub|sort|eras)/,
  ],
];

/** A help text has no markup, so the names in it get that of code here. */
const withCode = (help: string): string => help.replace(/\b[A-Za-z]+(?:_[A-Za-z]+)+\b/g, "`$&`");

/** The labels that the page's introduction names, and that of histograms. */
const USUAL_LABELS = ["topic", "group", "hook", "peer", "le"];
/** These have a fixed set of values. */
const LISTED_LABELS = ["reason", "outcome", "stat"];

/** A sentence on the other labels that a scrape shows for a metric, after a space; empty if there is none. */
function labelsOf(scrape: string, name: string): string {
  const series = scrape.match(new RegExp(`(?<=^${name}\\{).*`, "gm"))?.join() ?? "";
  const pairs = Array.from(series.matchAll(/(\w+)="([^"]*)"/g), ([, label = "", value]) => ({
    label,
    value,
  }));
  const labels = [...Map.groupBy(pairs, ({ label }) => label)]
    .filter(([label]) => !USUAL_LABELS.includes(label))
    .map(([label, found]) => {
      const values = new Set(found.map(({ value }) => `\`${value}\``));
      return `\`${label}\`${LISTED_LABELS.includes(label) ? ` (${[...values].join(", ")})` : ""}`;
    });
  return labels.length === 0 ? "" : ` Labels: ${labels.join(", ")}.`;
}

/** Throws for a metric that fits no section. */
export function metrics(scrape: string): string {
  const lines = new Map(SECTIONS.map(([heading]): [string, string[]] => [heading, []]));
  for (const [, name = "", help = "", type] of scrape.matchAll(
    /^# HELP (\S+) (.*)\n# TYPE \1 (\w+)$/gm,
  )) {
    const [heading = ""] =
      SECTIONS.find(([, names]) => names.test(name.replace("ayder_", ""))) ?? [];
    const section = lines.get(heading);
    if (section === undefined) throw new Error(`No section of the reference takes ${name}`);
    const usual = name.endsWith("_total") ? "counter" : "gauge";
    section.push(
      `- \`${name}\`${type === usual ? "" : ` (${type})`}: ${withCode(help)}${labelsOf(scrape, name)}`,
    );
  }
  return paragraphs([...lines].flatMap(([heading, list]) => [`## ${heading}`, list.join("\n")]));
}
