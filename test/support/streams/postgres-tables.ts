// Seeded logs, orders, customers and clicks, with the tables that a PostgreSQL user would declare for them.

import type { Prng } from "../prng.ts";

/** The composite types of `TABLES`. */
export const TYPES = `
  create type address as (city text, country text, zip text);
  create type item as (sku text, qty bigint, price numeric);
  create type request as (method text, path text, bytes bigint);`;

/** A topic, and the table with the same rows. */
export interface Table {
  readonly columns: string;
  readonly count: number;
  /** Draws the JSON of a record. */
  readonly draw: (random: Prng, id: number) => string;
}

const CUSTOMERS = 80;
const HOUR_MS = 3_600_000;
/** Days before the clocks change in New York and Berlin, in spring and in autumn, and before a leap day and a new year. */
const STARTS = ["03-08", "03-29", "10-25", "11-01", "02-27", "12-29"].map((day) =>
  Date.parse(`2024-${day}`),
);
const NAMES = [
  "Ann Lee",
  "bob o'neil",
  "Zoë Müller",
  "Łukasz Żak",
  "山田 太郎",
  "Émile 🙂",
  " Cy ",
];
const PLACES = [
  { city: "Berlin", country: "DE", zip: "10115" },
  { city: "Dresden", country: "DE", zip: "01067" },
  { city: "Łódź", country: "PL", zip: "90-001" },
  { city: "São Paulo", country: "BR" },
  { city: "東京", country: "JP", zip: null },
  { city: "New York", country: "US", zip: "10001" },
];
const MESSAGES = [
  "request done",
  "Timeout after 30 s",
  "timeout after 5 s",
  'user "zoë" not found',
  "disk 95% full",
  "C:\\temp\\a_b",
  "first line\nsecond line",
  "支払い失敗 💳",
  "",
];

const pick = <T>(random: Prng, choices: readonly T[]): T =>
  choices[random.below(choices.length)] as T;
/** The value, null, or a missing field. */
const mostly = <T>(random: Prng, value: T): T | null | undefined =>
  random.chance(0.85) ? value : pick(random, [null, undefined]);
const drawMs = (random: Prng): number => pick(random, STARTS) + random.below(96 * HOUR_MS);
const inZone = (ms: number, hours: number, offset: string): string =>
  new Date(ms + hours * HOUR_MS).toISOString().replace("Z", offset);
const spelled = (random: Prng, ms: number): string =>
  pick(random, [inZone(ms, 0, "Z"), inZone(ms, 2, "+02:00"), inZone(ms, -5, "-05:00")]);
/** A number that keeps its digits in JSON. */
const exact = (digits: string): unknown =>
  (JSON as { rawJSON?(text: string): unknown }).rawJSON?.(digits);
const money = (cents: number): unknown => exact((cents / 100).toFixed(2));

/** The tables by their names. */
export const TABLES: Readonly<Record<string, Table>> = {
  logs: {
    columns: `id bigint, ts timestamptz, level text, service text, message text, status bigint, ms bigint,
      cpu float8, trace bigint, cached boolean, request request`,
    count: 3000,
    draw: (random, id) =>
      JSON.stringify({
        id,
        ts: spelled(random, drawMs(random)),
        level: pick(random, ["info", "info", "info", "warn", "error", "DEBUG"]),
        service: pick(random, ["api", "auth", "billing", "search"]),
        message: mostly(random, pick(random, MESSAGES)),
        status: mostly(random, pick(random, [200, 200, 200, 201, 301, 404, 500, 503])),
        ms: mostly(random, 1 + random.below(pick(random, [50, 500, 5000]))),
        cpu: mostly(random, random.below(1_000_000) / 999_983),
        trace: exact(`${2n ** 62n + BigInt(random.below(900))}`),
        cached: mostly(random, random.chance(0.3)),
        request: mostly(random, {
          method: pick(random, ["GET", "GET", "POST"]),
          path: pick(random, ["/", "/users/17", "/users/204/orders", "/café"]),
          bytes: mostly(random, random.below(100_000)),
        }),
      }),
  },
  customers: {
    columns: "id bigint, name text, email text, born date, vip boolean, referrer bigint",
    count: CUSTOMERS,
    draw: (random, id) =>
      JSON.stringify({
        id,
        name: pick(random, NAMES),
        email: mostly(random, `User${id}@${pick(random, ["example.com", "example.org"])}`),
        born: mostly(random, inZone(0, 24 * (random.below(20_000) - 7000), "").slice(0, 10)),
        vip: random.chance(0.2),
        referrer: id > 3 ? 1 + random.below(id - 1) : null,
      }),
  },
  orders: {
    columns: `id bigint, customer_id bigint, placed_at timestamptz, shipped_at timestamptz, due date, state text,
      total numeric, discount numeric, tax_rate numeric, qty bigint, address address, tags text[], items item[]`,
    count: 1200,
    draw: (random, id) => {
      const ms = Math.floor(drawMs(random) / 1000) * 1000;
      return JSON.stringify({
        id,
        // Some customers have no orders, and some orders have an unknown customer.
        customer_id: mostly(random, 10 + random.below(CUSTOMERS)),
        placed_at: spelled(random, ms),
        shipped_at: mostly(random, spelled(random, ms + 60_000 * random.below(6000))),
        due: inZone(ms, 24 * random.below(5), "").slice(0, 10),
        state: pick(random, ["paid", "paid", "paid", "open", "refunded"]),
        total: money(1 + random.below(pick(random, [2000, 200_000]))),
        discount: mostly(random, money(5 * random.below(200))),
        tax_rate: pick(random, [0, 0.07, 0.19, 0.075]),
        qty: 1 + random.below(9),
        address: mostly(random, pick(random, PLACES)),
        tags: mostly(
          random,
          ["gift", "rush", "größe"].filter(() => random.chance(0.4)),
        ),
        items: Array.from({ length: random.below(4) }, () => ({
          sku: pick(random, ["pen", "cup", "tée"]),
          qty: 1 + random.below(3),
          price: money(99 + random.below(3000)),
        })),
      });
    },
  },
  clicks: {
    columns:
      "id bigint, user_id bigint, at timestamptz, epoch_ms bigint, event text, url text, campaign text",
    count: 2500,
    draw: (random, id) => {
      const ms = drawMs(random);
      return JSON.stringify({
        id,
        user_id: 1 + random.below(40),
        at: spelled(random, ms),
        epoch_ms: ms,
        event: pick(random, ["view", "view", "view", "cart", "buy"]),
        url: `https://${pick(random, ["shop.example", "m.shop.example"])}/${pick(random, ["", "p/12", "p/7?ref=mail", "über"])}`,
        campaign: mostly(random, pick(random, ["spring", "Spring", "été", ""])),
      });
    },
  },
};
