// Installs the wheel beside Celery, for the nightly tests.

import { join } from "node:path";
import { $ } from "bun";
import { fromPip, python } from "../packages.ts";

/** The oldest and the newest Celery that the manual names, each with its Kombu. */
const OLDEST = "celery==5.4.0 kombu==5.3.7";
export const NEWEST = "celery==5.7.0 kombu==5.7.0";
const NEIGHBOURS = `redis==8.2.1 pydantic pytest-timeout pytest-rerunfailures flower==2.2.0
  Django==5.2.20 django-celery-results==2.6.0 django-celery-beat==2.9.0`;

export const PACKAGE = join(import.meta.dir, "../../../clients/python");

/** The folder of the newest Celery and its neighbours; empty if they cannot be installed. */
export const celeryPackages = (): Promise<string> => fromPip("celery", `${NEWEST} ${NEIGHBOURS}`);

export const oldestPackages = (): Promise<string> => fromPip("old-celery", OLDEST);

export const serverPackages = (): Promise<string> =>
  fromPip("servers", "gunicorn==27.0.1 gevent==26.9.0 pyuwsgi==2.0.31");

/** Builds and installs the wheel. Returns a `PYTHONPATH` with it, the packages and this folder's programs. */
export async function pathWithWheel(
  folder: string,
  packages: string,
  source = PACKAGE,
): Promise<string> {
  await $`${python} -m pip install -q --no-deps --no-index --no-build-isolation --target ${folder}/site ${source}`.quiet();
  return [`${folder}/site`, packages, import.meta.dir].join(":");
}
