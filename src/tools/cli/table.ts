// The table of CLI commands and their options. Argument parsing, help, shell completion and the reference page all use it.

import { PAGES_BY_NAME } from "../../server/manual/mod.ts";
import {
  CA_OPTION,
  CONTEXT_OPTION,
  DECODE_OPTION,
  JSON_OPTION,
  SKIP_DELETED_OPTION,
  TOKEN_FILE_OPTION,
  TOKEN_OPTION,
} from "./commands/options.ts";
import { CLIENT_COMMANDS } from "./commands/table.ts";
import type { CommandSpec, Option } from "./option.ts";

const BACKUP_ARGUMENT = {
  name: "file",
  summary: "The backup: a file, or s3://bucket/prefix.",
  completes: "file",
} as const;
const CLUSTER_OPTION = {
  summary: "The id of the cluster, if the bucket has several that have not been taken over.",
  value: "ID",
} as const;
const EARLIER_OPTION = {
  summary:
    "The directory with the earlier backups on which an incremental backup is based. Default: the directory of the backup itself.",
  value: "DIR",
  completes: "directory",
} as const satisfies Option;
const URL_ARGUMENT = {
  name: "url",
  summary: "The address of a node: http://127.0.0.1:1109.",
  isUrl: true,
} as const;

/** Shells for which completion scripts exist. */
export const SHELLS = ["bash", "zsh", "fish"] as const;
/** The workloads of `ayder bench`. */
export const BENCH_MODES = ["produce", "batch", "consume", "tail"] as const;

/** The definition of every CLI command, by name. `serve` is the default when no command is given. */
export const COMMANDS = {
  serve: {
    summary: "Run a node (the default).",
    details:
      "Settings come from flags, environment variables and a TOML file; ayder docs describes all settings. On a terminal the node writes messages for people; elsewhere it writes JSON lines on standard error (RF_LOG_FORMAT).",
    arguments: [],
    options: {},
    takesSettings: true,
    examples: ["ayder --port 1109 --data ./data", "RF_BEARER_TOKENS='s3cret:reader@read' ayder"],
  },
  ...CLIENT_COMMANDS,
  bench: {
    summary: "Run a load test against a running node and print throughput and latency.",
    details:
      "The test creates a topic with one partition, ayder.bench, which keeps the newest 64 MiB. The topic remains after the test. With --rate, latency is measured from the time at which a request was due, so that a stall of the node counts in full (corrected for coordinated omission).",
    arguments: [URL_ARGUMENT],
    options: {
      mode: {
        summary: "The workload: produce single records, produce batches, consume, or tail a topic.",
        value: "MODE",
        fallback: "produce",
        choices: BENCH_MODES,
      },
      connections: {
        summary: "Number of connections.",
        value: "N",
        fallback: "64",
        range: [1, 10_000],
      },
      seconds: { summary: "How long to measure.", value: "N", fallback: "10", range: [1, 86_400] },
      warmup: {
        summary: "Seconds of warm-up that are not measured.",
        value: "N",
        fallback: "1",
        range: [0, 3600],
      },
      rate: {
        summary:
          "Requests per second over all connections. Default: each connection sends its next request after the reply.",
        value: "N",
        range: [1, 10_000_000],
        modes: ["produce", "batch", "consume"],
      },
      bytes: {
        summary: "Size of a record in bytes.",
        value: "N",
        fallback: "64",
        range: [1, 1_000_000],
      },
      batch: {
        summary: "Records per batch or per read.",
        value: "N",
        fallback: "100",
        range: [1, 1000],
        modes: ["batch", "consume"],
      },
      token: TOKEN_OPTION,
      "token-file": TOKEN_FILE_OPTION,
      ca: CA_OPTION,
      json: JSON_OPTION,
    },
    examples: [
      "ayder bench http://localhost:1109 --seconds 1",
      "ayder bench http://localhost:1109 --seconds 1 --rate 30 --json",
      "ayder bench http://localhost:1109 --mode batch --batch 1000 --seconds 1",
    ],
  },
  prove: {
    summary:
      "Run a crash test: start temporary nodes, kill them twice during writes, and report whether any acknowledged write was lost.",
    arguments: [],
    options: {
      cluster: {
        summary: "Test a cluster of this many nodes and kill its leader.",
        value: "N",
        choices: ["3", "5"],
      },
      keep: { summary: "Keep the data directories after the test." },
      binary: {
        summary: "Test this program instead; separate its arguments with spaces.",
        value: "COMMAND",
        completes: "file",
      },
      json: JSON_OPTION,
    },
    examples: ["ayder prove", "ayder prove --cluster 3 --json"],
  },
  sandbox: {
    summary:
      "Serve a public web page on which visitors can run the crash test and try a temporary node.",
    arguments: [],
    options: {
      port: {
        summary: "The port to listen on; 0 selects a free port.",
        value: "N",
        fallback: "1120",
        range: [0, 65_535],
      },
      host: { summary: "The address to listen on.", value: "HOST", fallback: "127.0.0.1" },
      json: JSON_OPTION,
    },
    examples: ["ayder sandbox --port 1120"],
  },
  inspect: {
    summary: "Show the segments, entries, checksums and topics of a data directory.",
    details:
      "Reads all files and changes nothing. Works while a node is running on the directory, and when a node refuses to start on it. Exit status 3: durable data is damaged or missing; 10: the directory is not a data directory or cannot be read.",
    arguments: [{ name: "dir", summary: "The data directory.", completes: "directory" }],
    options: { json: JSON_OPTION },
    examples: ["ayder inspect ./data", "ayder inspect ./data --json"],
  },
  repair: {
    summary:
      "Report the lost records in a damaged data directory of a single node, and repair the directory without them.",
    details:
      "For a single node that has no backup. The command reads all files. Without --accept-loss it only reports. With it, lost records become holes that readers skip. If a change of the state cannot be read, the log goes back to the entry before it, and the later records and keys are saved for ayder reload. Exit status 3: the directory is damaged, and nothing was changed.",
    arguments: [
      { name: "dir", summary: "The data directory of a stopped node.", completes: "directory" },
    ],
    options: {
      "accept-loss": { summary: "Repair the directory and give up the lost records for good." },
      "skip-offsets": {
        summary:
          "If the log goes back: the offsets that every partition skips, so that none is used twice. By default 1,000,000,000.",
        value: "N",
        range: [0, 100_000_000_000],
      },
      json: JSON_OPTION,
    },
    examples: ["ayder repair /var/lib/ayder", "ayder repair /var/lib/ayder --accept-loss"],
  },
  export: {
    summary:
      "Write a topic as Parquet files, or print the records of a data directory as JSON lines.",
    details:
      "With the address of a node, the command writes the records that the destination has not got yet; run one export at a time for each destination (examples: ayder docs import). With --data, the command prints every record whose checksum is valid, even if no node can start on the directory, and changes nothing. In the data directory of a cluster member, the last records may include some that were never committed. Exit status 3: some parts are damaged, and their records are missing; or no node has a leader, and the newest records may be missing.",
    arguments: [
      {
        name: "url",
        summary: "The address of a node, http://127.0.0.1:1109, or of several with commas.",
        isOptional: true,
      },
    ],
    options: {
      data: { summary: "The data directory.", value: "DIR", completes: "directory" },
      topic: {
        summary: "Only this topic. In a data directory, use the topic id if the name is lost.",
        value: "TOPIC",
        fallback: "",
      },
      to: {
        summary: "The directory or the s3:// address for the Parquet files.",
        value: "PLACE",
        completes: "directory",
      },
      group: {
        summary:
          "The consumer group that shows the lag of the export, unless it already has the commits of another reader. A destination of 0.10.0 or earlier takes its position from this group, once.",
        value: "GROUP",
        fallback: "export",
        yieldsTo: "data",
      },
      follow: { summary: "Go on until the command is stopped.", yieldsTo: "data" },
      every: {
        summary: "How often --follow writes new records.",
        value: "TIME",
        fallback: "1m",
        needs: "follow",
        yieldsTo: "data",
      },
      "skip-deleted": { ...SKIP_DELETED_OPTION, yieldsTo: "data" },
      decode: DECODE_OPTION,
      context: CONTEXT_OPTION,
      token: { ...TOKEN_OPTION, yieldsTo: "data" },
      "token-file": { ...TOKEN_FILE_OPTION, yieldsTo: "data" },
      ca: { ...CA_OPTION, yieldsTo: "data" },
      json: JSON_OPTION,
    },
    examples: [
      "ayder export --data ./data > records.jsonl",
      "ayder export --data ./data --topic clicks",
    ],
  },
  backup: {
    summary: "Take a backup of a running node, or of the data directory of a stopped node.",
    details:
      "The command verifies every record of the backup and deletes a file that could not be restored. A backup of the data directory of a cluster member may include records that the cluster has not committed.",
    arguments: [
      {
        name: "from",
        summary:
          "The address of a node, http://127.0.0.1:1109, or of several with commas. Or a data directory.",
        completes: "directory",
      },
      { name: "file", summary: "The backup file to write.", completes: "file" },
    ],
    options: {
      since: {
        summary:
          "Take an incremental backup: leave out the files that are in this earlier backup of the same node. A restore then needs both backups.",
        value: "FILE",
        completes: "file",
      },
      index: {
        summary:
          "Of a data directory: end the backup with this log entry, and report the later entries that are left out. This is the way back from an entry that cannot be applied.",
        value: "N",
        range: [1, Number.MAX_SAFE_INTEGER],
      },
      "skip-damaged": {
        summary:
          "If records are damaged, back up the rest and list the missing records. The exit status is then 3.",
      },
      consistency: {
        summary:
          "With local, the backup may lack the newest writes. Without this option, it is local only if no given node has a leader: it then replaces no file, and exits with 3.",
        value: "WHICH",
        fallback: "linearizable",
        choices: ["linearizable", "local"],
        source: "node",
      },
      token: { ...TOKEN_OPTION, source: "node" },
      "token-file": { ...TOKEN_FILE_OPTION, source: "node" },
      ca: { ...CA_OPTION, source: "node" },
      json: JSON_OPTION,
    },
    examples: [
      "ayder backup http://localhost:1109 ./node.backup",
      "ayder backup http://localhost:1109 ./tuesday.backup --since ./node.backup",
      "ayder backup /var/lib/ayder ./stopped.backup",
    ],
  },
  verify: {
    summary: "Verify every record of a backup and report whether the backup can be restored.",
    details: "Exit status 12: data in the backup is damaged or missing.",
    arguments: [BACKUP_ARGUMENT],
    options: {
      earlier: { ...EARLIER_OPTION, source: "file" },
      cluster: { ...CLUSTER_OPTION, source: "bucket" },
      json: JSON_OPTION,
    },
    examples: ["ayder verify ./node.backup --json"],
  },
  restore: {
    summary:
      "Restore a backup into a new data directory, or restore one of its topics into a running cluster.",
    details:
      "A node that starts on the new directory forms a new cluster with one node. With --topic, the command writes the records through the HTTP API: they get new timestamps, and offsets from 0. Its queues come back with their settled jobs, and so do its schedules, with --as paused. Exit status 3: the command names something that it could not restore. If the command was interrupted, run it again to resume.",
    arguments: [
      BACKUP_ARGUMENT,
      {
        name: "to",
        isOptional: true,
        summary:
          "A directory that is empty, does not exist, or has an interrupted restore. With --topic, the address of a node: http://127.0.0.1:1109.",
        completes: "directory",
      },
    ],
    options: {
      "node-id": {
        summary: "The id of the restored node.",
        value: "ID",
        fallback: "node1",
        yieldsTo: "topic",
      },
      to: {
        summary:
          "From a bucket: restore the state at this time, like 2025-06-01T12:00Z, or this long ago, like 15m. Default: the newest state.",
        value: "TIME",
      },
      index: {
        summary: "From a bucket: restore the state after this log entry.",
        value: "N",
        range: [1, Number.MAX_SAFE_INTEGER],
      },
      cluster: CLUSTER_OPTION,
      list: {
        summary:
          "Show the clusters in a bucket, with their topics and the times that can be restored.",
        overrules: ["node-id", "to", "index", "borrow", "take-over", "instead-of", "bootstrap"],
      },
      bootstrap: {
        summary:
          "Run before every start of every node, with the node's environment. Restores only on the first node of RF_HA_NODES, and only if all nodes are empty. The others then join by themselves.",
        overrules: ["node-id"],
      },
      borrow: {
        summary:
          "For a drill: read the packs of the old cluster, which keeps them and may delete them.",
        yieldsTo: "topic",
      },
      "take-over": {
        summary:
          "Replace the old cluster: it stops writing to the bucket, and the restored cluster owns its packs.",
      },
      "instead-of": {
        summary:
          "With --take-over of a cluster that was taken over before: the cluster that owns its packs now, which is replaced too.",
        needs: "take-over",
        value: "ID",
      },
      topic: { summary: "Restore only this topic, into a running cluster.", value: "TOPIC" },
      as: {
        summary: "The name of the restored topic. Default: its name in the backup.",
        needs: "topic",
        value: "TOPIC",
      },
      earlier: EARLIER_OPTION,
      token: { ...TOKEN_OPTION, needs: "topic" },
      "token-file": { ...TOKEN_FILE_OPTION, needs: "topic" },
      ca: { ...CA_OPTION, needs: "topic" },
      json: JSON_OPTION,
    },
    examples: [
      "ayder restore ./node.backup ./restored --json",
      "ayder restore ./node.backup http://localhost:1109 --topic clicks --as clicks.old",
    ],
  },
  certs: {
    summary: "Create a certificate authority (CA) and a certificate for each node of a cluster.",
    arguments: [],
    options: {
      out: {
        summary: "The directory to write the files to.",
        value: "DIR",
        isRequired: true,
        completes: "directory",
      },
      nodes: {
        summary: "Ids of the nodes, separated by commas.",
        value: "IDS",
        isRequired: true,
        repeats: "commas",
      },
      days: {
        summary:
          "How many days the certificates of the nodes are valid. A new authority is valid for 3650 days.",
        value: "N",
        fallback: "365",
        range: [1, 3650],
      },
      hosts: {
        summary:
          "Names and IP addresses besides localhost, separated by commas. Existing certificates gain them.",
        value: "HOSTS",
        repeats: "commas",
        fallback: "",
      },
      json: JSON_OPTION,
    },
    examples: ["ayder certs --out ./certs --nodes node1,node2,node3 --hosts ayder.example"],
  },
  "check-config": {
    summary:
      "Check flags, environment variables and the configuration file, and report all problems.",
    details:
      "The command also prints the warnings that a node would log, for example about a short token. With --json it prints the lists problems and notices.",
    arguments: [],
    options: { json: JSON_OPTION },
    takesSettings: true,
    examples: ["RF_SEGMENT_BYTES=67108864 ayder check-config --json"],
  },
  healthcheck: {
    summary: "Check whether the node on this machine is ready. Meant for container health checks.",
    details:
      "The command uses the same settings as the node to find its address. Exit status 0: the node is ready. With HTTPS the command accepts any certificate, because it sends no secret. With --ca it accepts only certificates from this authority, for any host name.",
    arguments: [],
    options: { ca: CA_OPTION, json: JSON_OPTION },
    takesSettings: true,
    examples: ["RF_HTTP_ADDR=localhost:1109 ayder healthcheck"],
  },
  docs: {
    summary:
      "Print a page of the documentation, or search it. For a node that does not start, is not ready or has lost data: recovery.",
    arguments: [
      {
        name: "page",
        summary: "The page to print, or words to search for. Default: configuration.",
        isOptional: true,
        isOpen: true,
        isList: true,
        choices: [...PAGES_BY_NAME.keys()],
      },
    ],
    options: { json: JSON_OPTION },
    examples: ["ayder docs tutorial", "ayder docs recovery", "ayder docs disk full"],
  },
  completion: {
    summary: "Print a completion script for a shell.",
    arguments: [{ name: "shell", summary: "The shell.", choices: SHELLS }],
    options: { json: JSON_OPTION },
    examples: [
      "source <(ayder completion bash)",
      "ayder completion zsh > _ayder",
      "ayder completion fish > ayder.fish",
    ],
  },
  version: {
    summary: "Print the version.",
    arguments: [],
    options: {
      verbose: {
        summary:
          "Also print the commit, Bun version, build target, disk backend, liburing and kernel.",
      },
      json: JSON_OPTION,
    },
    examples: ["ayder version", "ayder version --verbose"],
  },
  help: {
    summary: "List all commands, or print the help of one command.",
    arguments: [{ name: "command", summary: "The command.", isOptional: true }],
    options: { json: JSON_OPTION },
    examples: ["ayder help", "ayder help bench"],
  },
} as const satisfies Readonly<Record<string, CommandSpec>>;

/** The name of a CLI command. */
export type CommandName = keyof typeof COMMANDS;

/** The commands under the headings of `ayder help`. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly CommandName[]>> = {
  "Run a node": ["serve", "status", "cluster", "erase", "check-config", "healthcheck", "certs"],
  "Write and read": ["produce", "consume", "tail", "import", "export", "sql", "kv"],
  "Manage topics and jobs": ["topics", "groups", "task", "queue", "schedules", "transactions"],
  "Back up and recover": ["backup", "verify", "restore", "inspect", "repair", "reload", "claim"],
  "Try it out": ["prove", "bench", "sandbox"],
  Help: ["help", "docs", "completion", "version"],
};

/** The CLI commands as `[name, definition]` pairs, in the order of `COMMANDS`, typed as the general `CommandSpec`. */
export const COMMAND_LIST = Object.entries(COMMANDS) as readonly [CommandName, CommandSpec][];
