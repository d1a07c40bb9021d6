// The entry point of the console: its frame, and the choice of the view.

import { ROOT } from "./root.ts";
import "./older-browsers.ts";
import { type ComponentChildren, type ComponentType, render, type VNode } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { type Address, href, useAddress } from "./address.ts";
import "./console.css";
import { counted } from "./format.ts";
import { useLoaded, useReply } from "./loading.ts";
import {
  adoptToken,
  codeOf,
  type Fields,
  hasNoLeader,
  hasOwnToken,
  isSignedOut,
  RIGHTS,
  setInCluster,
  signOut,
  wordsOf,
} from "./node.ts";
import { Toast } from "./parts/action.tsx";
import { Icon, type IconName } from "./parts/icon.tsx";
import { Empty } from "./parts/layout.tsx";
import { TokenForm } from "./parts/token-form.tsx";
import { may, RightsContext, SubjectContext, WHOLE_NODE } from "./rights.ts";
import { GroupsView } from "./views/groups/view.tsx";
import { HooksView } from "./views/hooks.tsx";
import { KeysView } from "./views/keys.tsx";
import { OverviewView } from "./views/overview/view.tsx";
import { QueuesView } from "./views/queues/view.tsx";
import { SchedulesView } from "./views/schedules/view.tsx";
import { SqlView } from "./views/sql/view.tsx";
import { TasksView } from "./views/tasks/view.tsx";
import { TopicsView } from "./views/topics/view.tsx";

const VIEWS: readonly (readonly [
  segment: string,
  label: string,
  icon: IconName,
  view: ComponentType<Address>,
])[] = [
  ["", "Overview", "overview", OverviewView],
  ["topics", "Topics", "topics", TopicsView],
  ["groups", "Groups", "groups", GroupsView],
  ["tasks", "Tasks", "tasks", TasksView],
  ["queues", "Queues", "queues", QueuesView],
  ["schedules", "Schedules", "schedules", SchedulesView],
  ["hooks", "Hooks", "hooks", HooksView],
  ["keys", "Keys", "keys", KeysView],
  ["sql", "SQL", "sql", SqlView],
];

/** Says why the node cannot serve, with links to the same view at the others, as it last knew them. A page may call only its own. */
function Elsewhere({
  why,
  nodes,
}: {
  readonly why: string;
  readonly nodes: readonly Fields[];
}): VNode {
  const others = nodes
    .map(({ http_addr: url }) => url as string)
    .filter((url) => /^https?:\/\//.test(url) && url !== ROOT);
  return (
    <p class="notice" role="alert">
      {why} {others.length > 0 && "Other nodes: "}
      {others.map((url) => (
        <a key={url} href={`${url}/${location.hash}`}>
          {url}{" "}
        </a>
      ))}
    </p>
  );
}

/** Says why a view cannot be shown, until the address changes. */
function Guard({
  address,
  children,
}: {
  readonly address: Address;
  readonly children: ComponentChildren;
}): ComponentChildren {
  const [error, reset] = useErrorBoundary();
  useEffect(() => void (error && reset()), [address]);
  return error ? <Empty title="This view cannot be shown">{wordsOf(error)}</Empty> : children;
}

/** Calls `changed` when another page has changed the token, also while this one was in the browser's back-forward cache. */
function useOtherPages(changed: () => void): void {
  const latest = useRef(changed);
  latest.current = changed;
  useEffect(() => {
    const control = new AbortController();
    for (const event of ["storage", "pageshow"])
      addEventListener(event, () => adoptToken() && latest.current(), { signal: control.signal });
    return () => control.abort();
  }, []);
}

interface ConsoleProps {
  /** Why the last token has ended, if the user did not end it. */
  readonly notice: string;
  readonly restart: (notice: string) => void;
}

function Console({ notice, restart }: ConsoleProps): VNode {
  const address = useAddress();
  const [wantsToken, setWantsToken] = useState(false);
  const rights = useReply(isSignedOut() ? undefined : RIGHTS);
  const readsAll = rights.data !== undefined && may(rights.data, "read", WHOLE_NODE);
  const membership = useReply(readsAll ? "/ha/membership" : undefined, 5000).data?.membership;
  const main = useRef<HTMLElement>(null);
  // Every view has its topic or namespace second in its address, and then its group or queue.
  const [first = "", name, group] = address.segments;
  useEffect(() => setWantsToken(false), [address]);
  setInCluster(membership?.node_count !== 1);
  const code = codeOf(rights.error);
  const lacksToken = isSignedOut() || code === "unauthorized";
  const asksToken = wantsToken || lacksToken;
  useEffect(() => void (asksToken || main.current?.focus()), [address.segments.join("/")]);
  const enter = (why = ""): void => {
    // The address has the last user's statement or search. A link that nobody could open yet stays whole.
    if (rights.data) history.replaceState(null, "", href(address.segments));
    restart(why);
  };
  const leave = (why?: string): void => {
    signOut();
    enter(why);
  };
  useOtherPages(enter);
  useEffect(() => {
    if (code === "unauthorized" && hasOwnToken()) leave("Your token has expired, or was revoked");
  }, [code]);
  const lacksLeader = useLoaded("ready", hasNoLeader).data === true;
  const why =
    code === "unreachable"
      ? "This node does not answer."
      : lacksLeader && "This node has no leader, so what it shows may be out of date.";
  const View = VIEWS.find(([segment]) => segment === first)?.[3];
  return (
    <>
      <aside>
        <a class="brand" href={href([])}>
          <img src={`${ROOT}/console/icon.svg`} alt="" />
          Ayder
        </a>
        <nav aria-label="Views">
          {VIEWS.map(([segment, label, icon]) => (
            <a
              key={segment}
              href={href(segment ? [segment] : [])}
              aria-current={segment === first ? "page" : undefined}
            >
              <Icon name={icon} />
              <span>{label}</span>
            </a>
          ))}
        </nav>
        <div class="more">
          <a href={`${ROOT}/docs`}>
            <Icon name="docs" />
            <span>Docs</span>
          </a>
          <a href={`${ROOT}/swagger`}>
            <Icon name="api" />
            <span>API</span>
          </a>
          <button type="button" onClick={() => setWantsToken(!wantsToken)}>
            <Icon name="token" />
            <span>Change token</span>
          </button>
          {rights.data && (
            <button type="button" onClick={() => leave()}>
              <Icon name="leave" />
              <span>Sign out</span>
            </button>
          )}
          {rights.data && (
            <small>
              {location.host}
              <br />
              {membership && `${counted(membership.node_count, "node")}, `}
              {rights.data.user ? `user ${rights.data.user}` : `${rights.data.access} token`}
            </small>
          )}
        </div>
      </aside>
      <main ref={main} tabIndex={-1}>
        {why && <Elsewhere why={why} nodes={membership?.nodes ?? []} />}
        {asksToken ? (
          <TokenForm
            notice={notice}
            done={() => enter()}
            cancel={lacksToken ? undefined : () => setWantsToken(false)}
          />
        ) : (
          rights.data && (
            <RightsContext.Provider value={rights.data}>
              {View ? (
                <SubjectContext.Provider value={{ name, group }}>
                  <Guard address={address}>
                    <View {...address} segments={address.segments.slice(1)} />
                  </Guard>
                </SubjectContext.Provider>
              ) : (
                <Empty title="The console has no such view" />
              )}
            </RightsContext.Provider>
          )
        )}
      </main>
      <Toast />
    </>
  );
}

/** Begins anew with each token, so that nothing stays that an earlier one has loaded. */
function Entrance(): VNode {
  const [{ count, notice }, setEntry] = useState({ count: 0, notice: "" });
  const restart = (why: string): void => setEntry({ count: count + 1, notice: why });
  return <Console key={count} notice={notice} restart={restart} />;
}

render(<Entrance />, document.body);
