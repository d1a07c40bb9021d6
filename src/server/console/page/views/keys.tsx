// The key-value store: its namespaces, and the keys of one. A change names the version that the user saw.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { KV_TTL_MS_MAX } from "../../../../base/model/kv.ts";
import type { Call } from "../../../../client/mod.ts";
import { type Address, go, href } from "../address.ts";
import { counted, duration, size, whole } from "../format.ts";
import { type Loaded, useLoaded, useReply } from "../loading.ts";
import { named } from "../names.ts";
import { ask, type Fields, isAddressable, path, queryOf } from "../node.ts";
import { Action, Dialog, Form, FormButton, type Values } from "../parts/action.tsx";
import { Field, Search } from "../parts/field.tsx";
import { Card, Empty, Page, Shown } from "../parts/layout.tsx";
import { Pager, Table } from "../parts/table.tsx";
import { bytesOf, Preview, textOf, ValueView } from "../parts/value.tsx";
import { useMay } from "../rights.ts";

const PAGE_KEYS = 100;
/** Bytes of a value that a line of the list needs. */
const PREVIEW_BYTES = 300;

/** A key as a listing has it. The list has only the beginning of each value, and its `size`. */
interface Entry {
  readonly key: string;
  readonly value: string;
  readonly size: number;
  readonly cas: number;
  readonly ttl_ms: number;
}

/** Reads the typed seconds until a key expires; undefined if it never does. */
function ttlMsOf({ ttl }: Values): number | undefined {
  if (!ttl) return undefined;
  const ttlMs = Math.round(1000 * Number(ttl));
  if (ttlMs > 0 && ttlMs <= KV_TTL_MS_MAX) return ttlMs;
  const rule = ttlMs > 0 ? "cannot expire that late" : "needs more than 0 seconds to expire";
  throw new Error(`A key ${rule}. Leave the field empty if it should never expire`);
}

/** The seconds until a key expires, as a form shows them. */
const typedTtl = (entry?: Entry): string =>
  entry?.ttl_ms ? String(Math.ceil(entry.ttl_ms / 1000)) : "";

/** The call that stores a form's value, if the key still has the version `cas`. 0: if it does not exist. */
function putCall(
  namespace: string,
  key: string,
  cas: number,
  values: Values,
  ttlMs = ttlMsOf(values),
): Call {
  const { value = "", form } = values;
  const query = queryOf({ cas, ttl_ms: ttlMs });
  const body = form === "base64" ? Uint8Array.fromBase64(value) : value;
  return { method: "PUT", path: path`/kv/${namespace}/${key}` + query, body };
}

function ValueFields({ entry }: { readonly entry?: Entry }): VNode {
  const text = entry && textOf(Uint8Array.fromBase64(entry.value));
  // A text area would drop carriage returns.
  const isBase64 = entry !== undefined && (text === undefined || text.includes("\r"));
  return (
    <>
      <Field label="Value" name="value" type="area" value={isBase64 ? entry.value : text} />
      <Field
        label="Written as"
        name="form"
        value={isBase64 ? "base64" : "text"}
        options={{ text: "text", base64: "base64" }}
      />
      <Field
        label="Expires in seconds"
        name="ttl"
        type="number"
        value={typedTtl(entry)}
        placeholder="never"
      />
    </>
  );
}

const stored = ({ cas }: Fields): string => `Stored as version ${cas}`;

const NewKey = ({ namespace }: { readonly namespace?: string }): VNode => (
  <FormButton
    opener="New key"
    label="Store key"
    needs="write"
    isPrimary
    call={(values) => putCall(values["namespace"] ?? "", values["key"] ?? "", 0, values)}
    done={stored}
  >
    <Field label="Namespace" name="namespace" value={namespace} isRequired />
    <Field label="Key" name="key" isRequired />
    <ValueFields />
  </FormButton>
);

const example = (namespace: string): Call => ({
  method: "PUT",
  path: path`/kv/${namespace}/theme`,
  body: "dark",
});

function Namespaces({ query: { after } }: Address): VNode {
  const call = { path: `/kv${queryOf({ after, limit: PAGE_KEYS })}` };
  return (
    <Page title="Keys" note="Small state beside the log, in namespaces." actions={<NewKey />}>
      <Card title="Namespaces" call={call} isFlush>
        <Shown of={useReply(call)}>
          {({ namespaces, next_after: next }) =>
            namespaces.length === 0 ? (
              <Empty title="No keys yet" call={example("settings")}>
                A namespace is created with its first key.
              </Empty>
            ) : (
              <>
                <Table<Fields>
                  label="Namespaces"
                  rows={namespaces}
                  keyOf={({ name }) => name}
                  columns={[
                    {
                      label: "Namespace",
                      kind: "wide",
                      cell: ({ name }) => <a href={href(["keys", name])}>{name}</a>,
                    },
                    { label: "Keys", kind: "number", cell: ({ keys }) => whole(keys) },
                  ]}
                />
                <Pager
                  note={counted(namespaces.length, "namespace")}
                  links={[
                    ["First", after && href(["keys"])],
                    ["Next", next === null ? undefined : href(["keys"], { after: next })],
                  ]}
                />
              </>
            )
          }
        </Shown>
      </Card>
    </Page>
  );
}

interface Chosen {
  readonly namespace: string;
  readonly entry: Entry;
}

/** A key with its whole value, loaded once for each version. */
function useWhole({ namespace, entry: { key, cas } }: Chosen): Loaded<Entry> {
  const target = path`/kv/${namespace}` + queryOf({ key });
  const load = async (signal: AbortSignal): Promise<Entry> => {
    const [found] = (await ask({ path: target, signal })).keys;
    if (found === undefined) throw new Error(`The key ${named(key)} was deleted`);
    return found;
  };
  return useLoaded(`${target} ${cas}`, load, Infinity);
}

function Detail(chosen: Chosen): VNode {
  const loaded = useWhole(chosen);
  const bytes = useMemo(() => bytesOf(loaded.data?.value ?? null), [loaded.data]);
  return <Shown of={loaded}>{() => <ValueView bytes={bytes} />}</Shown>;
}

/** Sends an edit. Every put sets the expiry, so one that the user has not edited is sent as it is now, not as the form has shown it. */
async function sendEdit({ namespace, entry }: Chosen, call: Call, values: Values): Promise<Fields> {
  if (values["ttl"] !== typedTtl(entry)) return ask(call);
  const { key, cas } = entry;
  const query = queryOf({ key, value_bytes: 1, consistency: "linearizable" });
  const [now]: readonly Entry[] = (await ask({ path: path`/kv/${namespace}` + query })).keys;
  return ask({ ...call, ...putCall(namespace, key, cas, values, now?.ttl_ms) });
}

/** Edits the key as it was when the dialog opened. */
const Editor = ({ close, ...chosen }: Chosen & { readonly close: () => void }): VNode => (
  <Dialog title={`Edit ${named(chosen.entry.key)}`} onClose={close}>
    <Shown of={useWhole(chosen)}>
      {(entry) => (
        <>
          <p class="quiet">It is stored only if the key still has version {entry.cas}.</p>
          <Form
            label="Store key"
            needs="write"
            call={(values) => putCall(chosen.namespace, entry.key, entry.cas, values)}
            send={(call, values) => sendEdit({ ...chosen, entry }, call, values)}
            done={stored}
            onClose={close}
          >
            <ValueFields entry={entry} />
          </Form>
        </>
      )}
    </Shown>
  </Dialog>
);

function Keys({ segments: [namespace = ""], query }: Address): VNode {
  const { prefix, after, key: opened } = query;
  const [edited, edit] = useState<Entry>();
  const mayWrite = useMay("write");
  const here = ["keys", namespace];
  const call = {
    path:
      path`/kv/${namespace}` +
      queryOf({ values: 1, value_bytes: PREVIEW_BYTES, limit: PAGE_KEYS, prefix, after }),
  };
  const link = ({ key, ttl_ms: ttlMs }: Entry): VNode => (
    <>
      <a
        href={href(here, { prefix, after, key: key === opened ? undefined : key })}
        class="key name"
        aria-expanded={key === opened}
      >
        {key}
      </a>
      {ttlMs > 0 && <small class="narrow-only quiet">expires in {duration(ttlMs)}</small>}
    </>
  );
  const actions = (entry: Entry): VNode => (
    <>
      <button type="button" onClick={() => edit(entry)}>
        Edit
      </button>
      <Action
        label="Delete"
        needs="write"
        warning={`The key ${named(entry.key)} is deleted, if it still has version ${entry.cas}.`}
        call={() => ({
          method: "DELETE",
          path: path`/kv/${namespace}/${entry.key}?cas=${entry.cas}`,
        })}
        done={() => "The key is deleted"}
      />
    </>
  );
  const search = (
    <Search
      label="Keys that begin with"
      value={prefix}
      onSearch={(text) => go(here, { prefix: text })}
    />
  );
  return (
    <Page
      title={namespace}
      above={[["Keys", href(["keys"])]]}
      actions={<NewKey namespace={namespace} />}
    >
      <Card actions={search} call={call} isFlush>
        <Shown of={useReply(call)}>
          {({ keys, next_after: next }) =>
            keys.length === 0 ? (
              <Empty title="The namespace has no such keys" call={example(namespace)} />
            ) : (
              <>
                <Table<Entry>
                  label="Keys"
                  rows={keys}
                  keyOf={({ key }) => key}
                  detail={(entry) =>
                    entry.key === opened && <Detail namespace={namespace} entry={entry} />
                  }
                  columns={[
                    { label: "Key", cell: link },
                    {
                      label: "Value",
                      kind: "wide",
                      isMinor: true,
                      cell: ({ value }) => <Preview bytes={bytesOf(value)} />,
                    },
                    {
                      label: "Size",
                      kind: "number",
                      isMinor: true,
                      cell: (entry) => size(entry.size),
                    },
                    {
                      label: "Version",
                      kind: "number",
                      isMinor: true,
                      cell: ({ cas }) => whole(cas),
                    },
                    {
                      label: "Expires in",
                      kind: "number",
                      isMinor: true,
                      cell: ({ ttl_ms: ms }) =>
                        ms === 0 ? <span class="quiet">never</span> : duration(ms),
                    },
                    {
                      label: "Actions",
                      kind: "actions",
                      cell: (entry) => mayWrite && isAddressable(entry.key) && actions(entry),
                    },
                  ]}
                />
                <Pager
                  note={`${counted(keys.length, "key")}${next === null ? "" : ", and more on the next page"}`}
                  links={[
                    ["First", after && href(here, { prefix })],
                    ["Next", next === null ? undefined : href(here, { prefix, after: next })],
                  ]}
                />
              </>
            )
          }
        </Shown>
      </Card>
      {edited && <Editor namespace={namespace} entry={edited} close={() => edit(undefined)} />}
    </Page>
  );
}

/** The namespaces, or the keys of the one that the address names. */
export const KeysView = (address: Address): VNode =>
  address.segments.length === 0 ? <Namespaces {...address} /> : <Keys {...address} />;
