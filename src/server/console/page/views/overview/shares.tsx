// Which scope uses how much of the tables that all tokens share.

import type { VNode } from "preact";
import { short, size, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import type { Fields } from "../../node.ts";
import { Bar, Card } from "../../parts/layout.tsx";

const SHARES = { path: "/admin/shares" };
const SCOPES_SHOWN = 3;

function SharedTable({ table }: { readonly table: Fields }): VNode {
  const { name, used, max, full, scopes } = table;
  const amount = name.endsWith("bytes") ? size : short;
  return (
    <li>
      <div class="line">
        <strong>{name.replaceAll("_", " ")}</strong>
        <small>
          {amount(used)} of {amount(max)}
        </small>
      </div>
      <Bar share={used / max} tone={full ? "warn" : undefined} />
      {scopes.slice(0, SCOPES_SHOWN).map((one: Fields) => (
        <div class="line" key={one.scope}>
          <code>{one.scope}</code>
          <small>
            {one.refusals > 0 && `${whole(one.refusals)} refused · `}
            {amount(one.used)}
          </small>
        </div>
      ))}
    </li>
  );
}

/** The tables in use, the fullest first. Shows nothing unless tokens have scopes. */
export function Shares(): VNode | null {
  const tables: readonly Fields[] = useReply(SHARES).data?.tables ?? [];
  const shown = tables
    .map(
      (table): Fields => ({
        ...table,
        scopes: table.scopes.filter((one: Fields) => one.used + one.refusals > 0),
      }),
    )
    .filter(({ reserve, scopes }) => reserve > 0 && scopes.length > 0)
    .sort((one, other) => other.used / other.max - one.used / one.max);
  return shown.length === 0 ? null : (
    <Card title="Shared limits" call={SHARES}>
      <ul class="shares" aria-label="Shared limits">
        {shown.map((table) => (
          <SharedTable key={table.name} table={table} />
        ))}
      </ul>
    </Card>
  );
}
