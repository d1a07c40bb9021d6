// The faults that should fail no write, and the count of failed writes and elections during one.

import { counted } from "../pages/summary.ts";
import { countWrong, loadRecords, RECORD_BYTES } from "./kcat.ts";
import { type Member, type Trio, USUAL_SYNC_MS } from "./trio.ts";
import { Writer } from "./writer.ts";

const WRITE_INTERVAL_MS = 100;

/** A row of the table of failed writes. */
export interface Fault {
  readonly name: string;
  readonly title: string;
  /** Number of records that it loads over Kafka's protocol. */
  readonly records?: number;
  run(trio: Trio, writer: Writer): Promise<void>;
}

/** How large the faults are. */
export interface FaultSizes {
  readonly repeats: number;
  /** The time after each fault. */
  readonly restMs: number;
  readonly megabytes: number;
}

/** The faults, in the order of the table. */
export function faultsOf({ repeats, restMs, megabytes }: FaultSizes): readonly Fault[] {
  const records = Math.round((megabytes * 1e6) / RECORD_BYTES);
  const times = counted(repeats, "time");
  const repeated =
    (strike: (leader: Member, trio: Trio) => Promise<unknown>): Fault["run"] =>
    async (trio, writer) => {
      for (let i = 0; i < repeats; i++) {
        const { leader, follower } = await trio.roles();
        await writer.moveTo(follower.url);
        await strike(leader, trio);
        await Bun.sleep(restMs);
      }
    };
  return [
    {
      name: "slow",
      title: "syncs take 200 ms, and the leader's disk stalls once for 1 s",
      async run(trio) {
        const { leader } = await trio.roles();
        trio.setDisks({ syncMs: 200 });
        await Bun.sleep(restMs);
        await leader.disk.stall(1000);
        await Bun.sleep(5 * restMs);
      },
    },
    {
      name: "stall",
      title: `all disks stall for 1 s, ${times}`,
      run: repeated((_, { members }) => Promise.all(members.map(({ disk }) => disk.stall(1000)))),
    },
    {
      name: "leader-stall",
      title: `the leader's disk stalls for 3 s, ${times}`,
      run: repeated((leader) => leader.disk.stall(3000)),
    },
    {
      name: "pause",
      title: `the leader is paused for 0.8 s, ${times}`,
      run: repeated(async (leader) => {
        leader.signal("SIGSTOP");
        await Bun.sleep(800);
        leader.signal("SIGCONT");
      }),
    },
    {
      name: "restart",
      title: `${counted(repeats, "planned restart")} of the leader`,
      run: repeated(async (leader) => {
        await leader.stop("SIGTERM");
        await leader.start();
      }),
    },
    {
      name: "kcat",
      title: `kcat loads ${megabytes} MB onto disks of 16 MiB/s, on busy processors`,
      records,
      async run(trio) {
        trio.setDisks({ bytesPerSecond: 16 << 20 });
        await loadRecords(trio, records);
        await Bun.sleep(restMs);
      },
    },
  ];
}

/** Runs a fault beside writes to a follower, and returns its cell of the table. Throws if a loaded record is not stored once. */
export async function measureFault(fault: Fault, trio: Trio): Promise<string> {
  const before = await trio.roles();
  using writer = new Writer(trio.system, before.follower.url, WRITE_INTERVAL_MS);
  await fault.run(trio, writer);
  await writer.finish();
  trio.setDisks({ syncMs: USUAL_SYNC_MS, bytesPerSecond: 0 });
  const elections = (await trio.roles()).term - before.term;
  for (const [reason, { length }] of Map.groupBy(writer.failures, String))
    console.error(`${fault.name}, ${trio.system.name}: ${length} × ${reason}`);
  const cell = `${writer.failures.length} of ${writer.sent}; ${counted(elections, "election")}`;
  if (fault.records === undefined) return cell;
  const { missing, surplus } = await countWrong(trio, fault.records);
  if (missing + surplus > 0)
    throw new Error(
      `Of kcat's records, ${missing} are missing and ${surplus} are surplus (${cell})`,
    );
  return `${cell}; each record stored once`;
}
