// `ayder erase`: has every member erase deleted data from its files, and waits until all are done. A node forgets its erasure when
// it restarts, and a re-sync can bring it old files. So each round asks every member, and the command ends only when all are done
// in the same round.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { Erasure, Membership } from "../../../server/http/schemas/reply-types.ts";
import { Connection } from "../connection.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { type NodeRequest, type Plan, printOutcome, type Session } from "./plan.ts";
import { membershipOf, safeUrlOf } from "./status.ts";
import { durationOption } from "./topics.ts";

const POLL_MS = 500;
/** A frozen node must not keep the command from the others for long. */
const ANSWER_MS_MAX = 10_000;

const SHOW: NodeRequest = { act: "ask for the erasure", path: "/admin/erase" };
const BEGIN: NodeRequest = { act: "start the erasure", method: "POST", path: SHOW.path };

/** Builds the request of `ayder erase`, and the function that runs the command. */
export function erase({ values }: Given<"erase">): Plan {
  const timeoutMs = durationOption("timeout", values.timeout) ?? 0;
  if (timeoutMs < 1000)
    throw new FatalError("invalid_arguments", `--timeout ${values.timeout}: must be at least 1s`);
  return {
    request: BEGIN,
    sequel: { note: "Send that to every member. Then, until each says done:", request: SHOW },
    run: (session) => eraseAll(session, timeoutMs),
  };
}

/** What a round has found out about a member. */
interface Finding {
  readonly id: string;
  readonly erasure: Erasure | undefined;
  /** Why it does not advance. */
  readonly trouble: string | undefined;
}

async function eraseAll(session: Session, timeoutMs: number): Promise<void> {
  const begun = new Set<string>();
  /** When each member has last advanced, and how many files it had left then. */
  const advanced = new Map<string, { readonly atMs: number; readonly filesLeft: number }>();
  const isStuck = ({ id, erasure, trouble }: Finding): boolean => {
    const now = { atMs: performance.now(), filesLeft: erasure?.files_left ?? Infinity };
    const last = advanced.getOrInsert(id, now);
    if (erasure?.state === "done" || (erasure && now.filesLeft !== last.filesLeft))
      advanced.set(id, now);
    else if (trouble !== undefined) return now.atMs - last.atMs >= timeoutMs;
    return false;
  };
  for (let membership = await membershipOf(session); ; await Bun.sleep(POLL_MS)) {
    const findings = await askAll(session, membership, begun);
    const open = findings.filter(({ erasure }) => erasure?.state !== "done");
    const before = membership;
    // A member that joins meanwhile may copy files that are not erased yet.
    membership = await membershipOf(session).catch((error: unknown) => {
      if (error instanceof NodeUnavailable) return before;
      throw error;
    });
    const ids = findings.map(({ id }) => id);
    if (open.length === 0 && membership.nodes.every((node) => ids.includes(node.node_id))) {
      session.output.progress("");
      const sentence = `Erased the deleted data from the files of ${ids.join(", ")}`;
      return printOutcome(session, { ok: true, node_ids: ids }, sentence);
    }
    // Members that advance are waited for, so that the verdict names only those that need help.
    if (findings.filter(isStuck).length === open.length && open.length > 0) {
      session.output.progress("");
      const troubles = open.map(({ id, trouble }) => `${id} ${trouble}`).join("; ");
      const done = ids.filter((id) => !open.some((one) => one.id === id)).join(", ") || "none";
      throw new NodeUnavailable(
        `The erasure is not complete: ${troubles}. Done: ${done}. Remove the cause, and repeat this command`,
        true,
      );
    }
    // A line that wraps could not be replaced.
    session.output.progress(`Erasing: ${open.map(progressOf).join(", ")}`.slice(0, 79));
  }
}

const progressOf = ({ id, erasure, trouble }: Finding): string =>
  erasure === undefined || trouble !== undefined
    ? `${id} waits`
    : `${id} has ${erasure.files_left} files left`;

/** Asks every member, and starts the erasures that are missing. A reply counts for the node that it names, whatever its address. */
async function askAll(
  session: Session,
  { nodes }: Membership,
  begun: Set<string>,
): Promise<Finding[]> {
  const { access } = session;
  const erasures = new Map<string, Erasure>();
  const failures = new Map<string, string>();
  const ask = async (url: URL): Promise<void> => {
    const connection = new Connection({ ...access, urls: [url] });
    const send = ({ act, method, path }: NodeRequest): Promise<Erasure> =>
      connection.during(
        act,
        connection.ayder.cluster.json({ method, path, attemptsMax: 1, timeoutMs: ANSWER_MS_MAX }),
      );
    let id = url.href;
    try {
      let erasure = await send(SHOW);
      id = erasure.node_id;
      // An erasure that began before this command may have missed a deletion.
      if (erasure.state === "none" || !begun.has(id)) erasure = await send(BEGIN);
      begun.add(erasure.node_id);
      erasures.set(erasure.node_id, erasure);
    } catch (error) {
      if (!(error instanceof NodeUnavailable) || error.refusal["error"] === "forbidden")
        throw error;
      const isOld = error.refusal["error"] === "route_not_found";
      failures.set(id, isOld ? "Its version cannot erase: upgrade it" : error.message);
    }
  };
  const ownUrls = nodes.map((node) => safeUrlOf(session, node));
  const urls = [...access.urls, ...ownUrls].filter((url) => url !== undefined);
  await Promise.all(new Map(urls.map((url) => [url.href, url])).values().map(ask));
  return nodes.map(({ node_id: id }, i): Finding => {
    const erasure = erasures.get(id);
    if (erasure !== undefined) return { id, erasure, trouble: troubleOf(erasure) };
    const url = ownUrls[i] ?? (nodes.length === 1 ? access.urls[0] : undefined);
    const why = failures.get(id) ?? failures.get(url?.href ?? "") ?? "Add its address to --url";
    return { id, erasure, trouble: `is down or cannot be asked (${why})` };
  });
}

const OBSTACLES: Readonly<Record<Erasure["waits_for"][number]["kind"], string>> = {
  follower: "to catch up",
  transfer: "to end its re-sync",
  bucket: "the upload to the bucket",
  watch: "a watch of keys that is behind",
  backup: "a backup or a re-sync that reads its old files",
  disk: "free disk space",
  damage: "the repair of a damaged file",
  transaction: "an open Kafka transaction in a compacted topic",
};

function troubleOf({ waits_for: obstacles }: Erasure): string | undefined {
  const texts = obstacles.map(({ kind, node_id: id = "" }) => `${id} ${OBSTACLES[kind]}`.trim());
  return texts.length === 0 ? undefined : `waits for ${[...new Set(texts)].join(" and for ")}`;
}
