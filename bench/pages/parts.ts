// Renders the parts of the benchmarks page that need only a paragraph or a table each. A sentence that describes a method takes
// the options from the summary, so it states what was run.

import {
  counted,
  figure,
  NOT_MEASURED,
  type Part,
  partOf,
  type Rows,
  table,
  withCommands,
} from "./summary.ts";

/** The figures of `bench/cluster-failover.ts`, in milliseconds. */
export type Failover = Record<"nextWrite" | "ready", Record<"median" | "worst", number>>;

/** The figures of `bench/workers.ts --tasks` and `bench/python-workers.ts`, with the milliseconds from a send to its result. */
export type Tasks<Other extends string> = Rows & { readonly resultMs: Numbers<"ayder" | Other> };

type Numbers<Name extends string> = Readonly<Record<Name, number>>;
type Idle = Numbers<
  | "binaryMB"
  | "readyMsMedian"
  | "readyMsWorst"
  | "restMiB"
  | "privateMiB"
  | "moreMiB"
  | "connections"
  | "restPercent"
  | "firstPercent"
>;
type Reading = Numbers<"betweenMB" | "processorMs" | "grownMB"> & { readonly reader: string };
type Sizes = Numbers<"directoryMiB" | "segmentsMiB">;
type Compaction = Numbers<"liveMiB"> &
  Record<"byItself" | "whenAsked", Sizes> & { readonly p99: Numbers<"compacted" | "plain"> };

const published = partOf<Rows>("published", ({ settings, ...rows }) => [
  `Three nodes take single records of ${settings["bytes"]} bytes over HTTP/1.1 on ${settings["connections"]} connections: as fast as they answer, and then at a fixed half of that rate. At the fixed rate, the client's latency counts from when a request was due. Every request has \`timing=1\`, so the leader reports its own times. The figures are medians of ${counted(settings["rounds"], "round")} of ${settings["seconds"]} s.`,
  table(rows),
]);

const tail = partOf<Rows>("tail", ({ settings, ...rows }) => [
  `A client writes ${figure(Number(settings["rate"]))} records of ${settings["bytes"]} bytes a second for ${settings["seconds"]} s, one per request, after as long a warm-up. Its times count from when a request was due, so they include up to 1 ms of its own timer. The server's time is \`server_us\`, from the start of the handler to the reply, with the fsyncs.`,
  table(rows),
]);

const floor = partOf<Rows>("floor", ({ settings, ...rows }) => [
  `The floor is a server on Elysia that does only one write and one sync for each pass of its event loop. Both servers keep their data in memory, so that no disk hides their own delays. A client writes ${figure(Number(settings["rate"]))} records of 64 bytes a second, and its times count from the send. The figures are lower quartiles of ${counted(settings["rounds"], "interleaved round")} of ${settings["seconds"]} s.`,
  table(rows),
]);

const ceiling = partOf<Rows>("ceiling", ({ settings, ...rows }) => [
  `Three nodes take single records of 64 bytes on ${settings["connections"]} connections for ${settings["seconds"]} s, after as long a warm-up. More cores cannot help the leader's main thread, so its time per write limits the rate. In the last row it has the lowest priority, so its log entries grow as they would at its limit.`,
  table(rows),
]);

const garbage = partOf<Rows>("garbage", ({ settings, ...rows }) => [
  `One client sends ${figure(Number(settings["requests"]))} requests, one at a time, after three times as many that warm the node up. Garbage is the growth of the node's private memory while its collector is off.`,
  table(rows),
]);

const delay = partOf<Rows>("cluster-delay", ({ settings, header, rows }) => [
  `Three nodes take single records of ${settings["bytes"]} bytes over HTTP/1.1. A TCP proxy on loopback delays the bytes between the nodes, but not those of the client. It runs in the client's process, and the figures include its cost. They are medians of ${counted(settings["rounds"], "round")} of ${settings["seconds"]} s.`,
  table({ header, rows }),
]);

const ratios = partOf<Rows>("ratios", ({ settings, header, rows }) => [
  `Both sides are interleaved, and the figures are medians of up to ${counted(settings["rounds"], "round")}.`,
  table({ header, rows }),
]);

const failover = partOf<Failover>("cluster-failover", ({ settings, nextWrite, ready }) => [
  `The leader of ${counted(settings["nodes"], "node")} is killed ${counted(settings["kills"], "time")} with \`SIGKILL\`, beside the writes of ${counted(settings["clients"], "client")}.`,
  table({
    header: ["from the kill until", "median", "worst"],
    rows: [
      [
        "the next acknowledged write",
        `${figure(nextWrite.median)} ms`,
        `${figure(nextWrite.worst)} ms`,
      ],
    ],
  }),
  `A killed node is ready ${figure(ready.median)} ms after its start (median; worst ${figure(ready.worst)} ms).`,
]);

const availability = partOf<Record<"failed" | "pauses", Rows>>(
  "availability",
  ({ settings, failed, pauses }) => [
    `Three nodes run with their default timeouts on modelled disks, without io_uring. A sync takes ${settings["syncMs"]} ms unless a row says otherwise, and reads are free. A client sends plain HTTP writes to a follower, which in Ayder ${settings["writes"]}s them. It repeats none, and waits up to ${settings["timeoutSeconds"]} s for each. Each new Raft term counts as an election.`,
    table(failed),
    `A pause lasts until a write that was sent after the fault succeeds (${counted(settings["rounds"], "round")}).`,
    table(pauses),
  ],
);

const idle = partOf<Idle>("idle", ({ settings, ...it }) => [
  table({
    header: ["", ""],
    rows: [
      ["binary", `${figure(it.binaryMB, 1)} MB`],
      [
        "ready on an empty directory",
        `${figure(it.readyMsMedian)} ms (median of ${counted(settings["starts"], "start")}; worst ${figure(it.readyMsWorst)} ms)`,
      ],
      [
        "memory when idle",
        `${figure(it.restMiB)} MiB, of which ${figure(it.privateMiB)} are private and the rest pages of files; ${figure(it.moreMiB)} MiB more with ${figure(it.connections)} idle connections`,
      ],
      [
        "CPU when idle",
        `${figure(it.restPercent, 1)} % after ${6 * Number(settings["seconds"])} s; ${figure(it.firstPercent, 1)} % in the first ${settings["seconds"]} s, while the node prepares its next log file`,
      ],
    ],
  }),
]);

const quietTopic = partOf<{ rows: readonly Reading[] }>("quiet-topic", ({ settings, rows }) => {
  const sizes = [...new Set(rows.map(({ betweenMB }) => `${figure(betweenMB)} MB`))];
  return [
    `A node that has just started reads 100 records of 8 partitions, between which lie ${sizes.join(" or ")} of another topic. The figures are medians of ${counted(settings["rounds"], "round")}, for the node and its query process together.`,
    table({
      header: [
        "reader",
        ...sizes.map((size) => `CPU ms, ${size}`),
        `growth of peak memory, ${sizes.at(-1)}`,
      ],
      rows: [...Map.groupBy(rows, ({ reader }) => reader)].map(([reader, readings]) => [
        reader.replace("sql", "SQL"),
        ...readings.map(({ processorMs }) => figure(processorMs, 1)),
        `${figure(readings.at(-1)?.grownMB, 1)} MB`,
      ]),
    }),
  ];
});

type KeyReading = Numbers<"partitions" | "ownMs" | "allMs"> & { readonly reader: string };

const oneKey = partOf<{ rows: readonly KeyReading[] }>("one-key", ({ settings, rows }) => [
  `A reader gets the 20 records of one key among ${figure(Number(settings["records"]))} of about 180 bytes, most of them in compressed files. The figures are medians of ${counted(settings["rounds"], "round")}.`,
  table({
    header: ["reader", "partitions", "CPU ms, the key's partition", "CPU ms, all partitions"],
    rows: rows.map(({ reader, partitions, ownMs, allMs }) => [
      reader,
      figure(partitions),
      figure(ownMs),
      figure(allMs),
    ]),
  }),
]);

const largeNode = partOf<Numbers<"peakMB" | "longestHoldMs">>(
  "large-node",
  ({ settings, ...it }) => [
    `A node with 20,000 partitions, 200 work queues and ${settings["gib"]} GiB of log is shown a memory limit of ${settings["limit-gib"]} GiB, and serves writers, consumers, workers, SQL, listings and scrapes for ${settings["seconds"]} s. Its processes together peaked at ${figure(it.peakMB)} MB of resident memory. Between two health checks its main thread never used more than ${figure(it.longestHoldMs)} ms of CPU time.`,
  ],
);

const client = partOf<Rows>("client", ({ settings, header, rows }) => [
  `${counted(settings["callers"], "caller")} each await one \`produce\` of ${settings["bytes"]} bytes, or one \`XADD\` of ioredis with auto-pipelining. The figures are medians of ${counted(settings["rounds"], "round")} of ${settings["seconds"]} s.`,
  table({ header, rows }),
]);

const workers: Part = (results) => {
  const runs = [
    { name: "`work`", summary: results<Rows>("workers") },
    { name: "`work` without leasing ahead", summary: results<Rows>("workers-no-prefetch") },
  ].flatMap(({ name, summary }) => (summary === undefined ? [] : [{ name, ...summary }]));
  const settings = runs[0]?.settings;
  if (settings === undefined) return NOT_MEASURED;
  return withCommands(runs, [
    `One worker empties a queue of ${counted(settings["jobs"], "job")} with a handler that takes ${settings["handler-ms"]} ms. BullMQ does not lease ahead. The figures are medians of ${counted(settings["rounds"], "round")}.`,
    table({
      header: ["", "concurrency", "Ayder jobs/s", "BullMQ jobs/s", "ratio"],
      rows: runs.flatMap(({ name, rows }) => rows.map((row) => [name, ...row])),
    }),
  ]);
};

const roundTrip = (ours: number, name: string, theirs: number): string =>
  `From sending one task until its sender has the result takes ${figure(ours, 1)} ms, and with ${name} ${figure(theirs, 1)} ms (medians).`;

const tasks = partOf<Tasks<"bullmq">>("tasks", ({ settings, rows, resultMs }) => [
  `The same with ${counted(settings["jobs"], "task")}.`,
  table({ header: ["concurrency", "Ayder tasks/s", "BullMQ jobs/s", "ratio"], rows }),
  roundTrip(resultMs.ayder, "BullMQ", resultMs.bullmq),
]);

const pythonWorkers = partOf<Tasks<"celery">>(
  "python-workers",
  ({ settings, header, rows, resultMs }) => [
    `One process of ${settings["python"]} works on a queue of ${counted(settings["jobs"], "job")} with an empty handler. Celery ${settings["celery"]} and Dramatiq ${settings["dramatiq"]} use Redis with \`appendfsync always\` and hiredis, acknowledge after the job, store no results, and fetch ${counted(settings["prefetch"], "job")} ahead for each handler. Celery has the pool \`solo\` for one handler, and \`threads\` for more. Ayder has its defaults. The servers count the acknowledged jobs while the queue goes from 90 % to 10 %, for at most ${settings["seconds"]} s. The figures are medians of ${counted(settings["rounds"], "round")}.`,
    table({ header, rows }),
    roundTrip(resultMs.ayder, "Celery", resultMs.celery),
  ],
);

const celery = partOf<Rows>("celery", ({ settings, header, rows }) => [
  `One [Celery application](../docs/integrations/celery.md) runs on one node and on Redis with \`appendfsync always\`, in turns. One process sends ${counted(settings["tasks"], "empty task")}. Then a prefork worker with two children and late acks runs them, and stores their results (medians of ${counted(settings["rounds"], "round")}).`,
  table({ header, rows }),
]);

const compaction = partOf<Compaction>(
  "compaction",
  ({ settings, liveMiB, byItself, whenAsked, p99 }) => [
    `After ${figure(settings["updates"])} updates of ${figure(settings["keys"])} keys (${figure(liveMiB, 1)} MiB of live keys and values), one node has ${figure(byItself.directoryMiB - byItself.segmentsMiB, 1)} MiB besides its newest segments. Those take ${figure(byItself.segmentsMiB)} MiB, and ${figure(whenAsked.segmentsMiB)} MiB after \`/admin/compact\`. The p99 of single writes beside 100,000 updates a second is ${figure(p99.compacted, 1)} ms, against ${figure(p99.plain, 1)} ms with a topic that is not compacted: medians of ${counted(settings["rounds"], "turn")} of ${settings["seconds"]} s.`,
  ],
);

const importing = partOf<Numbers<"fileMB" | "fileRows" | "seconds" | "peakMB">>(
  "import",
  ({ fileMB, fileRows, seconds, peakMB }) => [
    `\`ayder import\` checks and stores a CSV file of ${figure(fileMB)} MB (${figure(fileRows)} rows, with keys) at ${figure(fileMB / seconds, 1)} MB/s, or ${figure(fileRows / seconds)} rows/s, in ${figure(peakMB)} MB of memory. The node ran on the same cores.`,
  ],
);

/** The parts, by the names in their markers. */
export const SHORT_PARTS: Readonly<Record<string, Part>> = {
  tail,
  floor,
  ceiling,
  garbage,
  published,
  delay,
  ratios,
  failover,
  availability,
  idle,
  "quiet-topic": quietTopic,
  "one-key": oneKey,
  "large-node": largeNode,
  client,
  workers,
  tasks,
  "python-workers": pythonWorkers,
  celery,
  compaction,
  import: importing,
};
