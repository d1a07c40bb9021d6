// Who has how much of this node's memory pool.

import type { VNode } from "preact";
import { size } from "../../format.ts";
import { useReply } from "../../loading.ts";
import type { Fields } from "../../node.ts";
import { Bar, Card } from "../../parts/layout.tsx";

const SHARES = { path: "/admin/shares" };

/** The pool and its owners. Shows nothing to a token for some topics. */
export function Memory(): VNode | null {
  const pool: Fields | undefined = useReply(SHARES).data?.memory;
  if (pool === undefined) return null;
  const { used_bytes: used, max_bytes: max, owners } = pool;
  return (
    <Card
      title={`Memory pool: ${size(used)}${max === null ? "" : ` of ${size(max)}`}`}
      call={SHARES}
    >
      <ul class="shares" aria-label="Memory pool">
        {owners.map(({ owner, bytes }: Fields) => (
          <li key={owner}>
            <div class="line">
              <strong>{owner.replaceAll("_", " ")}</strong>
              <small>{size(bytes)}</small>
            </div>
            <Bar share={bytes / (max ?? used)} />
          </li>
        ))}
      </ul>
    </Card>
  );
}
