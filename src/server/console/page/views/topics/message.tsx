// One opened message: its place, times, key and headers, and its whole value.

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { MessageReply } from "../../../../http/schemas/reply-types.ts";
import { href } from "../../address.ts";
import { LOCAL } from "../../clocks.ts";
import { relative } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { CopyCurl } from "../../parts/curl.tsx";
import { Shown } from "../../parts/layout.tsx";
import { bytesOf, Preview, textOf, ValueView } from "../../parts/value.tsx";
import { type Listed, lacksDecoding, loadMessage, messageCall } from "./pages.ts";

/** Longer keys and header values get the view of a value. */
const LINE_BYTES = 80;

type Decoded = NonNullable<NonNullable<Listed["decoded"]>["value"]>;
/** What the node has made of a framed key or value. */
type Part = (Omit<Decoded, "error"> & { readonly error?: Decoded["error"] }) | undefined;

/** The subject and version of a decoded key or value. */
export const schemaOf = (part: Part): string | undefined =>
  part?.subject === undefined ? undefined : `${part.subject}, version ${part.version}`;

function Whole({
  base64 = null,
  part,
  isLine = false,
}: {
  readonly base64: string | null | undefined;
  readonly part?: Part;
  readonly isLine?: boolean;
}): VNode {
  const bytes = useMemo(() => bytesOf(base64), [base64]);
  return (
    <div>
      {isLine && part?.json === undefined && (bytes?.length ?? 0) <= LINE_BYTES ? (
        <Preview bytes={bytes} />
      ) : (
        <ValueView bytes={bytes} decoded={part?.json} />
      )}
      {part?.truncated && <p class="quiet">The decoded text is cut here.</p>}
      {part?.error !== undefined && <p class="quiet undecoded">Not decoded: {part.error}</p>}
    </div>
  );
}

/** The names of a message's headers, with their values as base64. */
function headersOf({
  headers = {},
  header_list: list,
}: Listed): readonly (readonly [string, string | null])[] {
  if (list === undefined)
    return Object.entries<string>(headers).map(([name, value]) => [
      name,
      new TextEncoder().encode(value).toBase64(),
    ]);
  return list.map(({ name = "", name_b64: odd, value_b64: value }) => {
    const bytes = bytesOf(odd ?? null);
    return [bytes === null ? name : (textOf(bytes) ?? bytes.toHex()), value];
  });
}

const Fact = ({
  name,
  children,
}: {
  readonly name: string;
  readonly children: VNode | string;
}): VNode => (
  <div>
    <dt>{name}</dt>
    <dd>{children}</dd>
  </div>
);

function SchemaFact({ name, part }: { readonly name: string; readonly part: Part }): VNode | null {
  const schema = schemaOf(part);
  return schema === undefined ? null : (
    <Fact name={name}>{`${schema} (id ${part?.schema_id})`}</Fact>
  );
}

/** @param listed The message as its page has it. If that is cut or not decoded, the whole one is loaded. */
export function Message({
  topic,
  listed,
  context,
}: {
  readonly context?: string | undefined;
  readonly topic: string;
  readonly listed: Listed;
}): VNode {
  const { partition, offset, timestamp_ms: timeMs, event_time_ms: eventMs } = listed;
  const isCut =
    listed.truncated ?? listed.decoded?.key?.truncated ?? listed.decoded?.value?.truncated;
  const loaded = useLoaded<Pick<MessageReply, "message" | "undecoded">>(
    isCut || lacksDecoding(listed) ? `${topic}/${partition}/${offset}/${context}` : undefined,
    (signal) => loadMessage(topic, listed, context, signal),
    Infinity,
  );
  return (
    <Shown of={isCut ? loaded : { data: loaded.data ?? { message: listed } }}>
      {({ message, undecoded }) => (
        <div class="message">
          <Whole
            base64={message.value_b64}
            part={message.decoded?.value ?? (listed.decoded?.value && { error: undecoded })}
          />
          <div>
            <div class="actions">
              <a href={href(["topics", topic], { partition, offset, context })}>
                Link to this message
              </a>
              <CopyCurl call={messageCall(topic, message, context)} />
            </div>
            <dl>
              <Fact name="Place">{`partition ${partition}, offset ${offset}`}</Fact>
              <Fact name="Written">{`${LOCAL.exact(timeMs)} (${relative(timeMs)})`}</Fact>
              {eventMs !== undefined && <Fact name="Event time">{LOCAL.exact(eventMs)}</Fact>}
              <SchemaFact name="Schema" part={message.decoded?.value} />
              <Fact name="Key">
                <Whole base64={message.key_b64} part={message.decoded?.key} isLine />
              </Fact>
              <SchemaFact name="Key schema" part={message.decoded?.key} />
            </dl>
            {message.headers && (
              <dl class="headers" aria-label="Headers">
                {headersOf(message).map(([name, value], i) => (
                  <Fact key={i} name={name}>
                    <Whole base64={value} isLine />
                  </Fact>
                ))}
              </dl>
            )}
          </div>
        </div>
      )}
    </Shown>
  );
}
