// The problems of the cluster, each with links to its cause and to the documentation.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { setOfQueue } from "../../../../../client/board/mod.ts";
import type { Problem, ProblemList } from "../../../../http/schemas/reply-types.ts";
import { href } from "../../address.ts";
import { allGroups } from "../../groups.ts";
import { type Loaded, useLoaded, useReply } from "../../loading.ts";
import { sentenceOf } from "../../names.ts";
import { CopyCurl } from "../../parts/curl.tsx";
import { Icon } from "../../parts/icon.tsx";
import { Shown } from "../../parts/layout.tsx";
import { Words } from "../../parts/words.tsx";
import { ROOT } from "../../root.ts";
import { problemOf } from "../groups/pace.ts";

const PROBLEMS = { path: "/admin/problems" };
const EVERY_MS = 1000;
/** The age of a lag costs the node a read in each partition, so many groups are asked for less often. */
const [GROUPS_EVERY_MS, GROUPS_REST_FACTOR] = [5000, 20];
/** So many problems are shown until the user asks for all. */
const FIRST = 5;

/** The node's own copy of a page of the documentation, which needs no internet. */
const ownPage = (url: string): string => `${ROOT}/docs/${url.split("/").slice(-2).join("/")}`;

function Cause({ problem }: { readonly problem: Problem }): VNode | null {
  const { code, node, topic, group, queue } = problem;
  if (code.startsWith("hook_")) return <a href={href(["hooks"])}>Show hooks</a>;
  if (topic === undefined) return node === undefined ? null : <ShowNode node={node} />;
  if (code === "schedule_refused")
    return <a href={href(["topics", topic], { tab: "schedules" })}>Show schedules</a>;
  const set = topic.endsWith(".dead") ? undefined : setOfQueue({ topic, group: queue ?? "" });
  if (code.startsWith("dead_") && set !== undefined)
    return <a href={href(["tasks", set], { tab: "dead" })}>Show dead tasks</a>;
  if (code.startsWith("dead_") && queue !== undefined)
    return <a href={href(["queues", topic, queue], { state: "dead" })}>Show dead jobs</a>;
  if (queue !== undefined) return <a href={href(["queues", topic, queue])}>Show queue</a>;
  if (group !== undefined) return <a href={href(["groups", topic, group])}>Show group</a>;
  return <a href={href(["topics", topic])}>Show topic</a>;
}

function ShowNode({ node }: { readonly node: string }): VNode {
  const show = (): void => document.getElementById(`node-${node}`)?.focus();
  return (
    <button type="button" onClick={show}>
      Show node
    </button>
  );
}

const Row = ({ problem }: { readonly problem: Problem }): VNode => (
  <li class={problem.severity === "critical" ? "bad" : "warn"}>
    <Icon name="alert" />
    <p>
      <span class="unseen">{problem.severity}: </span>
      <Words>{sentenceOf(problem)}</Words>
    </p>
    <span class="links">
      <Cause problem={problem} />
      <a href={ownPage(problem.docs)}>What to do</a>
    </span>
  </li>
);

/** The problems that the node has found, and those that the views of groups add. It is no all-clear until the groups are known. */
function useAllProblems(): Loaded<ProblemList> {
  const { data, error } = useReply<ProblemList>(PROBLEMS, EVERY_MS);
  const groups = useLoaded(
    "groups",
    (signal) => allGroups(undefined, signal),
    GROUPS_EVERY_MS,
    GROUPS_REST_FACTOR,
  );
  if (data === undefined) return { error };
  const ofGroups = groups.data?.flatMap((group) => problemOf(group, data.problems) ?? []) ?? [];
  const problems = [...new Set([...data.problems, ...ofGroups])];
  if (problems.length > 0) return { data: { ...data, problems }, error };
  return { data: groups.data && data, error: error ?? groups.error };
}

/** The list of problems, or the all-clear. */
export function Problems(): VNode {
  const loaded = useAllProblems();
  const [showsAll, setShowsAll] = useState(false);
  return (
    <Shown of={loaded}>
      {({ problems, truncated }) => (
        <section class="card problems" aria-label="Problems">
          <ul>
            {problems.slice(0, showsAll ? undefined : FIRST).map((one) => (
              <Row
                key={[one.code, one.node, one.topic, one.group, one.queue].join()}
                problem={one}
              />
            ))}
            {problems.length === 0 && loaded.error === undefined && (
              <li class="good">
                <Icon name="check" />
                <p>
                  No problems. <span class="quiet">All nodes are up, and consumers keep pace.</span>
                </p>
              </li>
            )}
            {problems.length > FIRST && (
              <li>
                <button type="button" onClick={() => setShowsAll(!showsAll)}>
                  {showsAll
                    ? "Show fewer"
                    : `Show ${truncated ? "the first" : "all"} ${problems.length} problems`}
                </button>
              </li>
            )}
          </ul>
          <CopyCurl call={PROBLEMS} isTerse />
        </section>
      )}
    </Shown>
  );
}
