// Generates the reference of Kafka's requests and versions. `npm run docs:kafka` writes it.

import { ALL_APIS } from "../../src/server/kafka/protocol.ts";

/** The generated page. */
export const REFERENCE_FILE = "docs/reference/kafka-requests.md";

/** The text that the page must have. */
export const describeRequests = (): string =>
  [
    "# Kafka requests",
    "",
    "The requests and versions that a node offers in `ApiVersions`. It closes a connection that sends any other. [Kafka clients](../integrations/kafka.md) describes how they behave.",
    "",
    "| key | request | versions |",
    "| --- | --- | --- |",
    ...ALL_APIS.map(
      ({ key, name, versions: [from, to] }) =>
        `| ${key} | ${name} | ${from === to ? from : `${from} to ${to}`} |`,
    ),
    "",
  ].join("\n");

if (import.meta.main) await Bun.write(REFERENCE_FILE, describeRequests());
