// Loads the messages that a topic's view shows: one page, which may take several calls of a search, or the newest as they arrive.

import { isFramed } from "../../../../../base/lib/codecs/framing.ts";
import type { Call } from "../../../../../client/mod.ts";
import type { MessageReply, MessagesReply } from "../../../../http/schemas/reply-types.ts";
import { ask, path, type Query, queryOf, wordsOf } from "../../node.ts";

const PAGE_MESSAGES = 100;
/** A search stops after so many calls, and the user decides whether it goes on. */
const CALLS_MAX = 5;

/** Bytes that come now are better than a long wait for a query process. */
const DECODING_ATTEMPTS = 2;

/** A message of a page. */
export type Listed = MessagesReply["messages"][number];

/** The messages that a view shows. */
export interface Page extends Omit<MessagesReply, "undecoded"> {
  readonly undecoded?: MessagesReply["undecoded"];
  /** The search has stopped before the page was full. */
  readonly isUnfinished?: boolean;
}

const messagesPath = (topic: string): string => path`/broker/topics/${topic}/messages`;
const messagePath = (topic: string, { partition, offset }: Listed): string =>
  `${messagesPath(topic)}/${partition}/${offset}`;

/** The call for one message. */
export const messageCall = (topic: string, listed: Listed, context?: string): Call => ({
  path: messagePath(topic, listed) + queryOf({ decode: listed.decoded && "registry", context }),
});

/** The call for a page. @param wanted The parameters of the route. */
export const pageCall = (topic: string, wanted: Query): Call => ({
  path: messagesPath(topic) + queryOf({ ...wanted, decode: "registry" }),
});

/** Asks for decoded messages. If that fails, it asks for their bytes alone, and says why in `undecoded`. */
async function askDecoded<Reply extends MessageReply | MessagesReply>(
  route: string,
  wanted: Query,
  signal: AbortSignal,
): Promise<Reply> {
  const pathOf = (decode?: string): string =>
    route + queryOf({ ...wanted, encoding: "b64", decode });
  try {
    return await ask({ path: pathOf("registry"), attemptsMax: DECODING_ATTEMPTS, signal });
  } catch (error) {
    return { ...(await ask({ path: pathOf(), signal })), undecoded: wordsOf(error) };
  }
}

const askPage = (topic: string, wanted: Query, signal: AbortSignal): Promise<MessagesReply> =>
  askDecoded(messagesPath(topic), wanted, signal);

/** A whole message. */
export const loadMessage = (
  topic: string,
  listed: Listed,
  context: string | undefined,
  signal: AbortSignal,
): Promise<MessageReply> => askDecoded(messagePath(topic, listed), { context }, signal);

/** Whether a message seems to name a schema, but has come as bytes alone. A small binary number would name the schema 0. */
export const lacksDecoding = ({ key_b64: key, value_b64: value, decoded }: Listed): boolean =>
  decoded === undefined &&
  [key, value].some((base64) => {
    const head = Uint8Array.fromBase64(base64?.slice(0, 8) ?? "");
    return isFramed(head) && new DataView(head.buffer).getUint32(1) > 0;
  });

/** A page in the form of the route's reply, but with the newest message first in either order. */
export async function loadPage(topic: string, wanted: Query, signal: AbortSignal): Promise<Page> {
  const isForward = wanted["order"] === "oldest";
  const [ahead, behind] = isForward ? (["newer", "older"] as const) : (["older", "newer"] as const);
  let page: Page = await askPage(topic, { ...wanted, limit: PAGE_MESSAGES }, signal);
  for (
    let calls = 1;
    calls < CALLS_MAX && page[ahead] > 0 && page.messages.length < PAGE_MESSAGES;
    calls++
  ) {
    const rest = { cursor: page[`${ahead}_cursor`], limit: PAGE_MESSAGES - page.messages.length };
    const more = await askPage(
      topic,
      { ...wanted, time: undefined, offset: undefined, ...rest },
      signal,
    );
    page = {
      ...more,
      messages: [...page.messages, ...more.messages],
      undecoded: page.undecoded ?? more.undecoded,
      searched: page.searched + more.searched,
      [behind]: page[behind],
      [`${behind}_cursor`]: page[`${behind}_cursor`],
    };
  }
  const isUnfinished = page[ahead] > 0 && page.messages.length < PAGE_MESSAGES;
  return {
    ...page,
    isUnfinished,
    messages: isForward ? page.messages.toReversed() : page.messages,
  };
}

/** The newest messages. Reads only what has arrived since `last`, unless that is more than a page. */
export async function loadNewest(
  topic: string,
  filter: Query,
  last: Page | undefined,
  signal: AbortSignal,
): Promise<Page> {
  if (last === undefined) return loadPage(topic, filter, signal);
  const added = await askPage(
    topic,
    { ...filter, order: "oldest", cursor: last.newer_cursor },
    signal,
  );
  if (added.count === PAGE_MESSAGES) return loadPage(topic, filter, signal);
  const messages = [...added.messages.toReversed(), ...last.messages].slice(0, PAGE_MESSAGES);
  return { ...added, messages, undecoded: added.undecoded ?? last.undecoded };
}
