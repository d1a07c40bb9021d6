// Makes a request that only the leader can carry out work at every node. A follower passes it on with the rights of its client.
// While no node leads, or the leader changes, the request is repeated until its time is over, as Kafka's brokers do.

import { succeed } from "../../../base/lib/result.ts";
import { FEATURE_LEVEL_MIN } from "../../../base/model/features.ts";
import type { RelayedRequest } from "../../../base/model/relayed.ts";
import { Grant, LARGE_BYTES, type ServingDependencies, SLIGHT_BYTES } from "../../serving/mod.ts";
import type { Api, Call, ConnectionCall } from "../api.ts";
import { chargeOf } from "../charge.ts";
import { CODE } from "../codes.ts";
import type { Field, Form, Given } from "../wire/fields.ts";
import { ITEMS_MAX, WireReader } from "../wire/reader.ts";
import { WireWriter } from "../wire/writer.ts";

/** Milliseconds between two attempts. */
const AGAIN_MS = 50;
/** Longest search for a leader, whatever the request's timeout: a node that was removed never finds one. */
const SEARCH_MS_MAX = 60_000;
/** Most characters of base64 in a request and in a reply. They must fit into one message between nodes. */
const REQUEST_LENGTH_MAX = 4_194_304;
const REPLY_LENGTH_MAX = 50_331_648;

/** A request that only the leader can carry out. Elsewhere, its handler changes nothing and refuses. */
interface LeaderApi<Request, Reply> extends Api<Request, Reply> {
  /** Whether it refuses with the errors of a coordinator, instead of `notController`. */
  readonly isCoordinated?: boolean;
  handle(request: Request, call: Call): NoInfer<Promise<Given<Reply>>>;
  /** The parts of a reply that have an error. They must be the reply's own objects. */
  verdictsOf(reply: NoInfer<Given<Reply>>): readonly { error?: number | undefined }[] | undefined;
}

const OF_CONTROLLER: readonly number[] = [CODE.notController];
const OF_COORDINATOR: readonly number[] = [CODE.notCoordinator, CODE.coordinatorLoading];

const BY_KEY = new Map<number, LeaderApi<unknown, unknown>>();

/** Declares a request that works at every node, although only the leader can carry it out. */
export function atLeader<Request, Reply>(
  declared: LeaderApi<Request, Reply>,
): Omit<Api<Request, Reply>, "handle"> & {
  handle(request: Request, call: ConnectionCall): Promise<Given<Reply>>;
} {
  BY_KEY.set(declared.key, declared as LeaderApi<unknown, unknown>);
  return { ...declared, handle: (request, call) => carryOut(declared, request, call) };
}

/** Carries out a request that a follower has passed on. Resolves to its reply; undefined if this node does not know the request, or lacks the memory. */
export async function serveRelayed(
  serving: ServingDependencies,
  { key, version, body, rights }: RelayedRequest,
): Promise<string | undefined> {
  const declared = BY_KEY.get(key);
  if (declared === undefined || version > declared.versions[1]) return undefined;
  const call: Call = {
    version,
    serving,
    get broker() {
      return serving.broker;
    },
    grant: new Grant(rights),
    clientId: "",
    clientHost: "",
    connectedMs: performance.now(),
    signal: new AbortController().signal,
  };
  const form = formOf(declared, version);
  const reader = new WireReader();
  const read = (): unknown => decode(declared.request, form, body, ITEMS_MAX, reader);
  // The first reading only counts, so that a request keeps no objects while it waits.
  const bytes = chargeOf(declared.name, read(), reader);
  const { memoryGate } = serving;
  if (memoryGate.tooLarge(bytes) !== undefined) return undefined;
  const answer = async () =>
    succeed(encode(declared.reply, form, await declared.handle(read(), call)));
  const isSmall = body.length <= LARGE_BYTES && bytes <= SLIGHT_BYTES;
  const kind = `relayed ${declared.name}`;
  const encoded = await (isSmall
    ? answer()
    : memoryGate.run(kind, call.grant.scope, bytes, answer));
  return encoded.ok && encoded.value.length <= REPLY_LENGTH_MAX ? encoded.value : undefined;
}

async function carryOut<Request, Reply>(
  declared: LeaderApi<Request, Reply>,
  given: Request,
  call: ConnectionCall,
): Promise<Given<Reply>> {
  const { config, lifecycle, longPolls } = call.serving;
  const { version } = call;
  const form = formOf(declared, version);
  const here = (): Promise<Given<Reply>> => declared.handle(given, call);
  const refusals = declared.isCoordinated ? OF_COORDINATOR : OF_CONTROLLER;
  const isResyncing = (): boolean => call.broker.featureLevel < FEATURE_LEVEL_MIN;
  if (isResyncing()) return here();
  const { timeoutMs = 0 } = given as { readonly timeoutMs?: number };
  const waitMs = timeoutMs > 0 ? Math.min(timeoutMs, SEARCH_MS_MAX) : config.writeTimeoutMs;
  const untilMs = performance.now() + waitMs;
  const leftMs = (): number => untilMs - performance.now();
  const there = async (body: string): Promise<Given<Reply> | undefined> => {
    const reply = await askLeader(call, { key: declared.key, version, body }, leftMs());
    return reply === undefined ? reply : (decode(declared.reply, form, reply) as Given<Reply>);
  };
  let reply: Given<Reply> | undefined;
  let body: string | undefined;
  do {
    if (call.broker.leaderGate() === undefined) reply = await here();
    else {
      body ??= encode(declared.request, form, given as Given<Request>);
      if (body.length > REQUEST_LENGTH_MAX) return here();
      reply = await there(body);
    }
    const errors = (reply && declared.verdictsOf(reply))?.map(({ error }) => error ?? CODE.none);
    // A request that is done in part is not repeated: that would report the done part as an error.
    const isRefused =
      errors?.some((error) => refusals.includes(error)) && !errors.includes(CODE.none);
    if (reply !== undefined && !isRefused) return reply;
    // The client finds the coordinator sooner by itself.
    if (declared.isCoordinated && isResyncing()) break;
    await longPolls.pause(call.signal, AGAIN_MS);
  } while (leftMs() > 0 && !call.signal.aborted && !lifecycle.isStopping);
  reply ??= await here();
  if (leftMs() > 0) return reply;
  for (const verdict of declared.verdictsOf(reply) ?? [])
    if (verdict.error === CODE.notController)
      Object.assign(verdict, { error: CODE.requestTimedOut, message: NO_ANSWER });
  return reply;
}

const NO_ANSWER = "No leader has answered in time: a change may still be stored later";

/** Resolves to the leader's reply; undefined if none has come. */
async function askLeader(
  call: ConnectionCall,
  asked: Pick<RelayedRequest, "key" | "version" | "body">,
  waitMs: number,
): Promise<string | undefined> {
  const { broker, grant } = call;
  let isOver = false;
  let reply: string | undefined;
  let isSent = false;
  await call.serving.longPolls.pause(call.signal, waitMs, (wake) => {
    const request = { ...asked, rights: grant.rights };
    const cancel = broker.relay.ask(request, (answer) => {
      reply = answer;
      wake();
    });
    isSent = cancel !== undefined;
    if (!isSent) queueMicrotask(wake);
    // A re-sync replaces the broker, whose successor knows nothing of the request.
    call.serving.alarms.everyTick(() => {
      if (!isOver && call.serving.liveBroker !== broker) wake();
      return !isOver;
    });
    return () => cancel?.();
  });
  isOver = true;
  if (isSent) call.stats.countRelayed(reply !== undefined);
  return reply;
}

const formOf = ({ flexibleFrom }: Pick<Api, "flexibleFrom">, version: number): Form => ({
  version,
  isFlexible: version >= (flexibleFrom ?? Infinity),
});

function encode<T>(field: Field<T>, form: Form, value: Given<T>): string {
  const writer = new WireWriter();
  field.encoder(form)(writer, value);
  return writer.written().toString("base64");
}

function decode<T>(
  field: Field<T>,
  form: Form,
  text: string,
  itemsMax = Infinity,
  reader = new WireReader(),
): T {
  const bytes = Buffer.from(text, "base64");
  return field.decoder(form)(reader.reset(bytes, 0, bytes.length, itemsMax));
}
