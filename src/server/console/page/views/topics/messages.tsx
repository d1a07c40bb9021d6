// The messages of a topic, newest first: their pages and the live mode.

import type { VNode } from "preact";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { type Address, go, href } from "../../address.ts";
import { LOCAL } from "../../clocks.ts";
import { size, whole } from "../../format.ts";
import { type Loaded, refreshAll, useLoaded } from "../../loading.ts";
import type { Fields, Query } from "../../node.ts";
import { Card, Empty, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { bytesOf, Preview } from "../../parts/value.tsx";
import { Filters, filterOf } from "./filters.tsx";
import { Message, schemaOf } from "./message.tsx";
import { noteOf } from "./note.ts";
import { type Listed, lacksDecoding, loadNewest, loadPage, type Page, pageCall } from "./pages.ts";
import { produceCall } from "./write.tsx";

const LIVE_MS = 1000;
/** A page stays as it is while the user reads it. An action loads it again. */
const STILL_MS = 86_400_000;

interface Props {
  readonly topic: Fields;
  readonly query: Address["query"];
}

/** A page, which is stale while the next one is loaded. */
type ShownPage = Page & { readonly isStale: boolean };

/** Few registries have contexts, so the control for one appears only when a record needs it. */
const lacksContext = ({ decoded }: Listed): boolean =>
  [decoded?.key, decoded?.value].some((part) =>
    /^Written with .* contexts? /.test(part?.error ?? ""),
  );
const placeOf = ({
  partition,
  offset,
}: Readonly<Record<"partition" | "offset", number | string>>): string => `${partition}-${offset}`;

/** The message that is open: the one that the user chose, or else the one that the address names. */
const openedOf = ({ open, partition, offset }: Address["query"]): string | undefined =>
  open ?? (partition && offset ? placeOf({ partition, offset }) : undefined);

function usePage(
  topic: string,
  wanted: Query,
  isLive: boolean,
  isPaused: boolean,
): Loaded<ShownPage> {
  const key = JSON.stringify([wanted, isLive]);
  const live = useMemo((): { last?: Page } => ({}), [key]);
  const paused = useRef(isPaused);
  paused.current = isPaused;
  const follow = async (signal: AbortSignal): Promise<Page> => {
    if (!paused.current || live.last === undefined)
      live.last = await loadNewest(topic, wanted, live.last, signal);
    return live.last;
  };
  const loaded = useLoaded(
    key,
    isLive ? follow : (signal) => loadPage(topic, wanted, signal),
    isLive ? LIVE_MS : STILL_MS,
  );
  // The last page stays until the next one is there, so that the links keep the keyboard's focus.
  const shown = useRef<Page>(undefined);
  if (loaded.data !== undefined || loaded.error !== undefined) shown.current = loaded.data;
  return {
    ...loaded,
    data: shown.current && { ...shown.current, isStale: loaded.data === undefined },
  };
}

function columnsOf(
  messages: readonly Listed[],
  linkOf: (message: Listed) => string,
  opened: string | undefined,
  sought: string | undefined,
): readonly Column<Listed>[] {
  const time = (message: Listed): VNode => {
    const [day, clock] = LOCAL.exact(message.timestamp_ms).split(" ");
    return (
      <a class="opener" href={linkOf(message)} aria-expanded={placeOf(message) === opened}>
        <span class="minor">{day} </span>
        {clock}
      </a>
    );
  };
  const schema: Column<Listed> = {
    label: "Schema",
    isMinor: true,
    cell: ({ decoded }) => (
      <span class="key quiet" title={decoded?.value?.error ?? schemaOf(decoded?.value)}>
        {schemaOf(decoded?.value) ?? (decoded?.value && "not decoded")}
      </span>
    ),
  };
  return [
    { label: "Time", cell: time },
    { label: "Partition", kind: "number", isMinor: true, cell: ({ partition }) => partition },
    { label: "Offset", kind: "number", isMinor: true, cell: ({ offset }) => whole(offset) },
    {
      label: "Key",
      isMinor: true,
      cell: ({ key_b64: key = null, decoded }) => (
        <span class="key">
          <Preview bytes={bytesOf(key)} decoded={decoded?.key?.json} />
        </span>
      ),
    },
    {
      label: "Value",
      kind: "wide",
      cell: (message) => (
        <a class="preview" href={linkOf(message)} tabIndex={-1}>
          <Preview
            bytes={bytesOf(message.value_b64 ?? null)}
            decoded={message.decoded?.value?.json}
            sought={sought}
          />
        </a>
      ),
    },
    ...(messages.some(({ decoded }) => decoded?.value) ? [schema] : []),
    { label: "Size", kind: "number", isMinor: true, cell: ({ value_bytes: bytes }) => size(bytes) },
  ];
}

function Nothing({ topic, page }: { readonly topic: string; readonly page: Page }): VNode {
  if (page.isUnfinished)
    return <Empty title="Nothing found so far">The search has stopped early, and can go on.</Empty>;
  if (page.older + page.searched + page.newer > 0) return <Empty title="No such messages" />;
  return (
    <Empty title="No messages yet" call={produceCall(topic, { value: '{"item":"widget"}' })} />
  );
}

/** Brings the open message into sight, or its beginning if it is taller than the window. */
function showOpened(): void {
  for (const part of [".detail", ".open .opener"])
    document.querySelector(`.messages ${part}`)?.scrollIntoView({ block: "nearest" });
}

/** The tab. */
export function Messages({ topic, query }: Props): VNode {
  const name: string = topic.topic;
  const { order, cursor, time, offset, partition, live } = query;
  const filter = filterOf(query);
  const wanted = live ? filter : { ...filter, order, cursor, time, offset };
  const opened = openedOf(query);
  const isPaused = Boolean(opened) && opened !== "none";
  const loaded = usePage(name, wanted, Boolean(live), isPaused);
  const linked = loaded.data?.isStale === false && query["open"] === undefined ? opened : undefined;
  useEffect(() => void (linked && showOpened()), [linked]);
  const here = ["topics", name];
  const to = (place: Query): string => href(here, { ...filter, ...place });
  const toggle = (message: Listed): string =>
    href(here, {
      ...query,
      open: placeOf(message) !== opened ? placeOf(message) : offset && "none",
    });
  const actions = (
    <>
      <button
        type="button"
        class="live"
        aria-pressed={Boolean(live)}
        onClick={() => go(here, { ...filter, live: live ? undefined : 1 })}
      >
        Live
      </button>
      <button type="button" onClick={refreshAll}>
        Refresh
      </button>
    </>
  );
  const pager = (page: ShownPage): VNode => {
    const [hasNewer, hasOlder] = [!live && page.newer > 0, !live && page.older > 0];
    const further = (isAhead: boolean, label: string): string =>
      page.isUnfinished && isAhead && !live ? `Search ${label.toLowerCase()}` : label;
    return (
      <Pager
        note={noteOf(topic, page, query, isPaused)}
        links={[
          ["Newest", hasNewer && (order ?? cursor ?? time ?? offset) ? to({}) : undefined],
          [
            further(order === "oldest", "Newer"),
            hasNewer ? to({ order: "oldest", cursor: page.newer_cursor }) : undefined,
          ],
          [
            further(order !== "oldest", "Older"),
            hasOlder ? to({ cursor: page.older_cursor }) : undefined,
          ],
          ["Oldest", hasOlder ? to({ order: "oldest" }) : undefined],
        ]}
      />
    );
  };
  const isMissing = ({ messages, isStale }: ShownPage): boolean =>
    Boolean(partition && offset) &&
    !isStale &&
    !filter["key"] &&
    !filter["text"] &&
    !messages.some((one) => one.offset === Number(offset));
  return (
    <Card title="Messages" actions={actions} call={pageCall(name, wanted)} isFlush>
      <Filters
        topic={topic}
        query={query}
        hasContext={Boolean(query["context"] || loaded.data?.messages.some(lacksContext))}
      />
      <Shown of={loaded}>
        {(page) => (
          <div class="messages" aria-busy={page.isStale}>
            {isMissing(page) && (
              <p class="notice warn">
                Partition {partition} has no message at offset {offset}. Retention or compaction may
                have deleted it.
              </p>
            )}
            {page.undecoded !== undefined &&
              (filter["text"] || page.messages.some(lacksDecoding)) && (
                <p class="notice info">
                  Records with a schema are shown and searched as bytes. {page.undecoded}
                </p>
              )}
            {pager(page)}
            {page.messages.length === 0 ? (
              <Nothing topic={name} page={page} />
            ) : (
              <Table<Listed>
                label="Messages"
                rows={page.messages}
                keyOf={placeOf}
                columns={columnsOf(page.messages, toggle, opened, query["text"])}
                detail={(message) =>
                  placeOf(message) === opened && (
                    <Message topic={name} listed={message} context={query["context"]} />
                  )
                }
              />
            )}
          </div>
        )}
      </Shown>
    </Card>
  );
}
