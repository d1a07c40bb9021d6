// The view of topics: their list, or one topic with its figures and tabs.

import type { VNode } from "preact";
import { type Address, href } from "../../address.ts";
import { moment, relative, short, size, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { type Fields, path } from "../../node.ts";
import { Figure, Figures, Page, Shown, Tabs } from "../../parts/layout.tsx";
import { Schedules } from "../schedules/list.tsx";
import { TopicList } from "./list.tsx";
import { Messages } from "./messages.tsx";
import { isCompacted } from "./note.ts";
import { Partitions, recordsOf } from "./partitions.tsx";
import { keptOf } from "./retention.ts";
import { Settings } from "./settings.tsx";
import { OpenTransactions } from "./transactions.tsx";
import { WriteMessage } from "./write.tsx";
import "./topics.css";

const TABS = {
  messages: "Messages",
  partitions: "Partitions and groups",
  schedules: "Schedules",
  settings: "Settings",
};

function TopicFigures({ topic }: { readonly topic: Fields }): VNode {
  const sum = (of: (partition: Fields) => number): number =>
    topic.partition_details.reduce((total: number, one: Fields) => total + of(one), 0);
  const [kept, alsoKept] = keptOf(topic);
  return (
    <Figures>
      <Figure label={isCompacted(topic) ? "Offsets" : "Records"}>{whole(sum(recordsOf))}</Figure>
      <Figure label="Size">{size(sum(({ bytes }) => bytes))}</Figure>
      <Figure label="Writes/s">{short(topic.writes_per_second ?? 0)}</Figure>
      <Figure label="Reads/s">{short(topic.reads_per_second ?? 0)}</Figure>
      <Figure label="Partitions">{topic.partitions}</Figure>
      <Figure label="Retention" note={alsoKept}>
        {kept}
      </Figure>
      {topic.expires_ms !== undefined && (
        <Figure label="Expires" note={moment(topic.expires_ms)}>
          {relative(topic.expires_ms)}
        </Figure>
      )}
    </Figures>
  );
}

const noteOf = ({ closed, mode }: Fields): string | false =>
  closed
    ? "The topic is closed: it takes no more records."
    : mode === "rocket" && "The records are only in the memory of the leader.";

function Topic({
  name,
  query,
}: {
  readonly name: string;
  readonly query: Address["query"];
}): VNode {
  const loaded = useReply(path`/broker/topics/${name}`);
  const { tab: wanted = "" } = query;
  const tab = Object.hasOwn(TABS, wanted) ? wanted : "messages";
  const tabs = Object.entries(TABS).map(([id, label]) => ({
    id,
    label,
    href: href(["topics", name], { tab: id === "messages" ? undefined : id }),
  }));
  return (
    <Page
      title={name}
      above={[["Topics", href(["topics"])]]}
      note={loaded.data && noteOf(loaded.data)}
      actions={loaded.data && !loaded.data.closed && <WriteMessage topic={loaded.data} />}
    >
      <Shown of={loaded}>
        {(topic) => (
          <div class="topic" key={topic.topic_id}>
            <TopicFigures topic={topic} />
            <OpenTransactions topic={topic} />
            <Tabs current={tab} tabs={tabs} />
            {tab === "messages" && <Messages topic={topic} query={query} />}
            {tab === "partitions" && <Partitions topic={topic} />}
            {tab === "schedules" && <Schedules topic={name} query={query} />}
            {tab === "settings" && <Settings topic={topic} />}
          </div>
        )}
      </Shown>
    </Page>
  );
}

/** The list of topics, or the topic that the address names. */
export function TopicsView(address: Address): VNode {
  const [name] = address.segments;
  return name === undefined ? (
    <TopicList {...address} />
  ) : (
    <Topic key={name} name={name} query={address.query} />
  );
}
