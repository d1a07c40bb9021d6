// ListConfigResources: the topics and nodes whose settings DescribeConfigs shows.

import { api, type ConnectionCall } from "../api.ts";
import { CODE } from "../codes.ts";
import { catchUp } from "../locate.ts";
import { isListed } from "../topics.ts";
import { int8, int16, int32, list, listOf, since, string, struct } from "../wire/fields.ts";

/** Kafka's numbers for what has settings. */
const RESOURCE = { topic: 2, broker: 4, brokerLogger: 8, clientMetrics: 16, group: 32 } as const;
const ALL_TYPES: readonly number[] = Object.values(RESOURCE);

/** Lists what has settings. Version 0 asks only for subscriptions to the metrics of clients, of which there are none. */
export const LIST_CONFIG_RESOURCES = api({
  name: "ListConfigResources",
  key: 74,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({ types: since(1, list(int8)) }),
  reply: struct({
    throttleMs: int32,
    error: int16,
    resources: listOf({ name: string, type: since(1, int8) }),
  }),
  handle: async ({ types }, call: ConnectionCall) => {
    if (call.version === 0) return {};
    if (!types.every((type) => ALL_TYPES.includes(type))) return { error: CODE.unsupportedVersion };
    await catchUp(call);
    const { broker, grant, listener } = call;
    const topics = [...broker.topics()].filter(
      (one) => isListed(one) && grant.may("read", one.name),
    );
    const all = [
      ...topics.map(({ name }) => ({ name, type: RESOURCE.topic })),
      ...broker.kafkaBrokers
        .list(listener)
        .brokers.map(({ id }) => ({ name: `${id}`, type: RESOURCE.broker })),
    ];
    return { resources: all.filter(({ type }) => types.length === 0 || types.includes(type)) };
  },
});
