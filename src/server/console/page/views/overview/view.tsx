// The overview: what is wrong, the figures of the last hour, the nodes, the busiest topics and the shared limits.

import type { VNode } from "preact";
import type { Address } from "../../address.ts";
import { counted, short, size, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import type { Fields } from "../../node.ts";
import { Figure, Figures, Page, Shown } from "../../parts/layout.tsx";
import { useMay, WHOLE_NODE } from "../../rights.ts";
import { Charts } from "./charts.tsx";
import { Busiest, Nodes } from "./lists.tsx";
import { Memory } from "./memory.tsx";
import "./overview.css";
import { Problems } from "./problems.tsx";
import { Shares } from "./shares.tsx";

const OVERVIEW = { path: "/admin/overview" };

function leadOf({ nodes, term }: Fields): string {
  const leader = nodes.find(({ role }: Fields) => role === "leader");
  return leader === undefined
    ? "No node leads at the moment. Writes wait for an election."
    : `${leader.node_id} leads ${counted(nodes.length, "node")}, in term ${term}.`;
}

function Totals({ overview }: { readonly overview: Fields }): VNode {
  const { nodes } = overview;
  const up = nodes.filter(({ state }: Fields) => state !== "down").length;
  return (
    <Figures>
      <Figure label="Writes per second">{short(overview.writes_per_second)}</Figure>
      <Figure label="Reads per second">{short(overview.reads_per_second)}</Figure>
      <Figure label="Topics">{whole(overview.topic_count)}</Figure>
      <Figure label="Stored">{size(overview.bytes)}</Figure>
      <Figure label="Nodes up" tone={up < nodes.length ? "bad" : undefined}>
        {up} of {nodes.length}
      </Figure>
    </Figures>
  );
}

/** The view. A token for some topics gets no charts, which would tell of the others. */
export function OverviewView(_: Address): VNode {
  const loaded = useReply(OVERVIEW);
  // The last reply would show nodes as ready that may all be dead.
  const overview = loaded.error === undefined ? loaded : { error: loaded.error };
  const hasCharts = useMay("read", WHOLE_NODE);
  return (
    <Page
      title="Overview"
      actions={overview.data && <span class="quiet">{leadOf(overview.data)}</span>}
    >
      <Problems />
      <Shown of={overview}>
        {(data) => (
          <>
            <Totals overview={data} />
            <div class={hasCharts ? "overview" : "columns"}>
              {hasCharts && <Charts />}
              <Nodes nodes={data.nodes} call={OVERVIEW} />
              <Busiest topics={data.busiest_topics} call={OVERVIEW} />
            </div>
            <Memory />
            <Shares />
          </>
        )}
      </Shown>
    </Page>
  );
}
