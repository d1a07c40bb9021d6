// `ayder restore --bootstrap`: restores a backup where a cluster would otherwise be formed empty. It runs before every start, so
// it must never replace a cluster that exists: like the forming of a cluster, it waits until every other node says that it is empty.

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { ClusterConfig, Config, ConfigInput } from "../../base/config/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import {
  addressText,
  fitsStateFile,
  type Member,
  type Membership,
} from "../../base/model/cluster.ts";
import { changeMembership, copyOf, type Files, META_FILE } from "../../engine/log/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { askReady, configOf, readyUrl } from "./healthcheck.ts";
import type { Output } from "./terminal.ts";

const ASK_MS = 500;
/** Rounds of questions between two lines about the nodes that have not answered. */
const ROUNDS_PER_LINE = 20;

type ListedNode = ClusterConfig["nodes"][number];

/** The node that restores. */
export interface Founder {
  /** Undefined for a single node, which has the default id. */
  readonly nodeId: string | undefined;
  /** Makes the other listed nodes members of the restored directory's cluster. */
  readonly addOthers: (files: Files) => void;
}

/** Waits until it is known whether this node is to restore into `directory`. Returns the reason if it is not. */
export async function founderOf(
  input: ConfigInput,
  directory: string,
  output: Output,
): Promise<Founder | string> {
  const config = configOf(input);
  const [first, ...others] = config.cluster?.nodes ?? [];
  if ([META_FILE, copyOf(META_FILE)].some((name) => existsSync(join(directory, name))))
    return `${directory} belongs to a node`;
  if (first === undefined) return { nodeId: undefined, addOthers: () => undefined };
  if (first.nodeId !== config.cluster?.nodeId)
    return `this node copies the data from ${first.nodeId}`;
  for (let round = 0; ; round++) {
    const states = await Promise.all(others.map((node) => stateOf(node, config)));
    const named = (state: State): string =>
      others.flatMap(({ nodeId }, i) => (states[i] === state ? nodeId : [])).join(", ");
    if (states.includes("member")) return `the cluster exists on ${named("member")}`;
    if (!states.includes("unknown")) break;
    if (round % ROUNDS_PER_LINE === 0)
      output.complain(`Waiting for ${named("unknown")} to answer on port ${config.httpPort}`);
    await Bun.sleep(ASK_MS);
  }
  return {
    nodeId: first.nodeId,
    addOthers: (files) => changeMembership(files, (alone) => withOthers(alone, [first, ...others])),
  };
}

type State = "empty" | "member" | "unknown";

async function stateOf({ host }: ListedNode, config: Config): Promise<State> {
  try {
    const reply = await askReady(readyUrl({ ...config, httpHost: host }));
    const { ready, reason, empty } = (await reply.json()) as Partial<Wire.Readiness>;
    if (empty === true) return "empty";
    // A node that has not opened its directory yet gives this reason too.
    return typeof ready === "boolean" && reason !== "waiting_for_peers" ? "member" : "unknown";
  } catch {
    return "unknown";
  }
}

/** The others are like voters that have lost their disks: learners, which the leader promotes once they have the log. */
function withOthers(alone: Membership, nodes: readonly ListedNode[]): Membership {
  const members = nodes
    .map((node): Member => {
      const { nodeId, priority } = node;
      const own = alone.members.find((member) => member.nodeId === nodeId);
      const other = { nodeId, httpUrl: "", incarnation: "", isReturning: true };
      return { ...(own ?? other), address: addressText(node), priority };
    })
    .sort((left, right) => (left.nodeId < right.nodeId ? -1 : 1));
  const learners = members.flatMap(({ nodeId, isReturning }) => (isReturning ? nodeId : []));
  const membership = { ...alone, learners, members };
  if (fitsStateFile(membership)) return membership;
  throw new FatalError(
    "invalid_configuration",
    "Cannot form the cluster: the ids and host names of its nodes together are too long",
  );
}
