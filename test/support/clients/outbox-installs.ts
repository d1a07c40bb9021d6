// Installs the drivers, ORMs and frameworks that the outbox is tested with, once, into the user's cache.

import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { isAvailable } from "../available.ts";

const NPM = `@prisma/adapter-pg@7.10.1 @prisma/client@7.10.1 @types/node@20.19.43 @types/pg@8.23.1 drizzle-orm@0.45.4
  knex@3.3.0 kysely@0.28.21 pg@8.23.1 postgres@3.4.12 prisma@7.10.1 sequelize@6.37.8 typeorm@1.1.4`;
/** With all dependencies that `requirements-dev.txt` lacks. */
const PIP = `alembic==1.20.1 annotated-doc==0.0.7 annotated-types==0.9.0 fastapi==0.170.7 greenlet==3.5.6 Mako==1.4.3
  MarkupSafe==3.0.4 pydantic==2.14.4 pydantic-core==2.50.5 sqlalchemy==2.1.10 starlette==1.11.2 typing-inspection==0.4.5`;
const { XDG_CACHE_HOME = join(homedir(), ".cache"), AYDER_PYTHON = "" } = process.env;

/** The Python of the tests, and whether it has the drivers. */
export const python = AYDER_PYTHON;
export const hasPython = isAvailable(
  "AYDER_PYTHON, a Python with the drivers of PostgreSQL",
  Bun.which(python) !== null &&
    Bun.spawnSync([python, "-c", "import httpx, asyncpg, django, psycopg, psycopg2"]).success,
);

async function installed(name: string, program: string, words: string): Promise<string> {
  const cwd = join(XDG_CACHE_HOME, "ayder", `outbox-${name}`);
  const stamp = Bun.file(join(cwd, "installed"));
  if ((await stamp.text().catch(() => "")) === words) return cwd;
  mkdirSync(cwd, { recursive: true });
  const isDone =
    Bun.which(program) !== null &&
    (await Bun.spawn([program, ...words.split(/\s+/)], { cwd, stdout: "ignore" }).exited) === 0;
  if (!isAvailable(`the outbox's packages for ${name}`, isDone)) return "";
  await Bun.write(join(cwd, "installed"), words);
  return cwd;
}

/** The folder with `node_modules`; empty if they cannot be installed. */
export const npmPackages = (): Promise<string> =>
  installed(
    "npm",
    "npm",
    `install --prefix . -E --prefer-offline --ignore-scripts --no-audit --no-fund --legacy-peer-deps ${NPM}`,
  );

/** A folder for `PYTHONPATH`; empty if they cannot be installed. */
export async function pythonPackages(): Promise<string> {
  if (!hasPython) return "";
  const version = `${Bun.spawnSync([python, "-V"]).stdout}`.trim().replace(" ", "-");
  return installed(
    version,
    python,
    `-m pip install -q --no-deps --no-compile --upgrade --target . ${PIP}`,
  );
}
