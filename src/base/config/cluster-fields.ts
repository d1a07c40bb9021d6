// The parsers for the cluster settings in the configuration schema, like those for other settings in `fields.ts`.

import * as v from "valibot";
import { type Field, field, parseAddress } from "./fields.ts";
import { CLUSTER_NODES_MAX } from "./limits.ts";
import {
  type ClusterNode,
  NODE_ID,
  NODE_ID_RANGE,
  parseNodes,
  type WriteConcern,
} from "./topology.ts";

/** A setting with an optional node id. */
export const nodeId = (description: string): Field<string | undefined> =>
  field(v.pipe(v.string(), v.trim(), v.regex(NODE_ID)), description, { range: NODE_ID_RANGE });

/** A setting with the list of the cluster's nodes; undefined when it is not set. */
export const nodeList = (description: string): Field<readonly ClusterNode[] | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.rawTransform(({ dataset, addIssue, NEVER }) => {
        const parsed = parseNodes(dataset.value);
        if (parsed.ok) return parsed.value;
        addIssue({ message: parsed.error });
        return NEVER;
      }),
    ),
    description,
    {
      range: `1 to ${CLUSTER_NODES_MAX} of id:host:raft_port:priority, separated by commas`,
      isExplained: true,
    },
  );

/** A setting with the write concern: how many nodes must have a write before the reply. Undefined when it is not set. */
export const writeConcern = (description: string): Field<WriteConcern | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.toLowerCase(),
      v.regex(/^([1-9]|majority|all)$/),
      v.transform((text) => (text === "majority" || text === "all" ? text : Number(text))),
    ),
    description,
    { range: "a whole number from 1 to the number of nodes, majority or all" },
  );

/** A setting with a secret, whose value is never shown. */
export const secret = (description: string): Field<string | undefined> =>
  field(v.pipe(v.string(), v.nonEmpty()), description, { range: "text", isSecret: true });

/** A setting with this node's advertised HTTP address: a base URL, or host and port, without a trailing slash. */
export const advertised = (description: string): Field<string | undefined> =>
  field(
    v.pipe(
      v.string(),
      v.trim(),
      v.transform((text) => text.replace(/\/+$/, "")),
      v.check(isAdvertisable),
    ),
    description,
    { range: "an http or https address without a path, or host:port" },
  );

/** Whether a text can be a node's advertised address. Other nodes copy it into `Location` headers, followed by the request path. */
function isAdvertisable(text: string): boolean {
  const scheme = /^https?:\/\//.exec(text)?.[0];
  const address = parseAddress(text.slice(scheme?.length ?? 0));
  if (address?.host === undefined || /[/@?#\\]/.test(address.host)) return false;
  if (scheme === undefined && address.port === undefined) return false;
  return URL.canParse(scheme === undefined ? `http://${text}` : text);
}
