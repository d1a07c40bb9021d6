// The drivers, ORMs and frameworks that the outbox is tested with.

import { isAvailable } from "../available.ts";
import { fromNpm, fromPip, python } from "../packages.ts";

const NPM = `@prisma/adapter-pg@7.10.1 @prisma/client@7.10.1 @types/node@20.19.43 @types/pg@8.23.1 drizzle-orm@0.45.4
  knex@3.3.0 kysely@0.28.21 pg@8.23.1 postgres@3.4.12 prisma@7.10.1 sequelize@6.37.8 typeorm@1.1.4`;
/** With all dependencies that `requirements-dev.txt` lacks. */
const PIP = `alembic==1.20.1 annotated-doc==0.0.7 annotated-types==0.9.0 fastapi==0.170.7 greenlet==3.5.6 Mako==1.4.3
  MarkupSafe==3.0.4 pydantic==2.14.4 pydantic-core==2.50.5 sqlalchemy==2.1.10 starlette==1.11.2 typing-inspection==0.4.5`;

/** Whether the Python of the tests has the drivers. */
export const hasPython = isAvailable(
  "AYDER_PYTHON, a Python with the drivers of PostgreSQL",
  Bun.which(python) !== null &&
    Bun.spawnSync([python, "-c", "import httptools, asyncpg, django, psycopg, psycopg2"]).success,
);

export const npmPackages = () => fromNpm("outbox", NPM);
export const pythonPackages = async () => (hasPython ? fromPip("outbox", `--no-deps ${PIP}`) : "");
